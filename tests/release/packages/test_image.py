# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the image as daemon/docs/deployment.md and the files in conf/ do.

image.sh provides `docker`, the images, and a network namespace in which Redis can have its usual
port. The examples for Kubernetes are tested in tests/release/kubernetes.
"""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from examples import TOP, example
from hosts import LONG, wait_until

RELEASED = re.search("^RELEASED := (.*)", (TOP / "tests/tests.mk").read_text(), re.MULTILINE)[1]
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

    def start_pause(self):
        """Starts the container `pause`, as PID 1 of a namespace that other containers can join."""
        docker("run", "-d", "--name", "pause", "--entrypoint", "sleep", IMAGE, "infinity")
        self.addCleanup(docker, "rm", "--force", "--depend", "--time", "0", "pause")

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
    def setUp(self):
        super().setUp()
        output("sh", "-ec", example("image-volume"))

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

    def test_asks_for_a_url(self) -> None:
        for variables in [[], ["-e", "RLOCKD_REDIS_URL="]]:
            refusal = run("docker", "run", *variables, IMAGE)
            self.assertEqual(refusal.returncode, 78)
            self.assertIn("RLOCKD_REDIS_URL", refusal.stdout)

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
        # A user name requires a password, whose variable `docker exec` does not see.
        user_name = "-e RLOCKD_REDIS_USERNAME=default"
        self.start_daemon(f"--user 4711 {mount} {user_name} --entrypoint /run/secrets/start")
        self.expect_lock_in_empty_container()
        output("sh", "-ec", example("image-reload"))
        wait_until(lambda: "reload" in output("sh", "-c", "docker logs rlockd 2>&1"))

    def test_lock_survives_a_new_container(self):
        self.start_redis()
        self.start_daemon("-v rlockd-journal:/var/lib/rlockd")
        job = self.start_job("-v", "rlockd:/run/rlockd:ro")
        docker("rm", "--force", "rlockd")
        self.start_daemon("-v rlockd-journal:/var/lib/rlockd")
        self.finish_job(job)

    def test_application_starts_before_the_daemon(self):
        self.start_redis()
        docker("run", "-v", "rlockd:/run/rlockd:ro", "my-app", "rlock", "--version")
        self.start_daemon()
        self.expect_lock_in_empty_container()

    def test_volume_that_docker_run_creates(self):
        docker("volume", "rm", "rlockd")
        self.start_redis()
        self.start_daemon()
        self.expect_lock_in_empty_container()

    def test_reload(self):
        """The command must not be `docker kill`, which turns Docker's restart policy off."""
        reload = example("image-reload")
        self.assertRegex(reload, "^docker exec ")
        self.start_redis()
        self.start_pause()
        file = self.directory / "local.conf"
        # A PID namespace of the test's own stands in for that of the host.
        for options in ["", "--pid container:pause"]:
            with self.subTest(options):
                file.write_text("")
                mount = f"-v {self.directory}:/etc/rlockd/rlockd.conf.d:ro"
                self.start_daemon(f"{options} {mount} {RESTRICTED}")
                job = self.start_job("-v", "rlockd:/run/rlockd:ro")
                file.write_text("[lease]\nttl = soon\n")
                output("sh", "-ec", reload)
                wait_until(lambda: "ttl: must be" in output("sh", "-c", "docker logs rlockd 2>&1"))
                file.write_text("[lease]\nttl = 47s\n")
                output("sh", "-ec", reload)
                wait_until(lambda: "47000" in docker("exec", "rlockd", "rlock", "call", "hello"))
                self.finish_job(job)
                docker("rm", "--force", "rlockd")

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


class TestCompose(Stage):
    """Runs the real Compose against podman. All services use the network of the test."""

    def setUp(self):
        super().setUp()
        self.file = TOP / example("compose").split()[3]
        self.api = self.directory / "api.sock"
        self.start("docker", "system", "service", "--time", "0", f"unix://{self.api}")
        wait_until(self.api.exists)
        services = {name: {"network_mode": "host"} for name in ["redis", "rlockd", "app"]}
        (self.directory / "network.yaml").write_text(yaml.dump({"services": services}))

    def compose(self, *arguments, file=None):
        variables = [f"DOCKER_HOST=unix://{self.api}", f"DOCKER_CONFIG={self.directory}"]
        files = repeat("-f", [file or self.file, self.directory / "network.yaml"])
        project = ["-p", "shop", "--project-directory", self.file.parent]
        return ["env", *variables, "docker-compose", *project, *files, *arguments]

    def need_compose_2(self):
        if "version 1." in output("docker-compose", "version").splitlines()[0]:
            self.skipTest("with podman, Compose 1 refuses the existing volume at a second `up`")

    def containers(self, service, *filters):
        filters = [f"label=com.docker.compose.service={service}", *filters]
        return docker("ps", "--all", "--quiet", *repeat("--filter", filters)).split()

    def up(self, *options, file=None):
        """Returns when both instances of the application have had the lock."""
        log = self.directory / "up.log"
        command = self.compose("up", "--no-build", *options, file=file)
        self.start("sh", "-c", f'exec "$@" </dev/null >{log} 2>&1', "sh", *command)

        def have_finished():
            # The test replaces podman's timer. It checks far more often, so it runs only checks
            # that will pass; otherwise Compose would give up on a daemon that is still starting.
            for daemon in self.containers("rlockd", "status=running", "health=starting"):
                if succeeds("docker", "exec", daemon, "rlock", "ping", "--redis"):
                    run("docker", "healthcheck", "run", daemon)
            logs = [run("docker", "logs", app).stdout for app in self.containers("app")]
            return len(logs) == 2 and all(re.search(r"locked \d+\ndone\n$", text) for text in logs)

        try:
            wait_until(have_finished)
        except AssertionError:
            self.fail(log.read_text())

    def restart(self, service):
        """Ends the main process of the service, and waits until the engine has started another."""
        (container,) = self.containers(service)

        def pid():
            return int(docker("inspect", "--format", "{{.State.Pid}}", container))

        old = pid()
        os.kill(old, signal.SIGKILL)
        wait_until(lambda: pid() not in [0, old])

    def test_as_printed(self):
        self.up()

    def test_job_survives_the_restart_of_each_service(self):
        self.need_compose_2()
        self.up("-d")
        job = self.start_job("--user", "1000", "-v", "shop_socket:/run/rlockd:ro")
        self.restart("redis")
        self.restart("rlockd")
        output(*self.compose("rm", "--stop", "--force", "rlockd"))
        output(*self.compose("up", "-d", "--no-build", "--no-deps", "rlockd"))
        self.finish_job(job)

    def test_starts_with_an_empty_tmpfs(self):
        """As after a reboot, the tmpfs is new, and the application starts before the daemon."""
        self.up("-d")
        output(*self.compose("stop"))
        client = ["-v", "shop_socket:/run/rlockd:ro", "--user", "1000", "--entrypoint", "sleep"]
        docker("run", "-d", "--name", "early", *client, IMAGE, "infinity")
        self.assertEqual(docker("exec", "early", "ls", "/run/rlockd"), "")
        docker("start", *self.containers("rlockd"), *self.containers("redis"))
        docker("exec", "early", "rlock", "run", "-w", "60", "--connect-wait", "60", "job", "true")

    def test_volumes_of_the_last_release(self):
        self.need_compose_2()
        old = self.directory / "old.yaml"
        text = output("git", "show", f"{RELEASED}:conf/compose.yaml")
        old.write_text(re.sub(r"image: rlockd:\S+", f"image: {IMAGE}", text))
        self.up("-d", file=old)
        docker("rm", "--force", *self.containers("app"))  # with their logs
        self.up()


unittest.main()
