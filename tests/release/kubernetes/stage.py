# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Gives each test a new Redis, and a cluster without anything of rlockd or the application."""

import json
import re
import shutil
import tempfile
import unittest
from pathlib import Path

import yaml
from cluster import LOGS, attempt, get, shared_cluster, shell, start, wait_until
from examples import TOP, example
from storage import Storage


def load_example(name):
    return yaml.safe_load(example(name))


def load_cronjob():
    """The CronJob is suspended, so that it adds no Job to a test that runs at 03:00."""
    cronjob = load_example("node-cronjob")
    cronjob["spec"]["suspend"] = True
    return cronjob


def apply(manifest):
    shell("kubectl apply -f -", json.dumps(manifest))


def as_job(name, pod, command):
    """Returns a Job for the pod of an example. Its application runs the command."""
    pod["restartPolicy"] = "Never"
    pod["containers"][0]["command"] = command.split()
    spec = {"template": {"spec": pod}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def node_of(pod):
    return get(f"pod {pod}")["spec"]["nodeName"]


def daemons():
    """Returns the daemon's pod of each node."""
    return {pod["spec"]["nodeName"]: pod for pod in get("-n rlockd pods")["items"]}


def in_daemon(pod):
    """Returns the beginning of a command that runs in a pod of daemons()."""
    return f"kubectl -n rlockd exec {pod['metadata']['name']} --"


def count_ready_daemons():
    return get("-n rlockd daemonset rlockd")["status"]["numberReady"]


def log_of(pod):
    return attempt(f"kubectl logs {pod}").stdout


def await_other_pod(*known):
    """Returns the name of a further pod of the application, once its program has started."""

    def find():
        for pod in get("pods")["items"]:
            has_started = pod["status"]["phase"] != "Pending"
            if has_started and pod["metadata"]["name"] not in known:
                return pod["metadata"]["name"]

    return wait_until(find)


def await_completion(job):
    def find_end():
        conditions = get(f"job {job}")["status"].get("conditions", [])
        return {condition["type"] for condition in conditions} & {"Complete", "Failed"}

    assert wait_until(find_end) == {"Complete"}, f"{job} has failed"


class Stage(unittest.TestCase):
    def setUp(self):
        self.nodes = shared_cluster().nodes
        self.directory = Path(tempfile.mkdtemp())
        self.manifest = self.directory / "conf/kubernetes.yaml"
        self.manifest.parent.mkdir()
        shutil.copy(TOP / "conf/kubernetes.yaml", self.manifest)
        self.storage = Storage()
        self.addCleanup(self.storage.close)
        self.start_redis(6379)
        self.addCleanup(self.clear_cluster)

    def clear_cluster(self):
        """Saves the state of the cluster first, for the search for a failure's cause."""
        report = attempt(
            """kubectl get --all-namespaces pods,jobs,events -o wide
            for pod in $(kubectl get pods -o name); do kubectl logs $pod || :; done
            kubectl -n rlockd logs -l app=rlockd --prefix --tail 100"""
        )
        (LOGS / f"{self._testMethodName}.log").write_text(report.stdout)
        shell(
            """kubectl delete --all-namespaces --all cronjobs,jobs,deployments,daemonsets,secrets
            kubectl -n rlockd delete --ignore-not-found configmap rlockd
            kubectl uncordon one two"""
        )

        def is_clear():
            shell("kubectl delete --all-namespaces --all --now pods")
            return not get("--all-namespaces pods")["items"]

        wait_until(is_clear)
        for node in self.nodes:
            node.run("rm -rf run/rlockd")

    def start(self, log_name, command):
        process = start(log_name, command, cwd=self.directory)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def start_redis(self, port, options=""):
        self.start("redis", f"redis-server --port {port} --protected-mode no --save '' {options}")
        wait_until(lambda: attempt(f"redis-cli -p {port} ping").returncode == 0)

    def run_example(self, name):
        """Runs an example of the manual at the top of the user's source, and returns its output."""
        return shell(f"cd {self.directory}\n{example(name)}")

    def edit_manifest(self, old, new):
        text = self.manifest.read_text()
        self.assertIn(old, text)
        self.manifest.write_text(text.replace(old, new))

    def install(self):
        self.run_example("node-install")
        self.run_example("node-check")

    def start_cronjob(self):
        """Starts the manual's CronJob by hand, and returns the run."""
        apply(load_cronjob())
        self.run_example("node-manual")
        return self.storage.next_run()

    def expect_work(self, *outcomes):
        """No runs have overlapped. The outcomes say whether each run has finished its work."""
        self.assertEqual([run.has_finished for run in self.storage.runs], list(outcomes))
        self.assertEqual(self.storage.overlaps, 0)

    def expect_one_backup(self, unfinished_runs=0):
        """The Job of start_cronjob() has made its backup, and is reported as successful."""
        await_completion("backup-by-hand")
        self.expect_work(*[False] * unfinished_runs, True)
        self.assertRegex(self.run_example("node-jobs"), r"\nbackup +ok ")

    def expect_restricted(self, pod):
        """The API server must admit the pod in a namespace with that Pod Security level."""
        label = {"pod-security.kubernetes.io/enforce": "restricted"}
        apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "r", "labels": label}})
        wait_until(lambda: attempt("kubectl -n r get serviceaccount default").returncode == 0)
        manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": pod}
        shell("kubectl -n r create --dry-run=server -f -", json.dumps(manifest))

    def expect_resources(self, container, daemon_options):
        """Without requests, a pod is evicted first. A CPU limit would delay renewals."""
        resources = container["resources"]
        self.assertEqual(set(resources["requests"]), {"cpu", "memory"})
        self.assertEqual(set(resources["limits"]), {"memory"})
        # One user must reach the daemon's own limit, which it can exceed by a factor of two, first.
        per_user = int(re.search(r"^memory_per_user = (\d+)m", daemon_options, re.MULTILINE)[1])
        self.assertGreater(int(resources["limits"]["memory"].removesuffix("Mi")), 2 * per_user)
