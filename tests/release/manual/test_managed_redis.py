# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs tests/system/slow_redis/outage.py with "Settings for managed services" of operations.md."""

import os
import subprocess
import sys
import unittest

from examples import TOP, example


def run_outage(outage, settings):
    return subprocess.run(
        [sys.executable, "-B", TOP / "tests/system/slow_redis/outage.py", outage, settings],
        env={**os.environ, "PYTHONPATH": str(TOP / "tests/stress/longlife")},
        stderr=subprocess.PIPE,
        text=True,
    )


class TestOutage(unittest.TestCase):
    def test_jobs_survive(self):
        for outage in ["refused", "silent", "failover", "empty"]:
            with self.subTest(outage):
                result = run_outage(outage, example("managed-services"))
                self.assertEqual(result.returncode, 0, result.stderr)

    def test_no_job_survives_with_the_default_ttl(self):
        self.assertIn("\n0 of 10 jobs have survived", run_outage("refused", "").stderr)


unittest.main()
