# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the pods of daemon/docs/deployment.md: clients of the node's daemon, and the sidecar."""

import json
import re

from cluster import attempt, shell, wait_until
from examples import example
from stage import (
    Stage,
    apply,
    as_job,
    await_completion,
    await_other_pod,
    load_cronjob,
    load_example,
    log_of,
    node_of,
)

BACKUP = "rlock run -w forever backup -- backup --all"


def await_waiter(key, pod):
    """The pod must be the only waiter of its daemon."""

    def is_waiting():
        reply = attempt(f"kubectl exec {pod} -- rlock show --json {key}")
        return reply.returncode == 0 and json.loads(reply.stdout).get("waiting_count")

    wait_until(is_waiting)


class Clients(Stage):
    def setUp(self):
        super().setUp()
        self.install()

    def test_deleted_pod_of_a_leader(self):
        pod = load_example("node-client")["spec"]
        command = re.search("^ExecStart=(.*)", example("leader-service"), re.MULTILINE)[1]
        pod["containers"][0]["command"] = command.split()
        labels = {"app": "scheduler"}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
        apply(
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "s"}, "spec": spec}
        )
        first = self.storage.next_run()
        shell(f"kubectl cordon {node_of(first.pod)}; kubectl scale deployment s --replicas 2")
        standby = await_other_pod(first.pod)
        await_waiter("scheduler/leader", standby)

        # The standby takes over when the leader has stopped, and not when it is told to stop.
        shell(f"kubectl cordon {node_of(standby)}; kubectl uncordon {node_of(first.pod)}")
        shell(f"kubectl delete pod {first.pod} --wait=0 --grace-period 3600")
        first.await_sigterm()
        third = await_other_pod(first.pod, standby)
        await_waiter("scheduler/leader", third)
        first.exit(0)
        second = self.storage.next_run()
        self.assertEqual(second.pod, standby)

        shell(f"kubectl delete pod {second.pod} --now")
        self.assertEqual(self.storage.next_run().pod, third)
        self.expect_work(False, False, False)

    def test_pod_with_its_own_primary_group_gets_locks(self):
        pod = load_example("node-client")["spec"]
        pod["containers"][0]["securityContext"]["runAsGroup"] = 1000
        apply(as_job("member", pod, "rlock run key echo granted"))
        self.assertEqual(wait_until(lambda: log_of("job/member")), "granted\n")

    def test_pod_without_the_group_is_refused(self):
        """Its primary group is root's, because its image does not know its user."""
        pod = load_example("node-client")["spec"]
        del pod["securityContext"]["supplementalGroups"]
        apply(as_job("stranger", pod, "rlock run key echo granted"))
        self.assertIn("join the group 10540", wait_until(lambda: log_of("job/stranger")))

    def test_volume_for_a_restricted_namespace(self):
        shell(
            """kubectl create namespace shop
            kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted"""
        )
        shell("kubectl apply -f -", example("node-volume"))
        cronjob = load_cronjob()
        pods = [cronjob["spec"]["jobTemplate"]["spec"]["template"], load_example("node-client")]
        for number, (node, pod) in enumerate(zip(self.nodes, pods)):
            volume = {"name": "rlockd", "persistentVolumeClaim": {"claimName": "rlockd"}}
            pod["spec"].update(volumes=[volume], nodeSelector={"kubernetes.io/hostname": node.name})
            job = as_job(f"job-{number}", pod["spec"], BACKUP)
            job["metadata"]["namespace"] = "shop"
            apply(job)
        run = self.storage.next_run()
        self.assertNotIn("journal", shell(f"kubectl -n shop exec {run.pod} -- ls /run/rlockd"))
        (other,) = set(shell("kubectl -n shop get pods -o name").split()) - {f"pod/{run.pod}"}
        await_waiter("backup", f"-n shop {other}")
        run.finish()
        self.storage.next_run().finish()
        self.expect_work(True, True)


class Sidecar(Stage):
    def start_job(self, name, pod=None):
        apply(as_job(name, pod or load_example("sidecar")["spec"], BACKUP))

    def test_jobs_of_sidecars_take_turns_and_complete(self):
        self.start_job("first")
        run = self.storage.next_run()
        self.start_job("second")
        await_waiter("backup", await_other_pod(run.pod))
        run.finish()
        self.storage.next_run().finish()
        await_completion("first")
        await_completion("second")
        self.expect_work(True, True)
        self.assertEqual(shell("redis-cli exists backup"), "0\n")

    def test_sidecar_serves_until_its_application_has_stopped(self):
        self.start_job("backup")
        old = self.storage.next_run()
        shell(f"kubectl delete pod {old.pod} --wait=0 --grace-period 3600")
        old.await_sigterm()
        await_waiter("backup", await_other_pod(old.pod))
        shell(f"kubectl exec {old.pod} -- rlock run cleanup true")
        old.exit(1)
        self.storage.next_run().finish()
        await_completion("backup")
        self.expect_work(False, True)

    def test_sidecar_of_an_older_cluster_serves_its_application_after_sigterm(self):
        pod = load_example("sidecar")["spec"]
        (daemon,) = pod.pop("initContainers")
        del daemon["restartPolicy"]
        (drain,) = (entry for entry in daemon["env"] if entry["name"] == "RLOCKD_SESSION_DRAIN")
        drain["value"] = "1h"  # like the grace period below, it must not race with the test
        pod["containers"].append(daemon)
        apply(as_job("backup", pod, BACKUP.replace(" -w ", " --connect-wait 1h -w ")))
        old = self.storage.next_run()
        shell(f"kubectl delete pod {old.pod} --wait=0 --grace-period 3600")
        old.await_sigterm()
        wait_until(lambda: "draining" in log_of(f"{old.pod} -c rlockd"))
        shell(f"kubectl exec {old.pod} -- rlock run cleanup true")
        old.exit(1)
        self.storage.next_run().finish()
        self.expect_work(False, True)

    def test_sidecar_is_restricted_and_keeps_its_secrets_from_the_application(self):
        pod = load_example("sidecar")["spec"]
        self.expect_restricted(pod)
        (daemon,) = pod["initContainers"]
        pod["securityContext"]["fsGroup"] = 10541
        pod["volumes"] += [
            {"name": "login", "secret": {"secretName": "redis", "defaultMode": 0o440}}
        ]
        daemon["volumeMounts"] += [{"name": "login", "mountPath": "/run/secrets/rlockd"}]
        # Kubernetes sets variables such as RLOCKD_PORT for this Service.
        shell(
            """redis-cli config set requirepass s3cret
            kubectl create secret generic redis --from-literal password=s3cret
            kubectl create service clusterip rlockd --tcp 80"""
        )
        self.addCleanup(shell, "kubectl delete service rlockd")
        self.start_job("backup", pod)
        run = self.storage.next_run()
        in_app, in_sidecar = (f"kubectl exec {run.pod} -c {name} --" for name in ["app", "rlockd"])

        self.expect_resources(daemon, shell(f"{in_sidecar} rlockd --show-config"))
        self.assertNotRegex(shell(f"kubectl logs {run.pod} -c rlockd"), "can read|RLOCKD_PORT")
        holder = json.loads(shell(f"{in_sidecar} rlock show --json backup"))["holder"]
        self.assertIn(BACKUP, holder["command"])
        for path in ["var/lib/rlockd/journal", "run/secrets/rlockd/password"]:
            can_read = f"sh -c 'test -r /proc/$(pidof rlockd)/root/{path}'"
            shell(f"{in_sidecar} {can_read}")
            self.assertEqual(attempt(f"{in_app} {can_read}").returncode, 1)
        run.finish()
        await_completion("backup")
