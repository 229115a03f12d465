# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests jobs with a real daemon, while a test has set another date for its own code."""

import time
import unittest
from unittest import mock

import freezegun
from stage import DAY, Case, rlock, run_program

FROZEN_AT_IMPORT = f"""
import freezegun
with freezegun.freeze_time("2012-01-14"):
    import rlock
    print(rlock.job("imported", once_per={DAY})(lambda: "ran")())
"""


class FrozenClock(Case):
    def expect_one_run(self, key):
        job = rlock.job(key, once_per=DAY)(lambda: "ran")
        self.assertEqual([job(), job()], ["ran", None])

    def test_freezegun(self):
        for date in ("2012-01-14", "2112-01-14"):
            with freezegun.freeze_time(date, tz_offset=-4):
                self.expect_one_run(date)

    def test_freezegun_before_the_import(self):
        done = run_program(FROZEN_AT_IMPORT, "-B")
        self.assertEqual(done.stdout, b"ran\n", done.stderr)

    def test_time_machine(self):
        """Debian 12 lacks that package. It also replaces CLOCK_REALTIME, but no other clock."""
        read = time.clock_gettime_ns

        def travel(clock):
            return 0 if clock == time.CLOCK_REALTIME else read(clock)

        with mock.patch.multiple(time, time_ns=lambda: 0, clock_gettime_ns=travel):
            self.expect_one_run("travelled")


if __name__ == "__main__":
    unittest.main()
