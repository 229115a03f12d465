# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The recipes for deploys in real time: they are cancelled after they have started a server through
the real pm2, which must be in $PATH, and one meets a failover under Sentinel with all defaults."""

import signal
import subprocess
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
STEP = """exec 9>step.lock 2>&-; flock 9; trap 'echo cleans up; exec cat' TERM INT
echo works; while :; do sleep 0.05; done"""
LONG_CLEANUP = 7  # seconds, which is beyond the default of -k


class Cancellation:
    """Cancels the deploy of RECIPE with SIGNAL."""

    def environment(self, **variables):
        return super().environment(PM2_HOME=str(self.directory / "pm2"), **variables)

    def start_deploy(self, host, version):
        return host.start(f"VERSION={version}; exec {self.RECIPE}")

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
        first.send_signal(self.SIGNAL)
        self.expect_line(first, "cleans up")
        with self.assertRaises(subprocess.TimeoutExpired):
            first.wait(LONG_CLEANUP)
        self.assertIsNone(second.poll())
        return first, second

    def expect_next_deploy(self, second):
        self.expect_line(second, "alone")
        self.finish(second)

    def expect_server(self):
        self.assertEqual(self.server_pid(), self.pid)  # pm2 has not restarted it either
        self.assertTrue(Path(f"/proc/{self.pid}").exists())

    def test_next_deploy_waits_for_the_cleanup(self):
        first, second = self.cancel_deploy()
        self.finish(first, 128 + self.SIGNAL)
        self.expect_server()
        if not self.SPARES_SERVER:
            self.assertIsNone(second.poll())
            self.hosts[0].run("pm2 kill")
        self.expect_next_deploy(second)

    def expect_termination(self, second):
        self.expect_next_deploy(second)
        if self.SPARES_SERVER:
            self.expect_server()
        else:
            self.assertFalse(Path(f"/proc/{self.pid}").exists())

    def test_second_signal_terminates_what_keeps_the_lock(self):
        first, second = self.cancel_deploy()
        first.send_signal(self.SIGNAL)
        self.assertEqual(first.wait(), 128 + self.SIGNAL)
        self.expect_termination(second)

    def test_sigkill_terminates_what_keeps_the_lock(self):
        first, second = self.cancel_deploy()
        first.kill()
        self.expect_termination(second)


class TestPlainDeploy(Cancellation, Outage):
    RECIPE, SIGNAL, SPARES_SERVER = example("deploy"), signal.SIGTERM, False


class TestInterruptedPlainDeploy(TestPlainDeploy):
    SIGNAL = signal.SIGINT


class TestDeployOfAServer(Cancellation, Outage):
    RECIPE, SIGNAL, SPARES_SERVER = example("deploy-server"), signal.SIGTERM, True


class TestInterruptedDeployOfAServer(TestDeployOfAServer):
    SIGNAL = signal.SIGINT


class TestFailover(Outage):
    def start_deploy(self, host, version):
        return host.start(f"VERSION={version}; exec {example('deploy')}")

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
