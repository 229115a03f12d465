# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Scheduled jobs in a fleet that is half upgraded. $RLOCK_RELEASED is the built source of the last
release, whose daemon knows a run only by its key, and knows no pause."""

import itertools
import json
import subprocess
import unittest
from pathlib import Path
from typing import Any, NamedTuple

from fleet import BUILD, LONG, NOON, RELEASED, TOP, Machine, Stage, wait_until

LIBRARY_JOB = """
import rlock, sys
rlock.job(sys.argv[1], once_per=86400)(print)("ran")
"""


class Version(NamedTuple):
    tree: Path
    rlockd: Path
    rlock: Path


OLD = Version(RELEASED, RELEASED / "build/rlockd", RELEASED / "build/rlock")
NEW = Version(TOP, BUILD / "rlockd", BUILD / "rlock")


class Caller(NamedTuple):
    """The programs of one version on a host."""

    host: Machine
    version: Version

    def rlock(self, arguments: str, status: int = 0) -> str:
        return str(self.host.run(f"{self.version.rlock} {arguments}", status))

    def command(self, key: str, work: str = "echo ran") -> str:
        return f"{self.version.rlock} run -q -E 0 --once-per 1d {key} -- {work}"

    def library(self, key: str) -> str:
        return f"PYTHONPATH={self.version.tree}/proto/python python3 -c '{LIBRARY_JOB}' {key}"

    def start(self, key: str) -> bool:
        """Returns whether the job has run."""
        return bool(self.host.run(self.command(key)) == "ran\n")

    def record(self, key: str) -> Any:
        output = self.host.run(f"{self.version.rlock} jobs --json {key} 2>/dev/null || true")
        return next(iter(json.loads(output or "{}").get("jobs", [])), {})

    def await_state(self, key: str, state: str) -> None:
        wait_until(lambda: self.record(key).get("state") == state)


class Jobs(Stage):
    def environment(self, **variables: str) -> Any:
        return super().environment(TZ=NOON, **variables)

    def setUp(self) -> None:
        super().setUp()
        self.redis, url = self.start_redis()
        self.old = Caller(Machine(self, "old", url, OLD), OLD)
        self.new = Caller(Machine(self, "new", url, NEW), NEW)
        self.old_on_new = Caller(self.new.host, OLD)
        self.callers = [self.old, self.new, self.old_on_new]

    def ask_redis(self, command: str) -> None:
        self.finish(self.start(f"redis-cli -s redis.sock {command}"))

    def upgrade_old_host(self) -> Caller:
        self.old.host.install(NEW)
        self.old.host.replace_by_command()
        wait_until(self.old.host.runs_installed_daemon)
        self.old.host.await_locks()
        return Caller(self.old.host, NEW)

    def lose_data(self) -> None:
        self.redis.kill()
        self.redis.wait(LONG)
        (self.directory / "redis.sock").unlink()
        self.redis, _ = self.start_redis()
        for caller in self.old, self.new:
            caller.host.await_locks()

    def test_the_first_start_runs_the_job(self) -> None:
        starts = list(itertools.product(self.callers, [Caller.command, Caller.library]))
        for first in range(len(starts)):
            key = f"job{first}"
            in_turn = starts[first:] + starts[:first]
            outputs = [caller.host.run(form(caller, key)) for caller, form in in_turn]
            self.assertEqual(outputs, ["ran\n"] + [""] * (len(starts) - 1), key)
            for caller in self.callers:
                caller.await_state(key, "ok")
            runs = [caller.record(key)["last_run"] for caller in self.callers]
            self.assertEqual(len({run["fence"] for run in runs}), 1, key)

    def test_one_of_simultaneous_starts_runs_the_job(self) -> None:
        for key in "first", "second", "third":
            starts: list[subprocess.Popen[str]] = [
                caller.host.start(form(caller, key))
                for caller in self.callers
                for form in (Caller.command, Caller.library)
            ]
            self.assertEqual("".join(map(self.finish, starts)), "ran\n")

    def test_the_rerun_works_on_each_host(self) -> None:
        for number, (runner, rerunner) in enumerate(itertools.product(self.callers, repeat=2)):
            key = f"job{number}"
            runner.host.run(runner.command(key, "false"), 1)
            rerunner.await_state(key, "failed")
            rerunner.rlock(f"end-cooldown {key}")
            self.assertTrue(rerunner.start(key), key)
            self.assertFalse(any(caller.start(key) for caller in self.callers), key)
            runner.await_state(key, "ok")

    def test_a_write_of_the_old_host_keeps_the_run_of_the_period(self) -> None:
        self.assertTrue(self.new.start("job"))
        self.new.await_state("job", "ok")
        self.assertFalse(self.old.start("job"))
        other = Caller(Machine(self, "other", f"unix://{self.directory}/redis.sock", NEW), NEW)
        self.ask_redis("del job")
        self.assertFalse(other.start("job"))

    def test_a_pause_needs_the_upgrade_of_every_host(self) -> None:
        self.assertTrue(self.old.start("job"))
        self.new.await_state("job", "ok")
        self.new.host.run("! rlock jobs --pause job")
        self.assertEqual(self.new.record("job")["state"], "ok")

        upgraded = self.upgrade_old_host()
        self.new.rlock("jobs --pause job")
        self.new.rlock("end-cooldown job")
        for caller in upgraded, self.new:
            self.assertFalse(caller.start("job"))
        for caller in self.old, self.old_on_new:
            self.assertEqual(caller.host.run(caller.library("job")), "")
            # The old command retries a refusal of a free key for up to half a period.
            output = caller.rlock("run -E 0 --once-per 2s job -- echo ran")
            self.assertNotIn("ran", output.splitlines())
        upgraded.rlock("jobs --resume job")
        self.assertTrue(self.old.start("job"))
        self.assertFalse(self.new.start("job"))

    def test_an_upgrade_keeps_the_run_through_a_data_loss(self) -> None:
        self.assertTrue(self.old.start("job"))
        self.old.await_state("job", "ok")
        upgraded = self.upgrade_old_host()
        self.lose_data()
        self.assertFalse(any(caller.start("job") for caller in [*self.callers, upgraded]))
        upgraded.await_state("job", "ok")


if __name__ == "__main__":
    unittest.main()
