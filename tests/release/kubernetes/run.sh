#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh BUILD [WORD...]
#
# `make kubernetes`: builds the images and the nodes' system, and runs the tests of this folder on
# the cluster of cluster.py. With WORDs, only tests whose names contain one of them run. It needs
# root, and the programs of Kubernetes in PATH. Exit status 77: it cannot run here.
set -eu
here=$(dirname "$0")
# shellcheck source=tests/lib/scripts/debian_root.sh
. "$here/../../lib/scripts/debian_root.sh"
# shellcheck source=tests/lib/scripts/podman.sh
. "$here/../../lib/scripts/podman.sh"

systems=$(realpath -m "$1/kubernetes")
shift
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

missing=
for program in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl; do
    command -v "$program" >/dev/null || missing+=" $program"
done
if [ -n "$missing" ]; then
    cannot "not found in PATH:$missing. conda-forge has these programs in the packages etcd," \
        "kubernetes-server, kubernetes-node and kubernetes-client"
fi
unshare --user --net true 2>/dev/null || cannot "no user namespaces can be made here"
debian_root "$systems/base" "$release" make
debian_root "$systems/node" "$release" containerd,runc,containernetworking-plugins,iproute2
daemon/tools/deps.sh podman runc python3-yaml iproute2 dnsmasq-base

echo "building the images"
podman_open "$systems/base"
python3 -B tests/release/manual/examples.py "$dir/examples"
sh -e "$dir/examples/image-build" >"$dir/build.log" 2>&1
image=$(awk '{ print $NF }' "$dir/examples/image-run")

# It is noon in the application's time zone, so that no test spans two days.
docker build -t docker.io/library/my-app:1.0 -f - "$here" >"$dir/my-app.log" 2>&1 <<END
FROM $base
$(cat "$dir/examples/image-copy")
COPY work.sh /usr/local/bin/backup
COPY work.sh /usr/local/bin/scheduler
ENV TZ=NOON$(($(date -u +%-H) - 12))
END
docker build -t pause:1.0 -f - "$here" >"$dir/pause.log" 2>&1 <<END
FROM $base
ENTRYPOINT ["sh", "-c", "trap exit TERM; sleep infinity & wait"]
END
docker tag "$image" rlockd:next
docker save --quiet --multi-image-archive --output "$dir/images.tar" "$image" rlockd:next \
    docker.io/library/my-app:1.0 pause:1.0
rm "$dir"/*.log

selection=()
for word; do
    selection+=(-k "$word")
done
# The cluster has no route to the outside, and all its mounts and processes end with this command.
env -i PATH="$PATH" HOME="$dir" TMPDIR="$dir" PYTHONPATH=tests/release/manual \
    NODE_SYSTEM="$systems/node" NODE_IMAGES="$dir/images.tar" CLUSTER_LOGS="$systems/logs" \
    unshare --net --mount --pid --mount-proc --kill-child \
    /usr/bin/python3 -B -m unittest discover --verbose --start-directory "$here" "${selection[@]}"
