#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: node.sh NAME NODE_IP POD_SUBNET DNS_SERVER
#
# The init process of a node. cluster.py starts it at the top of the node's system, as root of the
# node's own namespaces. That user has no rights on the machine, so the node uses no cgroups.
set -eu
name=$1 node_ip=$2 pod_subnet=$3 dns_server=$4

mount --bind "$PWD" "$PWD"
cd "$PWD"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --rbind /sys/fs/cgroup sys/fs/cgroup
for device in full null random tty urandom zero; do
    touch "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
done
ln -s /proc/self/fd dev/fd
mkdir machine
pivot_root . machine
cd /
umount --lazy /machine
mount --make-rshared /

hostname "$name"
echo "nameserver $dns_server" >/etc/resolv.conf
echo 1 >/proc/sys/net/ipv4/ip_forward

mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
    "type": "bridge", "bridge": "pods", "isDefaultGateway": true,
    "ipam": {"type": "host-local", "subnet": "$pod_subnet"}}]}
END
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1.0"
disable_cgroup = true
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
END
cat >/etc/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
cgroupDriver: cgroupfs
cgroupsPerQOS: false
failCgroupV1: false
enforceNodeAllocatable: []
makeIPTablesUtilChains: false
failSwapOn: false
# The machine's disk can be nearly full.
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$dns_server]
END

containerd &
ctr --connect-timeout 5m --namespace k8s.io images import /images.tar
kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubeconfig --node-ip "$node_ip" &
wait -n
