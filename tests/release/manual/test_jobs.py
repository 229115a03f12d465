# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of scheduled jobs in jobs.md, deployment.md and libraries.md on two hosts, and
checks what the text says about them. The journal and the timer are in
tests/release/service/checks.sh."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import time
import unittest
from unittest import mock

from examples import example
from hosts import LONG, Host, Stage, wait_until

# A replica for the application's job. It makes the tick due at once, and ends after it.
REPLICA = """
import datetime, queue, subprocess, rlock
from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_EXECUTED
from apscheduler.schedulers.background import BackgroundScheduler
scheduler, events = BackgroundScheduler(timezone="UTC"), queue.Queue()
scheduler.add_listener(events.put, EVENT_JOB_ERROR | EVENT_JOB_EXECUTED)
def write_backup():
    subprocess.run(["backup", "--all"], check=True)
{}
now = datetime.datetime.now(datetime.timezone.utc)
scheduler.get_jobs()[0].modify(next_run_time=now, misfire_grace_time=None)
scheduler.start()
events.get()
"""


def command_of_cronjob():
    words = re.search(r"command: \[(.*?)\]", example("node-cronjob"), re.DOTALL)[1]
    return " ".join(words.replace(",", " ").split())


class JobStage(Stage):
    def setUp(self):
        super().setUp()
        # It is 3 o'clock in this time zone, so no test spans two days.
        zone = mock.patch.dict(os.environ, TZ=f"CRON{time.gmtime().tm_hour - 3:+d}")
        zone.start()
        self.addCleanup(zone.stop)
        self.start_hosts()

    def command_of(self, crontab_line):
        """Without logger, which would hide the output and the exit status."""
        return self.as_in_cron(crontab_line.split(maxsplit=5)[5].partition(" 2>&1 | logger ")[0])

    def expect_skip(self, host, command, is_again=False):
        """A skip is silent, unless its host has already started the job on that day."""
        output = host.run(command, status=1)
        if is_again:
            self.assertIn("already started", output)
        else:
            self.assertEqual(output, "")

    def administer(self, command):
        self.provide("sudo", 'exec "$@"')
        self.two.run(command)

    def await_state(self, key, state):
        def has_state():
            jobs = json.loads(self.two.run(f"rlock jobs --json {key} 2>/dev/null || true"))["jobs"]
            return [job["state"] for job in jobs] == [state]

        wait_until(has_state)


class TestScheduledJob(JobStage):
    def scheduled_commands(self):
        """The command of each way to schedule the job."""
        lines = [self.command_of(example(name)) for name in ["cron", "cron-standby", "cron-retry"]]
        timer = example("timer-service").partition("ExecStart=")[2]
        return [*lines, timer, command_of_cronjob().replace(" --verbose", "")]

    def test_one_host_runs_it_and_another_reports_it(self):
        self.provide_job("backup")
        command = self.command_of(example("cron"))
        first = self.one.start(self.command_of(example("first-cron")))
        self.expect_line(first, "backup --all")
        self.expect_skip(self.two, command)
        self.finish(first)
        self.expect_skip(self.two, command, is_again=True)
        self.await_state("backup", "ok")
        prompt, printed = example("cron-jobs").split("\n", 1)
        particulars = re.compile(rf"\b\d[\d.hms]*[hms]\b|web2|{re.escape(socket.gethostname())}")
        shown = self.two.run(prompt.removeprefix("$ "))
        self.assertEqual(particulars.sub("", shown).split(), particulars.sub("", printed).split())

    def test_cron_does_not_find_the_program_without_its_full_path(self):
        self.provide_job("backup")
        command = self.command_of(example("cron").replace("/usr/local/bin/", ""))
        self.one.run(command, status=127)
        self.await_state("backup", "failed")
        self.assertIn("exit=127", self.two.run(self.command_of(example("cron-alert")), 1))

    def test_the_alert_sees_a_missed_night_whenever_the_last_success_was(self):
        start = int(example("cron").split()[1])
        overdue = int(re.search(r"--overdue (\d+)h", example("cron-test"))[1])
        hours = [int(hour) for hour in example("cron-alert").split()[1].split(",")]
        checks = [24 * day + hour for day in range(3) for hour in hours]
        for success in range(start, 24):
            next_success = start + 48
            self.assertTrue(any(success + overdue < at < next_success for at in checks), success)

    def test_cron_has_an_alert_to_mail_unless_the_job_has_succeeded(self):
        job = self.command_of(example("cron"))
        alert = self.command_of(example("cron-alert"))
        self.assertIn("no job has a record", self.two.run(alert, status=1))
        self.provide("backup", "exit 3")
        self.one.run(job, status=3)
        self.await_state("backup", "failed")
        self.assertIn("exit=3", self.two.run(alert, status=1))
        self.one.run("rlock force-unlock backup")
        self.one.await_free("backup")
        self.provide("backup", "exit 0")
        self.one.run(job)
        self.await_state("backup", "ok")
        self.assertEqual(self.two.run(alert), "")
        self.redis.kill()
        self.redis.wait()
        self.assertIn("Redis", self.two.run(alert, status=69))

    def test_cron_has_an_alert_to_mail_on_a_host_that_is_alone(self):
        alert = self.command_of(example("cron-alert"))
        url, other_url = f"unix://{self.directory}/redis.sock", self.start_redis("other")[1]
        self.provide("backup", "exit 0")
        self.one.run(self.command_of(example("cron")))
        for name, redis_url, configuration, cause in [
            ("prefix", url, "[lease]\nprefix = locks:\n", "uses the prefix"),
            ("database", f"{url}?db=1", "", "uses database"),
            ("server", other_url, "", "no other host uses this Redis"),
        ]:
            host = Host(self, name, redis_url, configuration)
            host.run(self.command_of(example("cron")))
            wait_until(lambda: "rlock doctor" in host.start(alert).communicate()[0])
            wait_until(lambda: cause in host.start("rlock doctor").communicate()[0])
        self.await_state("backup", "ok")
        self.assertEqual(self.two.run(alert), "", "these hosts might be staging")

    def test_a_failure_of_redis_is_reported(self):
        self.provide_job("backup")
        self.redis.kill()
        self.redis.wait()
        # The retries last for half of the period, up to a minute.
        command = self.command_of(example("cron")).replace("--once-per 1d", "--once-per 10s")
        self.assertIn("backup", self.one.run(command, status=69))

    def test_a_standby_takes_over_a_failed_run(self):
        command = self.command_of(example("cron-standby"))
        self.provide("backup", "echo started; read -r status; exit ${status:-0}")
        first = self.one.start(command)
        self.expect_line(first, "started")
        standby = self.two.start(command.replace(" run ", " run --verbose "))
        self.assertIn("standing by", standby.stdout.readline())
        first.stdin.write("3\n")
        self.finish(first, status=3)
        self.assertIn("started", self.finish(standby))
        self.await_state("backup", "ok")
        self.expect_skip(self.one, command)

    def test_the_new_pod_of_a_cronjob_waits_for_the_old_one_and_a_skip_says_why(self):
        """`make kubernetes` has the real drain."""
        command = "exec " + command_of_cronjob()
        work = "trap '' TERM; exec 3<&0; cat <&3 &"
        self.provide("backup", f"{work} trap 'echo stopping' TERM; echo started; wait; wait")
        old = self.one.start(command)
        self.assertIn("acquired", old.stdout.readline())
        self.expect_line(old, "started")
        old.terminate()
        self.expect_line(old, "stopping")
        new = self.two.start(command)
        self.assertIn("standing by", new.stdout.readline())
        self.finish(old)
        self.assertIn("started", self.finish(new))
        self.await_state("backup", "ok")
        self.assertIn("it has already run", self.one.run(command, status=1))

    def test_only_a_failed_job_is_retried(self):
        command = self.command_of(example("cron-retry"))
        self.provide("backup", "exit 3")
        self.one.run(command, status=3)
        self.await_state("backup", "failed")
        self.two.await_free("backup")
        self.provide_job("backup")
        self.assertEqual(self.two.run(command), "backup --all\n")
        self.expect_skip(self.one, command)

    def test_each_schedule_runs_once_and_is_not_blocked_by_a_server_of_the_job(self):
        self.provide("backup", "echo ran; setsid -f cat")
        for line in self.scheduled_commands():
            job = self.one.start(line)
            self.assertEqual(job.wait(), 0)
            self.assertEqual(self.one.inspect("backup")["state"], "resting")
            self.assertEqual(self.finish(job), "ran\n")
            self.expect_skip(self.two, line.replace(" run ", " run -q "))
            self.one.run("rlock force-unlock backup")
            self.one.await_free("backup")

    def test_the_test_by_hand_does_not_use_up_the_day(self):
        self.provide_job("backup")
        self.assertEqual(self.one.run(self.as_in_cron(example("cron-test"))), "backup --all\n")
        self.await_state("backup", "ok")
        self.two.await_free("backup")
        self.assertEqual(self.two.run(self.command_of(example("cron"))), "backup --all\n")

    def test_a_failure_is_logged_and_can_be_repeated_by_hand(self):
        line = self.as_in_cron(example("cron").split(maxsplit=5)[5].rstrip())
        self.provide("backup", "echo the disk is full >&2; exit 3")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log:
            log.bind(str(self.directory / "log"))
            self.assertEqual(self.one.run(f"{line} --socket log"), "")
            self.assertIn(b" backup: the disk is full", log.recv(1024, socket.MSG_DONTWAIT))
        self.await_state("backup", "failed")
        self.provide_job("backup")
        self.provide("sudo", 'exec "$@"')
        rerun = example("cron-rerun").replace("/usr/local/bin/", f"{self.directory}/")
        self.assertRegex(self.two.run(rerun), "ended its cooldown.*\nbackup --all\n$")
        self.await_state("backup", "ok")
        self.expect_skip(self.one, self.command_of(example("cron")), is_again=True)

    def test_a_rerun_that_is_typed_twice_leaves_the_first_one_alone(self):
        self.provide("backup", "exit 3")
        self.one.run(self.command_of(example("cron")), status=3)
        self.provide_job("backup")
        self.provide("sudo", 'exec "$@"')
        rerun = example("cron-rerun").replace("/usr/local/bin/", f"{self.directory}/")
        first = self.one.start(rerun)
        self.assertIn("backup --all\n", iter(first.stdout.readline, ""))
        for host in [self.one, self.two]:
            self.assertNotIn("backup --all\n", host.run(rerun))
            host.run("rlock end-cooldown backup", status=1)
        self.finish(first)
        self.await_state("backup", "ok")
        self.assertNotIn("backup --all\n", self.two.run(rerun))

    def test_a_paused_job_is_skipped_becomes_overdue_and_resumes(self):
        self.provide_job("backup")
        line = self.command_of(example("cron"))
        test = self.as_in_cron(example("cron-test"))
        self.one.run(test)
        self.administer(example("cron-pause"))
        self.await_state("backup", "paused")
        for start in [line, test.replace("26h", "1s")]:
            self.assertIn("--resume", self.one.run(start, status=1))
        self.await_state("backup", "overdue")
        self.administer(example("cron-resume"))
        self.assertEqual(self.one.run(line), "backup --all\n")

    def test_a_pause_lets_a_run_complete_and_precedes_the_next_one(self):
        self.provide_job("backup")
        line = self.command_of(example("cron"))
        run = self.one.start(line)
        self.expect_line(run, "backup --all")
        self.administer(example("cron-pause"))
        self.finish(run)
        self.await_state("backup", "paused")
        self.one.run("rlock end-cooldown backup")  # as the end of the period does
        self.assertIn("--resume", self.two.run(line, status=1))

    def test_a_pause_that_ends_within_the_cooldown_repeats_nothing(self):
        self.provide_job("backup")
        line = self.command_of(example("cron"))
        self.assertEqual(self.one.run(line), "backup --all\n")
        self.administer(example("cron-pause"))
        self.administer(example("cron-resume"))
        self.expect_skip(self.two, line)

    def test_the_protected_logger_outlives_a_cleanup(self):
        self.provide(
            "backup", "trap 'echo cleaned; exit' TERM; echo began; while :; do sleep .1; done 2>&-"
        )
        logger = example("cron-logger").replace(" -t ", " --socket log -t ")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log:
            log.bind(str(self.directory / "log"))
            log.settimeout(LONG)
            line = self.one.start(f"{self.command_of(example('cron'))} {logger}")
            self.assertIn(b"began", log.recv(1024))
            os.killpg(line.pid, signal.SIGTERM)
            self.assertIn(b"cleaned", log.recv(1024))
        self.await_state("backup", "failed")

    def test_a_standby_database_does_not_use_up_the_day(self):
        self.provide_job("backup")
        self.provide("is-primary", f'test "$RLOCK_SOCKET" = {self.one.socket}')
        command = self.command_of(example("cron-primary"))
        self.assertEqual(self.two.run(command, status=1), "")
        self.assertEqual(self.one.run(command), "backup --all\n")
        self.await_state("backup", "ok")

    def test_an_endless_worker_runs_on_one_host_and_is_restarted_without_an_alert(self):
        self.provide_job("worker")
        command = self.command_of(example("cron-worker"))
        worker = self.one.start(command)
        self.expect_line(worker, "worker")
        self.assertEqual([self.one.run(command), self.two.run(command)], ["", ""])
        self.assertEqual(json.loads(self.two.run("rlock jobs --json 2>/dev/null", 1))["jobs"], [])
        states = [host.inspect("worker")["state"] for host in [self.one, self.two]]
        self.assertEqual(states, ["held", "elsewhere"])
        os.killpg(worker.pid, signal.SIGKILL)
        self.two.await_free("worker")
        self.assertEqual(self.two.run(command), "worker\n")

    def test_the_nightly_job_runs_although_a_frequent_job_has_the_database(self):
        self.provide_job("import")
        self.provide_job("vacuum")
        frequent, nightly = map(self.command_of, example("cron-shared").splitlines())
        first = self.one.start(frequent)
        self.expect_line(first, "import")
        second = self.two.start(nightly)
        self.two.await_waiters("db", 1)
        # A later waiter reports its wait, so a report of the job would be in cron's mail by now.
        later = self.two.start("rlock run -w forever db true")
        self.assertIn("rlock: waiting", later.stdout.readline())
        self.finish(first)
        self.assertEqual(second.stdout.readline(), "vacuum\n")
        self.finish(second)
        self.one.await_free("db")
        self.await_state("import", "ok")
        self.await_state("vacuum", "ok")
        self.expect_skip(self.one, nightly)

    def test_an_application_runs_it_once_and_a_failed_run_is_repeated_by_hand(self):
        code = REPLICA.format(example("application-job"))
        replica = f"{self.need_python('apscheduler')} -B -W ignore -c {shlex.quote(code)}"
        self.provide("backup", "exit 3")
        self.assertIn("CalledProcessError", self.one.run(replica))
        self.await_state("backup", "failed")
        self.provide_job("backup")
        self.assertEqual(self.two.run(replica), "")
        self.one.run("rlock end-cooldown backup")
        self.assertEqual(self.two.run(replica), "backup --all\n")
        self.await_state("backup", "ok")
        self.assertEqual(self.one.run(replica), "")
        self.expect_skip(self.one, self.command_of(example("cron")), is_again=True)

    def application_with_button(self, prelude=""):
        """Returns the commands for a tick and for a press of the button."""
        python = f"exec {self.need_python('apscheduler')} -B -W ignore -c "
        code = prelude + example("application-button")
        press = "scheduler.remove_all_jobs(); on_button()"
        return [python + shlex.quote(REPLICA.format(code + end)) for end in ["", press]]

    def test_a_button_works_before_the_tick_and_after_a_failure_as_without_rlockd(self):
        control = "rlock.job = rlock.lock = lambda *_, **__: lambda function: function\n"
        for prelude in [control, ""]:
            tick, button = self.application_with_button(prelude)
            self.provide_job("backup")
            self.assertEqual(self.two.run(button), "backup --all\n")
            self.provide("backup", "exit 3")
            self.assertIn("CalledProcessError", self.one.run(tick))
            self.assertIn("CalledProcessError", self.two.run(button))
            self.provide_job("backup")
            self.assertEqual(self.two.run(button), "backup --all\n")
        self.await_state("backup", "failed")
        self.assertEqual(self.two.run(tick), "")
        history = "rlock history backup/work --all-hosts"
        wait_until(lambda: self.one.run(history).count("backup/work") == 4)

    def test_a_tick_waits_for_a_run_by_hand_which_can_die(self):
        tick, button = self.application_with_button()
        self.provide_job("backup")
        by_hand = self.two.start(button)
        self.expect_line(by_hand, "backup --all")
        scheduled = self.one.start(tick)
        self.one.await_waiters("backup/work", 1)
        self.await_state("backup", "running")
        os.killpg(by_hand.pid, signal.SIGKILL)
        self.expect_line(scheduled, "backup --all")
        by_hand = self.two.start(button)
        self.two.await_waiters("backup/work", 1)
        self.finish(scheduled)
        self.assertEqual(self.finish(by_hand), "backup --all\n")
        self.await_state("backup", "ok")


class TestScript(JobStage):
    """The model script, with the real borg. `notify` appends its text to the file `notices`."""

    def setUp(self):
        if not shutil.which("borg"):
            self.skipTest("borg is not installed")
        super().setUp()
        self.provide("borg", f'BORG_BASE_DIR={self.directory} exec {shutil.which("borg")} "$@"')
        self.provide("notify", f'echo "$1" >>{self.directory}/notices')
        self.provide("dump", "echo rows")
        for folder in ["dumps", "uploads"]:
            (self.directory / "shop" / folder).mkdir(parents=True)
        self.one.run("borg init -e none repository")
        script = example("cron-script").replace("/srv/borg", f"{self.directory}/repository")
        script = re.sub("/srv|/usr/local/bin", str(self.directory), script)
        self.provide("backup", "")
        (self.directory / "backup").write_text(script)
        self.command = self.command_of(example("cron"))

    def expect_outcome(self, state, n_archives, notices):
        self.await_state("backup", state)
        self.assertEqual(len(self.one.run("borg list --short repository").split()), n_archives)
        path = self.directory / "notices"
        self.assertEqual(path.read_text().splitlines() if path.exists() else [], notices)

    def test_all_steps_run_on_one_host(self):
        self.assertEqual(self.one.run(self.command), "")
        self.expect_skip(self.two, self.command)
        self.expect_outcome("ok", 1, ["backup: exit 0"])
        self.assertEqual(self.one.run("zcat shop/dumps/????-??-??.gz"), "rows\n")

    def test_a_failure_in_the_pipe_fails_the_job_as_without_rlockd(self):
        self.provide("dump", "exit 3")
        self.one.run("backup", status=3)
        self.one.run(self.command, status=3)
        self.expect_outcome("failed", 0, ["backup: exit 3"] * 2)

    def test_a_failed_notice_does_not_hide_the_failure(self):
        self.provide("dump", "exit 3")
        self.provide("notify", "exit 7")
        self.one.run(self.command, status=3)
        self.expect_outcome("failed", 0, [])

    def test_a_failed_notice_does_not_hide_the_success(self):
        self.provide("notify", "exit 7")
        self.one.run(self.command)
        self.expect_outcome("ok", 1, [])

    def test_a_warning_of_borg_is_a_success(self):
        (self.directory / "shop/uploads").rmdir()
        self.assertIn("uploads", self.one.run(self.command))
        self.expect_outcome("ok", 1, ["backup: exit 0"])

    def test_an_error_of_borg_is_a_failure_and_a_rerun_succeeds(self):
        repository = self.directory / "repository"
        moved = repository.rename(self.directory / "moved")
        self.one.run(self.command, status=2)
        moved.rename(repository)
        self.expect_outcome("failed", 0, ["backup: exit 2"])
        self.provide("sudo", 'exec "$@"')
        self.two.run(example("cron-rerun").replace("/usr/local/bin/", f"{self.directory}/"))
        self.expect_outcome("ok", 1, ["backup: exit 2", "backup: exit 0"])

    def test_a_cancelled_run_reports_no_success(self):
        self.provide("dump", "echo began >&2; cat")
        job = self.one.start(self.command.replace("; rlock ", "; exec rlock "))
        self.expect_line(job, "began")
        job.terminate()
        self.assertEqual(job.wait(LONG), 128 + signal.SIGTERM)
        self.expect_outcome("failed", 0, [])


if __name__ == "__main__":
    unittest.main()
