# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Three hosts with all defaults upgrade one by one, and lose no lock. $RLOCK_RELEASED is the built
source of the last release.

On each host, released programs hold locks and run jobs from before the first upgrade until after
the last, and commands take turns on one key. Once a host is upgraded, today's programs there wait
for the locks of the next host. The programs are the clients for proto/cases.txt.
"""

import os
import shutil
import signal
import sys
import time
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "release/manual"), str(TESTS / "stress/outages")]

from case_clients import Program, build_clients  # noqa: E402
from hosts import BUILD, LONG, TOP, Host, Stage, rlock, wait_until  # noqa: E402

RELEASED = Path(os.environ["RLOCK_RELEASED"])
HOUR_MS = 3600000
DAY_MS = 24 * HOUR_MS
RELEASED_JOB_TTL_MS = 600000  # the last release gives a daily job this ttl after its start
NOON = f"NOON{time.gmtime().tm_hour - 12}"  # a time zone in which no daily period ends soon

# A failed mkdir reveals two holders, and a failed rlock a lost lock.
TAKE_TURNS = """
until [ -e enough ]; do
    {rlock} run -q -w 10m --connect-wait 10m turns -- \
        sh -ec 'mkdir inside; echo "$RLOCK_FENCE {name}" >>turns; sleep 0.05; rmdir inside'
done
"""


class Version:
    """The programs of one source tree."""

    def __init__(self, stage, name, tree, build):
        self.rlockd, self.rlock = build / "rlockd", build / "rlock"
        self.clients = build_clients(tree, build, stage.directory / name)


class Machine(Host):
    """A host whose daemon is installed as a file, which an upgrade overwrites."""

    def __init__(self, stage, name, url, version):
        self.name = name
        self.installed = stage.directory / f"{name}.rlockd"
        self.install(version)
        journal = f"[session]\njournal = {stage.directory}/{name}.journal\n"
        super().__init__(stage, name, url, journal, self.installed)
        self.client = rlock.Client(self.socket, timeout=LONG)
        stage.addCleanup(self.client.close)

    def inspect(self, key):
        return self.client.call("inspect", key=key)

    def install(self, version):
        os.replace(shutil.copy(version.rlockd, f"{self.installed}.new"), self.installed)

    def runs_installed_daemon(self):
        return self.installed.samefile(f"/proc/{self.daemon.pid}/exe")

    def replace_by_command(self):
        self.run("rlock admin replace")

    def replace_by_signal(self):
        self.daemon.send_signal(signal.SIGUSR2)

    def restart(self):
        self.daemon.terminate()
        self.daemon.wait(LONG)
        self.start_daemon()


class Fleet(Stage):
    def environment(self, **variables):
        return super().environment(TZ=NOON, **variables)

    def setUp(self):
        super().setUp()
        self.old = Version(self, "old", RELEASED, RELEASED / "build")
        self.new = Version(self, "new", TOP, BUILD)
        _, url = self.start_redis()
        self.hosts = [Machine(self, f"web{number}", url, self.old) for number in (1, 2, 3)]
        # Each of these has an entry for each key.
        self.grants = {}  # the host and the fencing token
        self.holders, self.jobs, self.commands, self.waiters = {}, {}, {}, {}

    def start_work(self, host):
        for language, client in self.old.clients.items():
            key = f"{host.name}/{language}"
            self.holders[key] = Program(host, client)
            self.grants[key] = host, self.holders[key].call("lock", key=key)["fence"]

            key = f"{host.name}/job/{language}"
            self.jobs[key] = Program(host, client)
            outcome = self.jobs[key].call("job", key=key, once_per_ms=DAY_MS, work="waits")
            self.assertEqual(outcome, {"working": True})
            self.grants[key] = host, host.inspect(key)["fence"]

        for kind, options in [("command", ""), ("job/command", "--once-per 1d")]:
            key = f"{host.name}/{kind}"
            work = "sh -c 'echo $RLOCK_FENCE; cat'"
            self.commands[key] = host.start(f"exec {self.old.rlock} run {options} {key} -- {work}")
            self.grants[key] = host, int(self.commands[key].stdout.readline())

        for key in self.job_keys():
            if self.grants[key][0] is host:
                wait_until(lambda: host.inspect(key)["lease"]["ttl_ms"] == RELEASED_JOB_TTL_MS)

    def job_keys(self) -> list[str]:
        return [key for key in self.grants if "/job/" in key]

    def start_waiters(self, host, holders_host):
        for language, client in self.new.clients.items():
            key = f"{holders_host.name}/{language}"
            self.waiters[key] = Program(host, client)
            self.waiters[key].send("lock", key=key, wait_ms=600000)
            host.await_waiters(key, 1)

    def read_turns(self):
        return [line.split() for line in (self.directory / "turns").read_text().splitlines()]

    def await_turn_of_each_host(self):
        n_before = len(self.read_turns())
        wait_until(lambda: len({name for _, name in self.read_turns()[n_before:]}) == 3)

    def await_renewals(self, host):
        """The daemon has extended each lease that it has inherited, as another host sees."""
        witness = next(other for other in self.hosts if other is not host)

        def read_ttl_ms(key):
            return witness.inspect(key)["lease"]["remaining_ms"]

        def are_all_renewed():
            for key, before_ms in list(pending.items()):
                pending[key] = read_ttl_ms(key)
                if pending[key] > before_ms:
                    del pending[key]
            return not pending

        pending = {key: read_ttl_ms(key) for key in self.holders if self.grants[key][0] is host}
        wait_until(are_all_renewed)

    def expect_all_held(self):
        for key, (owner, fence) in self.grants.items():
            self.assertEqual(owner.inspect(key).get("fence"), fence, key)
        for host in self.hosts:
            tries = f"for key in {' '.join(self.grants)}; do rlock run -qnE0 $key echo $key; done"
            self.assertEqual(host.run(tries), "")
        for key, holder in self.holders.items():
            self.assertEqual(holder.call("valid"), {"valid": True}, key)
        for key, waiter in self.waiters.items():
            self.assertFalse(waiter.has_outcome(), key)

    def end_work(self):
        for key, holder in self.holders.items():
            self.assertEqual(holder.call("unlock"), {}, key)
            self.assertGreater(self.waiters[key].receive()["fence"], self.grants[key][1], key)
        for key, job in self.jobs.items():
            self.assertEqual(job.call("finish"), {"ran": True}, key)
        for command in self.commands.values():
            self.assertEqual(self.finish(command), "")

    def expect_jobs_have_run(self):
        def read_states():
            return {job["key"]: job["state"] for job in self.hosts[0].client.call("jobs")["jobs"]}

        keys = self.job_keys()
        wait_until(lambda: read_states() == dict.fromkeys(keys, "ok"))
        for host in self.hosts:
            for key in keys:
                self.assertEqual(host.run(f"rlock run -qE0 --once-per 1d {key} -- echo again"), "")
                # The day has more than ten hours left, so no lease can pass for the cooldown.
                self.assertGreater(host.inspect(key)["lease"]["remaining_ms"], 10 * HOUR_MS, key)

    def test_rolling_upgrade(self):
        (self.directory / "turns").touch()
        for host in self.hosts:
            self.start_work(host)
        loops = [
            host.start(TAKE_TURNS.format(rlock=self.old.rlock, name=host.name))
            for host in self.hosts
        ]
        self.await_turn_of_each_host()

        ways = [Machine.replace_by_command, Machine.restart, Machine.replace_by_signal]
        for host, next_host, upgrade in zip(self.hosts, self.hosts[1:] + self.hosts, ways):
            host.install(self.new)
            upgrade(host)
            wait_until(host.runs_installed_daemon)
            host.await_locks()
            self.start_waiters(host, next_host)
            self.await_renewals(host)
            self.await_turn_of_each_host()
            self.expect_all_held()

        (self.directory / "enough").touch()
        for loop in loops:
            self.finish(loop)
        fences = [int(fence) for fence, _ in self.read_turns()]
        self.assertEqual(fences, sorted(set(fences)))
        self.end_work()
        self.expect_jobs_have_run()


if __name__ == "__main__":
    unittest.main()
