# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The recipe for deploys in real time: it is cancelled after it has started a server through the
real pm2, which must be in $PATH, and it meets a failover under Sentinel with all defaults."""

import signal
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "outages"))

from outages import TTL, Outage  # noqa: E402

from examples import example  # noqa: E402
from hosts import wait_until  # noqa: E402

# The step of the first deploy cleans up after a signal, until the test closes its input. The second
# deploy prints the steps that are still running.
DEPLOY = """if [ "$1" = 2 ]; then flock -n step.lock echo alone || echo overlap; exit; fi
pm2 start server.js >/dev/null
step
echo deployed"""
STEP = """exec 9>step.lock 2>&-; flock 9; trap 'echo cleans up; exec cat' TERM
echo works; while :; do sleep 0.05; done"""


class TestDeploys(Outage):
    def environment(self, **variables):
        return super().environment(PM2_HOME=str(self.directory / "pm2"), **variables)

    def start_deploy(self, host, version):
        return host.start(f"VERSION={version}; exec {example('deploy')}")

    def server_pid(self):
        return int(self.hosts[0].run("pm2 pid server"))

    def cancel_deploy(self):
        """Returns the cancelled deploy, whose step cleans up, and the next one, which waits."""
        self.start_single()
        self.provide("deploy", DEPLOY)
        self.provide("step", STEP)
        (self.directory / "server.js").write_text("setInterval(() => {}, 1000)\n")
        self.addCleanup(self.hosts[0].run, "pm2 kill")
        first = self.start_deploy(self.hosts[0], 1)
        self.expect_line(first, "works")
        self.pid = self.server_pid()
        second = self.start_deploy(self.hosts[1], 2)
        self.hosts[1].await_waiters("deploy/web", 1)
        first.terminate()
        self.expect_line(first, "cleans up")
        self.assertIn('"deploy/web" stays locked while pid', first.stdout.readline())
        self.assertIsNone(second.poll())
        return first, second

    def expect_next_deploy_and_server(self, second):
        self.expect_line(second, "alone")
        self.finish(second)
        self.assertEqual(self.server_pid(), self.pid)  # pm2 has not restarted it either
        self.assertTrue(Path(f"/proc/{self.pid}").exists())

    def test_next_deploy_waits_for_the_cleanup(self):
        first, second = self.cancel_deploy()
        self.finish(first, 128 + signal.SIGTERM)
        self.expect_next_deploy_and_server(second)

    def test_second_sigterm_terminates_only_the_step(self):
        first, second = self.cancel_deploy()
        first.terminate()
        self.assertEqual(first.wait(), 128 + signal.SIGTERM)
        self.expect_next_deploy_and_server(second)

    def test_sigkill_terminates_only_the_step(self):
        first, second = self.cancel_deploy()
        first.kill()
        self.expect_next_deploy_and_server(second)

    def test_deploy_survives_a_failover(self):
        """A command with a short ttl shows that the failover is long enough to matter."""
        self.start_sentinels()
        self.provide_job("deploy")
        deploy = self.start_deploy(self.hosts[0], 1)
        short = self.hosts[0].start("exec rlock run -o --ttl 30s short deploy short")
        self.expect_line(deploy, "deploy 1")
        self.expect_line(short, "deploy short")
        waiter = self.start_deploy(self.hosts[1], 2)
        self.hosts[1].await_waiters("deploy/web", 1)

        began = time.monotonic()
        self.kill_master()
        self.await_successor()
        print(f"the failover took {time.monotonic() - began:.1f} s")
        self.assertEqual(short.wait(), 75)
        # The failover has taken more than 30 seconds, so this expiry proves a renewal after it.
        wait_until(lambda: int(self.successor.call("pttl deploy/web")) > (TTL - 30) * 1000)
        self.assertEqual(self.hosts[1].inspect("deploy/web")["waiting_count"], 1)
        self.assertNotIn("sent SIG", self.finish(deploy))
        self.expect_line(waiter, "deploy 2")
        self.finish(waiter)


if __name__ == "__main__":
    unittest.main()
