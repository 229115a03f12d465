# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the image as daemon/docs/deployment.md and the files in conf/ do.

image.sh provides `docker`, the images, and a network namespace in which Redis can have its usual
port. There is no cluster, so the tests translate pods and services into `docker run`.
"""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from examples import TOP, example
from hosts import LONG, wait_until

RELEASE_0_3 = "044f5c6e"
IMAGE = example("image-run").split()[-1]
# Unlike Docker and Kubernetes, podman would give a read-only container a writable /run.
RESTRICTED = "--read-only --read-only-tmpfs=false --cap-drop all --security-opt no-new-privileges"


def run(*command):
    return subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=LONG
    )


def succeeds(*command):
    return run(*command).returncode == 0


def output(*command):
    result = run(*command)
    assert result.returncode == 0, (command, result.returncode, result.stdout)
    return result.stdout


def docker(*arguments):
    return output("docker", *arguments)


def repeat(option, values):
    return [word for value in values for word in (option, value)]


def redis_has(key):
    return output("redis-cli", "exists", key) == "1\n"


class Stage(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp(prefix="rlockd-pod."))
        self.directory.chmod(0o755)
        self.addCleanup(shutil.rmtree, self.directory)
        self.addCleanup(docker, "volume", "rm", "--all")
        self.addCleanup(docker, "rm", "--all", "--force", "--time", "0")

    def start(self, *command):
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=self.directory
        )
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def start_redis(self, *options):
        self.start("redis-server", "--bind", "127.0.0.1", "--save", "", *options)
        wait_until(lambda: succeeds("redis-cli", "ping"))

    def await_probe(self, *probe):
        def passes():
            is_running = docker("inspect", "--format", "{{.State.Running}}", "rlockd") == "true\n"
            assert is_running, docker("logs", "rlockd")
            return succeeds("docker", "exec", "rlockd", *probe)

        wait_until(passes)

    def start_job(self, *options):
        """The job holds the key `job` until it reads a line, and then takes another lock."""
        script = "echo runs; read line; rlock run last -- echo ends"
        command = ["run", "job", "--", "sh", "-c", script]
        job = self.start("docker", "run", "-i", *options, "--entrypoint", "rlock", IMAGE, *command)
        self.assertEqual(job.stdout.readline(), "runs\n")
        return job

    def finish_job(self, job):
        job.stdin.write("\n")
        job.stdin.flush()
        self.assertEqual(job.stdout.readline(), "ends\n")
        self.assertEqual(job.wait(LONG), 0)


class TestOneLine(Stage):
    def start_daemon(self, options=""):
        output("sh", "-ec", example("image-run").replace("docker run", f"docker run {options}"))
        self.await_probe("rlock", "ping")

    def expect_lock_in_empty_container(self):
        self.assertRegex(output("sh", "-ec", example("image-client")), r"leases_held +1\n")

    def test_as_printed(self):
        self.start_daemon()
        self.assertFalse(succeeds("docker", "healthcheck", "run", "rlockd"))
        self.start_redis()
        wait_until(lambda: succeeds("docker", "healthcheck", "run", "rlockd"))
        self.expect_lock_in_empty_container()

        refusal = run("sh", "-ec", example("image-client").replace("--group-add 10540", ""))
        self.assertIn("join the group 10540; for a container, use --group-add", refusal.stdout)
        shared = docker("exec", "rlockd", "ls", "/run/rlockd").split()
        self.assertEqual(shared, ["rlockd.sock", "rlockd.sock.lock"])

    def test_unknown_user_without_privileges(self):
        self.start_redis()
        self.start_daemon(f"--user 1000680000:0 {RESTRICTED}")
        self.expect_lock_in_empty_container()
        self.assertNotRegex(docker("logs", "rlockd"), "journal|cannot")

    def test_root(self):
        self.start_redis()
        self.start_daemon("--user 0")
        self.expect_lock_in_empty_container()

    def test_entry_point_for_a_mounted_secret(self):
        for name, text in [("redis-password", "s3cret"), ("start", example("mounted-secret"))]:
            (self.directory / name).write_text(text)
            (self.directory / name).chmod(0o555)
        self.start_redis("--requirepass", "s3cret")
        mount = f"-v {self.directory}:/run/secrets:ro"
        self.start_daemon(f"--user 4711 {mount} --entrypoint /run/secrets/start")
        self.expect_lock_in_empty_container()

    def test_lock_survives_a_new_container(self):
        self.start_redis()
        self.start_daemon("-v rlockd-journal:/var/lib/rlockd")
        job = self.start_job("-v", "rlockd:/run/rlockd:ro")
        docker("rm", "--force", "rlockd")
        self.start_daemon("-v rlockd-journal:/var/lib/rlockd")
        self.finish_job(job)

    def test_contents(self):
        def has(pattern):
            return succeeds("docker", "run", "--entrypoint", "sh", IMAGE, "-c", f"ls {pattern}")

        self.assertTrue(has("/usr/share/rlockd/NOTICES /usr/share/doc/libuv1*/copyright"))
        self.assertTrue(has("/etc/ssl/certs/ca-certificates.crt"))
        self.assertFalse(has("/usr/bin/systemctl"))
        self.assertFalse(has("/usr/bin/gcc"))

    def test_examples_name_this_release(self):
        self.assertEqual(IMAGE, "rlockd:" + docker("run", IMAGE, "--version").split()[1])
        for name in ["Containerfile", "kubernetes.yaml", "compose.yaml"]:
            self.assertIn(IMAGE, (TOP / "conf" / name).read_text())


class TestNode(Stage):
    def read_manifest(self, text):
        return {document["kind"]: document for document in yaml.safe_load_all(text) if document}

    def test_admission(self):
        """A cluster with Pod Security, or with a limit on priority classes, must accept the pod."""
        objects = self.read_manifest((TOP / "conf/kubernetes.yaml").read_text())
        pod = objects["DaemonSet"]["spec"]["template"]["spec"]
        labels = objects["Namespace"]["metadata"]["labels"]
        self.assertEqual(labels["pod-security.kubernetes.io/enforce"], "privileged")
        quota = objects["ResourceQuota"]
        namespace = objects["DaemonSet"]["metadata"]["namespace"]
        self.assertEqual(quota["metadata"]["namespace"], namespace)
        (scope,) = quota["spec"]["scopeSelector"]["matchExpressions"]
        self.assertEqual(scope["scopeName"], "PriorityClass")
        self.assertIn(pod["priorityClassName"], scope["values"])
        for container in pod["initContainers"] + pod["containers"]:
            self.assertEqual(container["image"], f"localhost/{IMAGE}")

    def make_volumes(self, objects, pod):
        for name in ["run", "conf", "password"]:
            (self.directory / name).mkdir()
        text = objects["ConfigMap"]["data"]["local.conf"].replace(";password_", "password_")
        (self.directory / "conf/local.conf").write_text(text)
        # The file of a Secret belongs to root and to the pod's fsGroup.
        (secret,) = (volume["secret"] for volume in pod["volumes"] if "secret" in volume)
        password = self.directory / "password/password"
        password.write_text("s3cret\n")
        os.chown(password, 0, pod["securityContext"]["fsGroup"])
        password.chmod(secret.get("defaultMode", 0o644))

    def mounts(self, container):
        mounts = container["volumeMounts"]
        return repeat("-v", (f"{self.directory / m['name']}:{m['mountPath']}" for m in mounts))

    def run_init_container(self, container):
        user = container.get("securityContext", {}).get("runAsUser")
        options = self.mounts(container) + ([] if user is None else ["--user", str(user)])
        program, *arguments = container["command"]
        docker("run", *options, "--entrypoint", program, IMAGE, *arguments)

    def initialize(self, pod):
        """Root must not follow a link that the daemon's user has left."""
        as_root, as_daemon = pod["initContainers"]
        private, link = self.directory / "run/private", self.directory / "run/socket"
        private.mkdir()
        link.symlink_to("private")
        self.run_init_container(as_root)
        self.assertEqual(private.stat().st_uid, 0)
        link.unlink()
        self.run_init_container(as_daemon)

    def check_manifest(self, text):
        objects = self.read_manifest(text)
        pod = objects["DaemonSet"]["spec"]["template"]["spec"]
        (daemon,) = pod["containers"]
        self.make_volumes(objects, pod)
        self.initialize(pod)
        options = f"--pid host --group-add {pod['securityContext']['fsGroup']} {RESTRICTED}"
        docker("run", "-d", "--name", "rlockd", *options.split(), *self.mounts(daemon), IMAGE)

        # Without Redis the daemon is alive, but not ready.
        readiness = daemon["readinessProbe"]["exec"]["command"]
        self.await_probe(*daemon["livenessProbe"]["exec"]["command"])
        self.assertFalse(succeeds("docker", "exec", "rlockd", *readiness))
        self.start_redis("--requirepass", "s3cret")
        self.await_probe(*readiness)

        mount = ["-v", f"{self.directory}/run/socket:/run/rlockd:ro"]
        docker("run", *mount, "--group-add", "10540", "my-app")
        self.assertIn("not allowed", run("docker", "run", *mount, "my-app").stdout)
        self.assertTrue((self.directory / "run/journal").exists())
        self.assertNotIn("password_file", docker("logs", "rlockd"))  # "clients can read it"

    def test_manifest(self):
        self.check_manifest((TOP / "conf/kubernetes.yaml").read_text())

    def test_manifest_of_0_3(self):
        self.check_manifest(output("git", "show", f"{RELEASE_0_3}:conf/kubernetes.yaml"))


class TestSidecar(Stage):
    def options(self, container):
        """An emptyDir belongs to root, and everybody can write to it."""
        options = repeat("-e", (f"{e['name']}={e['value']}" for e in container.get("env", [])))
        for mount in container["volumeMounts"]:
            path = self.directory / mount["name"]
            path.mkdir(exist_ok=True)
            path.chmod(0o777)
            mode = "ro" if mount.get("readOnly") else "rw"
            options += ["-v", f"{path}:{mount['mountPath']}:{mode}"]
        return options + RESTRICTED.split()

    def test_serves_until_the_application_has_drained(self):
        pod = yaml.safe_load(example("sidecar"))["spec"]
        (daemon,), (app,) = pod["initContainers"], pod["containers"]
        self.start_redis()
        invented = ["-e", "RLOCKD_PORT=tcp://127.0.0.1:80"]  # for a Service with the name rlockd
        docker("run", "-d", "--name", "rlockd", *invented, *self.options(daemon), daemon["image"])
        self.await_probe(*daemon["startupProbe"]["exec"]["command"])
        docker("run", *self.options(app), app["image"])

        job = self.start_job("--user", "1000", *self.options(app))
        docker("kill", "--signal", "TERM", "rlockd")
        wait_until(lambda: "draining" in docker("logs", "rlockd"))
        self.finish_job(job)
        self.assertEqual(docker("wait", "rlockd"), "0\n")
        self.assertFalse(redis_has("job") or redis_has("last"))


class TestCompose(Stage):
    def arguments(self, service):
        options = repeat("-e", (f"{k}={v}" for k, v in service.get("environment", {}).items()))
        options += repeat("-v", (v.replace("../", f"{TOP}/") for v in service["volumes"]))
        options += ["--user", service["user"]] if "user" in service else []
        return [*options, service["image"], *service.get("command", [])]

    def test_services(self):
        path = TOP / example("compose").split()[3]
        output("docker-compose", "-f", path, "config")
        services = yaml.safe_load(path.read_text())["services"]
        self.start_redis(*services["redis"]["command"][1:])
        docker("run", "-d", "--name", "rlockd", *self.arguments(services["rlockd"]))
        wait_until(lambda: succeeds("docker", "healthcheck", "run", "rlockd"))
        self.assertRegex(docker("run", *self.arguments(services["app"])), r"^locked \d+\ndone\n$")


unittest.main()
