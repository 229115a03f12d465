# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A Kubernetes cluster on one machine, in the namespaces that run.sh has created.

                    control plane, name server, Redis and the tests
                                      10.77.0.1
                            .------- bridge --------.
                   node `one`, 10.77.0.11     node `two`, 10.77.0.12
                   pods in 10.77.11.0/24      pods in 10.77.12.0/24

The primary address of node `two` is an IPv6 address. There is no kube-proxy, so Services do not
work. The name server resolves all names below example.net and example.org to 10.77.0.1.
"""

import functools
import json
import os
import secrets
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

ADDRESS = "10.77.0.1"
LONG = 300  # seconds, which a good run never needs
LOGS = Path(os.environ["CLUSTER_LOGS"])
HERE = Path(__file__).resolve().parent

# As in a strict cluster, each namespace except `default` needs a label for privileged pods.
ADMISSION = """
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: {enforce: baseline}
      exemptions: {namespaces: [default]}
"""


def attempt(script, stdin=""):
    return subprocess.run(
        ["sh", "-ec", script], input=stdin, capture_output=True, text=True, timeout=2 * LONG
    )


def shell(script, stdin=""):
    """Returns the standard output of the script, which must succeed."""
    result = attempt(script, stdin)
    assert result.returncode == 0, f"{script}: {result.returncode}\n{result.stdout}{result.stderr}"
    return result.stdout


def get(arguments):
    return json.loads(shell(f"kubectl get {arguments} -o json"))


def wait_until(condition):
    """Returns the condition's first true value. It pauses, because kubectl is expensive."""
    end = time.monotonic() + LONG
    while not (value := condition()):
        assert time.monotonic() < end, "never became true"
        time.sleep(0.3)
    return value


def start(name, command, **options):
    with open(LOGS / f"{name}.log", "a") as log:
        return subprocess.Popen(["sh", "-c", f"exec {command}"], stdout=log, stderr=log, **options)


def start_network():
    shell(
        f"""ip link set lo up
        ip link add nodes type bridge
        ip address add {ADDRESS}/24 dev nodes
        ip address add fd77::1/64 dev nodes nodad
        ip link set nodes up"""
    )
    return start(
        "dnsmasq",
        "/usr/sbin/dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ "
        f"--address=/example.net/example.org/{ADDRESS}",
    )


def write_credentials(directory):
    """One certificate and one administrator's token serve all programs."""
    shell(
        f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=cluster -days 1 "
        f"-addext subjectAltName=IP:{ADDRESS} -keyout {directory}/key -out {directory}/certificate"
    )
    token = secrets.token_hex()
    (directory / "tokens").write_text(f"{token},admin,admin,system:masters\n")
    os.environ["KUBECONFIG"] = str(directory / "kubeconfig")
    shell(
        f"""kubectl config set-cluster test --server https://{ADDRESS}:6443 --embed-certs \
            --certificate-authority {directory}/certificate
        kubectl config set-credentials admin --token {token}
        kubectl config set-context test --cluster test --user admin
        kubectl config use-context test"""
    )


def start_control_plane(directory):
    def run(program, options):
        return start(program, f"{program} {options}", cwd=directory)

    write_credentials(directory)
    (directory / "admission").write_text(ADMISSION)
    etcd = run("etcd", "--data-dir etcd --unsafe-no-fsync")
    server = run(
        "kube-apiserver",
        f"--etcd-servers http://127.0.0.1:2379 --advertise-address {ADDRESS} "
        "--tls-cert-file certificate --tls-private-key-file key --token-auth-file tokens "
        "--authorization-mode RBAC --service-cluster-ip-range 10.77.1.0/24 "
        "--admission-control-config-file admission "
        "--service-account-issuer test --service-account-key-file key "
        "--service-account-signing-key-file key --kubelet-preferred-address-types InternalIP",
    )
    wait_until(lambda: attempt("kubectl get --raw /readyz").returncode == 0)
    client = "--kubeconfig kubeconfig --leader-elect=false --secure-port 0"
    # This program would create its directory for plugins below /usr.
    controllers = run("kube-controller-manager", f"{client} --flex-volume-plugin-dir plugins")
    return [etcd, server, controllers, run("kube-scheduler", client)]


class Node:
    def __init__(self, directory, name, number, address):
        self.name = name
        self.address = address
        self.other_address = f"10.77.0.{number + 100}"
        self.root = directory / name
        self._first_uid = 1_900_000_000 + number * 65536
        self._pod_subnet = f"10.77.{number}.0/24"
        self._create_namespaces()
        self._connect(number)
        self._install_system()
        self._init = start(
            name,
            f"{self._enter} env -i -C {self.root} PATH=/usr/sbin:/usr/bin "
            "unshare --mount --pid --uts --ipc --fork "
            f"bash node.sh {name} {address} {self._pod_subnet} {ADDRESS}",
        )

    def _create_namespaces(self):
        self._keeper = subprocess.Popen(
            ["unshare", "--user", "--net", "sh", "-c", "echo; exec sleep infinity"],
            stdout=subprocess.PIPE,
        )
        self._keeper.stdout.readline()
        for name in ["uid_map", "gid_map"]:
            Path(f"/proc/{self._keeper.pid}/{name}").write_text(f"0 {self._first_uid} 65536")
        self._enter = f"nsenter --target {self._keeper.pid} --user --net"

    def _connect(self, number):
        shell(
            f"""ip link add name {self.name} type veth peer name eth0 netns {self._keeper.pid}
            ip link set {self.name} master nodes up
            ip route add {self._pod_subnet} via 10.77.0.{number}"""
        )
        shell(
            f"{self._enter} ip -batch -",
            f"""link set lo up
            link set eth0 up
            address add 10.77.0.{number}/24 dev eth0
            address add {self.other_address}/24 dev eth0
            address add fd77::{number}/64 dev eth0 nodad
            route add default via {ADDRESS}\n""",
        )

    def _install_system(self):
        self.root.mkdir()
        os.chown(self.root, self._first_uid, self._first_uid)
        shell(
            f"tar -C {os.environ['NODE_SYSTEM']} --exclude './dev/*' -c . | "
            f"{self._enter} tar -C {self.root} -x"
        )
        files = {
            shutil.which("kubelet"): "usr/bin/kubelet",
            os.environ["KUBECONFIG"]: "etc/kubeconfig",
            os.environ["NODE_IMAGES"]: "images.tar",
            HERE / "node.sh": "node.sh",
        }
        for source, target in files.items():
            shutil.copy(source, self.root / target)
            os.chown(self.root / target, self._first_uid, self._first_uid)

    def run(self, script):
        """Runs the script as the node's root user, in the node's top directory."""
        return shell(f"{self._enter} env -C {self.root} sh -e", script)

    def is_ready(self):
        assert self._init.poll() is None, f"the node has ended; see {LOGS}/{self.name}.log"
        taints = attempt(f"kubectl get node {self.name} -o 'jsonpath={{.spec.taints}}'")
        return taints.returncode == 0 and taints.stdout == ""


class Cluster:
    def __init__(self):
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir()
        directory = Path(tempfile.mkdtemp())
        directory.chmod(0o755)
        for mount in shell(
            "findmnt --submounts --noheadings --list -o TARGET /sys/fs/cgroup"
        ).split():
            shell(f"mount -o remount,bind,ro {mount}")
        self._servers = [start_network(), *start_control_plane(directory)]
        self.nodes = [
            Node(directory, "one", 11, "10.77.0.11"),
            Node(directory, "two", 12, "fd77::12"),
        ]
        for node in self.nodes:
            wait_until(node.is_ready)
        wait_until(lambda: attempt("kubectl get serviceaccount default").returncode == 0)


@functools.cache
def shared_cluster():
    """All tests use one cluster, which ends with its PID namespace."""
    return Cluster()
