# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of daemon/docs/pools.md and conf/reboot-*, and checks their promises.
tests/release/service/checks.sh runs the unit for reboots under systemd."""

import os
import re
import shutil
import signal
import subprocess
import unittest
from itertools import accumulate

from examples import TOP, example
from hosts import LONG, Host, Stage, end_process_group, wait_until

HOUR = 3600


def without_waiting(command):
    return command.replace("-w forever", "-n")


class TestGpus(Stage):
    def setUp(self):
        super().setUp()
        self.start_hosts()
        self.provide("hostname", 'basename "$RLOCK_SOCKET" .sock')
        self.provide("train", 'echo "GPU $CUDA_VISIBLE_DEVICES"; cat')

    def start_job(self, host, options=""):
        """The environment is that of cron."""
        command = example("gpu").replace("--any", f"{options} --any")
        return host.start(f"unset HOSTNAME; export SHELL=/bin/sh; {command}")

    def gpus_of(self, job):
        line = next(line for line in job.stdout if not line.startswith("rlock: waiting"))
        self.assertRegex(line, r"^GPU \d(,\d)*$")
        return re.findall(r"\d", line)

    def test_no_two_jobs_share_a_gpu(self):
        jobs = [self.start_job(self.one, options) for options in ["", "--permits 2", ""]]
        gpus = [self.gpus_of(job) for job in jobs]
        self.assertEqual([len(of_job) for of_job in gpus], [1, 2, 1])
        self.assertEqual(sorted(sum(gpus, [])), ["0", "1", "2", "3"])
        self.assertEqual(self.gpus_of(self.start_job(self.two, "-n")), ["0"], "its own GPU")
        waiter = self.start_job(self.one, "--verbose")
        self.assertIn("waiting", waiter.stdout.readline())
        self.finish(jobs[2])
        self.assertIn(f"GPU {gpus[2][0]}\n", self.finish(waiter))

    def test_a_gpu_is_taken_out_of_service_after_its_job(self):
        job_on = self.fill_pool()
        waiter = self.start_job(self.one)
        service = self.one.start(example("gpu-service"))
        self.one.await_waiters("gpu/one/0", 1)
        self.finish(job_on["0"])
        self.finish(service)
        self.finish(job_on["3"])
        self.assertEqual(self.gpus_of(waiter), ["3"])
        self.one.run(without_waiting(example("gpu")), status=1)
        self.one.run("rlock give gpu/one/0 - <gpu0.token")
        self.assertEqual(self.gpus_of(self.start_job(self.one)), ["0"])

    def break_first_gpu(self) -> None:
        self.provide("train", '[ "$CUDA_VISIBLE_DEVICES" != 0 ] || exit 3')

    def test_a_broken_gpu_attracts_every_job_until_it_is_out_of_service(self) -> None:
        self.break_first_gpu()
        for _ in range(3):
            self.finish(self.start_job(self.one), status=3)
            self.one.await_free("gpu/one/0")
        self.one.run(example("gpu-service"))
        for _ in range(4):
            self.finish(self.start_job(self.one))

    def test_a_cooldown_keeps_jobs_from_a_broken_gpu_and_from_healthy_ones(self) -> None:
        self.break_first_gpu()
        for status in [3, 0, 0, 0]:
            self.finish(self.start_job(self.one, "--at-least 5m"), status)
        self.one.run(without_waiting(example("gpu")), status=1)
        self.assertEqual(self.one.run(example("pool-list")).count("resting"), 4)

    def fill_pool(self) -> "dict[str, subprocess.Popen[str]]":
        jobs = [self.start_job(self.one) for _ in range(4)]
        return {self.gpus_of(job)[0]: job for job in jobs}

    def start_waiter(self, options: str = "") -> "subprocess.Popen[str]":
        waiter = self.start_job(self.one, f"--verbose {options}")
        self.assertIn("waiting", waiter.stdout.readline())
        return waiter

    def test_another_host_lists_the_members_and_the_queue(self) -> None:
        self.fill_pool()
        self.start_waiter()

        def list_names() -> "list[str]":
            """On a busy machine, the other host can miss the time for its answer."""
            output = self.two.run(f"{example('pool-list').strip()} || [ $? = 69 ]")
            return re.findall(r"^gpu/one/(\w+)", output, re.MULTILINE)

        wait_until(lambda: list_names() == ["0", "1", "2", "3", "queue"])

    def test_a_fixed_pair_is_served_before_the_queue(self) -> None:
        job_on = self.fill_pool()
        waiter = self.start_waiter()
        pair = self.one.start(example("gpu-pair"))
        for gpu in ["0", "1"]:
            self.one.await_waiters(f"gpu/one/{gpu}", 1)
            self.finish(job_on[gpu])
        self.assertEqual(self.gpus_of(pair), ["0", "1"])
        self.one.run(without_waiting(example("gpu")), status=1)
        self.finish(pair)
        self.assertRegex(self.finish(waiter), r"GPU [01]\n")

    def test_only_a_request_for_all_members_waits_for_every_job(self) -> None:
        job = self.start_job(self.one)
        self.gpus_of(job)
        self.one.run("rlock run -n gpu/one true; rlock run --limit 1 gpu/one true")
        update = self.start_waiter("--permits 4")
        self.finish(job)
        self.assertIn("GPU 0,1,2,3\n", self.finish(update))

    def test_workers_on_all_hosts_have_different_ids(self):
        command = "rlock run --any 0-1023 worker -c 'echo $RLOCK_SLOT; cat'"
        workers = [host.start(command) for host in [self.one, self.two] * 3]
        self.assertEqual(len({int(worker.stdout.readline()) for worker in workers}), 6)


class TestSteps(Stage):
    def setUp(self) -> None:
        super().setUp()
        self.start_hosts()
        self.provide("deploy", 'echo "$1"')

    def test_pipelines_deploy_to_different_members(self) -> None:
        for host, member in [(self.one, "red"), (self.two, "green")]:
            host.run(example("pool-take"))
            self.assertEqual(host.run(example("pool-use")), f"{member}\n")
        self.assertEqual((self.directory / "staging.token").stat().st_mode & 0o077, 0)

    def test_a_pipeline_without_a_member_deploys_nothing(self) -> None:
        self.two.run("rlock take --for 1h -K staging/green staging/red")
        self.one.run(example("pool-take").replace("-w 30m", "-n"), status=1)
        self.assertEqual(self.one.run(example("pool-use"), status=1), "")

    def test_the_last_step_frees_only_its_member_after_a_failed_deploy(self) -> None:
        self.provide("deploy", "exit 3")
        self.two.run("rlock take --for 1h staging/red")
        self.one.run(example("pool-take"))
        self.one.run(example("pool-use"), status=3)
        self.assertEqual(self.one.inspect("staging/green")["state"], "held")
        self.one.run(example("pool-give"))
        self.two.await_free("staging/green")
        self.assertEqual(self.two.inspect("staging/red")["state"], "held")


def read_recipe(name):
    return (TOP / "conf" / name).read_text("utf-8")


class RebootingHost(Host):
    """Has its own /run and /var/lib. Its systemctl only records the reboot in the file `events`,
    and the test then calls shut_down() and boot()."""

    def __init__(self, stage, name):
        super().__init__(stage, name, stage.redis_url)
        self.name = name
        self.root = stage.directory / name
        for folder in ["run", "var/lib", "usr/local/sbin"]:
            (self.root / folder).mkdir(parents=True)
        self.install("reboot-done", read_recipe("reboot-done"))
        self.provide_systemctl()
        self.set_health(True)

    def localize(self, text):
        """The programs get full paths, so that no $PATH can lead to the real systemctl."""
        text = re.sub(r"/(run|var/lib|usr/local/sbin)/", rf"{self.root}\g<0>", text)
        return re.sub(r"systemctl|check-health", rf"{self.root}/\g<0>", text)

    def install(self, name, text):
        script = self.root / "usr/local/sbin" / name
        script.write_text(self.localize(text))
        script.chmod(0o755)
        return str(script)

    def provide_systemctl(self, ending=""):
        self._stage.provide(f"{self.name}/systemctl", f'echo "$1 {self.name}" >>events; {ending}')

    def set_health(self, is_healthy):
        self._stage.provide(f"{self.name}/check-health", "true" if is_healthy else "false")

    def reboot_command(self):
        text = read_recipe("reboot-start").replace("--any 1-2", f"--any {self._stage.places}")
        return self.install("reboot-start", text)

    def try_to_reboot(self, status=0):
        text = without_waiting(read_recipe("reboot-start")).replace("1-2", self._stage.places)
        self.run(self.install("reboot-now", text), status)

    def go_down(self):
        self.run(self.reboot_command())
        self.shut_down()

    def expect_no_place(self):
        self.run(f"rlock run -n --any {self._stage.places} reboot true", status=1)

    def shut_down(self):
        self.daemon.terminate()
        self.daemon.wait(LONG)

    def boot(self):
        """The journal is in /run on a real host."""
        for path in [*self.root.glob("run/*"), *self.root.parent.glob(f"{self.name}.sock*")]:
            path.unlink()
        self.start_daemon()
        wait_until(lambda: os.path.exists(self.socket))

    def run_unit(self, status=0):
        """systemd repeats this step until its status is 0."""
        unit = read_recipe("reboot-done.service")
        (command,) = re.findall(r"^ExecStart=(.*)", unit, re.MULTILINE)
        self.run(self.localize(command), status)

    def come_back(self):
        self.boot()
        self.await_locks()
        self.run_unit()


@unittest.skipUnless(shutil.which("jq"), "jq is not installed")
class TestRollingReboots(Stage):
    def setUp(self):
        super().setUp()
        self.places = "1"
        self.redis, self.redis_url = self.start_redis()
        self.one = RebootingHost(self, "one")
        self.two = RebootingHost(self, "two")
        self.events = self.directory / "events"
        self.events.touch()

    def pass_time(self, seconds):
        """Advances the clock of date(1), and the expiry of the key of a host that is down."""
        client = shutil.which("redis-cli") or shutil.which("valkey-cli")
        redis = f"{client} -s redis.sock"
        self.provide("date", f'echo $(($({shutil.which("date")} "$@") + {seconds}))')
        left_ms = int(self.finish(self.start(f"{redis} pttl reboot/1")))
        self.finish(self.start(f"{redis} pexpire reboot/1 {left_ms - seconds * 1000}"))

    def rebooted(self):
        return re.findall(r"reboot (\w+)\n", self.events.read_text())

    def roll(self, hosts, n_at_once):
        """Keeps each host down, and then unhealthy, until all available places are in use."""
        self.events.write_text("")
        commands = {host.name: (host, host.start(host.reboot_command())) for host in hosts}
        for n_done in range(len(hosts)):
            wait_until(lambda: len(self.rebooted()) >= min(n_done + n_at_once, len(hosts)))
            host, command = commands[self.rebooted()[n_done]]
            self.finish(command)
            host.shut_down()
            host.set_health(False)
            host.boot()
            host.await_locks()
            host.run_unit(status=1)
            if n_done + n_at_once <= len(hosts):
                host.expect_no_place()
            host.set_health(True)
            host.run(f"echo healthy {host.name} >>events")
            host.run_unit()
        events = self.events.read_text().splitlines()
        n_down = accumulate(1 if event.startswith("reboot") else -1 for event in events)
        self.assertEqual(max(n_down), n_at_once, events)
        self.assertCountEqual(self.rebooted(), commands)

    def test_all_hosts_reboot_two_at_a_time(self):
        self.places = "1-2"
        self.roll([self.one, self.two, RebootingHost(self, "three")], n_at_once=2)

    def test_all_hosts_reboot_one_at_a_time(self):
        self.roll([self.one, self.two], n_at_once=1)

    def test_a_dead_host_blocks_only_one_place(self):
        self.places = "1-2"
        RebootingHost(self, "dead").go_down()
        self.roll([self.one, self.two], n_at_once=1)

    def test_a_dead_host_stops_the_roll_for_an_hour(self):
        self.one.go_down()
        self.pass_time(HOUR - 5 * 60)
        self.two.expect_no_place()
        self.pass_time(HOUR)
        self.two.go_down()
        self.assertEqual(self.rebooted(), ["one", "two"])

    def expect_that_one_leaves_the_key_of_two(self):
        self.two.go_down()
        self.one.come_back()
        self.one.expect_no_place()
        self.two.come_back()
        self.one.await_free("reboot/1")

    def test_a_late_host_frees_no_other_key(self):
        self.one.go_down()
        self.pass_time(HOUR)
        self.expect_that_one_leaves_the_key_of_two()

    def test_a_host_whose_key_was_forced_open_frees_no_other_key(self):
        self.one.go_down()
        self.pass_time(20)
        self.two.run("rlock force-unlock --now reboot/1")
        self.expect_that_one_leaves_the_key_of_two()

    def test_an_ordinary_boot_frees_no_other_key(self):
        self.one.go_down()
        self.one.come_back()
        self.one.shut_down()
        self.expect_that_one_leaves_the_key_of_two()

    def test_a_host_that_finds_its_key_free_does_not_retry(self):
        self.one.go_down()
        self.two.run("rlock force-unlock --now reboot/1")
        self.one.come_back()

    def test_a_key_is_left_alone_in_its_last_minute(self):
        """It could expire, and go to another host, between `show` and `force-unlock`."""
        self.one.go_down()
        self.pass_time(HOUR - 60)
        self.one.boot()
        self.one.await_locks()
        real = self.one.run("command -v rlock").strip()
        self.provide("rlock", f'[ "$1" = show ] && exec {real} "$@"')
        self.one.run_unit()

    def test_the_key_is_not_freed_before_the_reboot(self):
        self.one.run(self.one.reboot_command())
        self.one.run_unit()
        self.two.expect_no_place()
        self.expect_that_one_frees_its_key()

    def expect_that_one_frees_its_key(self):
        self.one.shut_down()
        self.two.expect_no_place()
        self.one.come_back()
        self.two.try_to_reboot()

    def start_hanging_reboot(self):
        self.one.provide_systemctl("exec cat")
        command = self.one.start(f"exec {self.one.reboot_command()}")
        wait_until(self.rebooted)
        return command

    def test_the_shutdown_can_terminate_rlock(self):
        command = self.start_hanging_reboot()
        command.terminate()
        self.assertEqual(command.wait(LONG), 128 + signal.SIGTERM)
        self.expect_that_one_frees_its_key()

    def test_a_reset_can_leave_the_key_held(self):
        """A stopped daemon releases nothing, and does not close its connection to Redis."""
        command = self.start_hanging_reboot()
        self.one.daemon.send_signal(signal.SIGSTOP)
        end_process_group(command)
        self.two.expect_no_place()
        self.one.come_back()
        self.two.try_to_reboot()

    def test_a_host_gets_only_one_place(self):
        self.places = "1-2"
        self.one.provide_systemctl("exit 5")
        self.one.try_to_reboot(status=5)
        self.one.try_to_reboot(status=1)
        self.two.try_to_reboot()
        self.assertEqual(self.rebooted(), ["one", "two"])

    def test_a_waiting_host_does_not_queue_twice(self):
        self.one.go_down()
        waiter = self.two.start(self.two.reboot_command())
        self.assertIn("waiting", waiter.stdout.readline())
        second = self.two.start(self.two.reboot_command())
        self.assertIn("already in the roll", second.stdout.readline())
        self.one.come_back()
        self.finish(waiter)
        self.assertEqual(self.rebooted(), ["one", "two"])

    def test_the_unit_fails_while_jq_is_missing(self):
        self.one.go_down()
        self.one.boot()
        self.one.await_locks()
        self.provide("jq", "exit 127")
        self.one.run_unit(status=127)
        self.provide("jq", f'exec {shutil.which("jq")} "$@"')
        self.one.run_unit()
        self.two.try_to_reboot()

    def test_the_unit_fails_until_redis_is_reachable(self):
        self.one.go_down()
        self.one.configure(f"{self.redis_url}.absent")
        self.one.boot()
        self.one.run_unit(status=69)
        self.one.configure(self.redis_url)
        self.expect_that_one_frees_its_key()


unittest.main()
