# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests jobs with a real daemon, while a test has set another date for its own code."""

import time
import unittest
from unittest import mock

import freezegun
from stage import DAY, rlock, run_program
from tap import TappedCase

FROZEN_AT_IMPORT = f"""
import freezegun
with freezegun.freeze_time("2012-01-14"):
    import rlock
    print(rlock.job("imported", once_per={DAY})(lambda: "ran")())
    print(rlock._job._read_tick()["at_ms"])
"""


class FrozenClock(TappedCase):
    def setUp(self):
        super().setUp()
        self.began_at = time.time()

    def expect_real_time(self, at_ms):
        """The daemon corrects only a tick that is far off. Any other would name a past period."""
        self.assertAlmostEqual(at_ms / 1000, self.began_at, delta=DAY)

    def expect_one_run(self, key):
        job = rlock.job(key, once_per=DAY)(lambda: "ran")
        self.assertEqual([job(), job()], ["ran", None])
        self.expect_real_time(self.tap.last("lock")["job"]["tick"]["at_ms"])

    def test_freezegun(self):
        for date in ("2012-01-14", "2112-01-14"):
            with freezegun.freeze_time(date, tz_offset=-4):
                self.expect_one_run(date)

    def test_freezegun_before_the_import(self):
        done = run_program(FROZEN_AT_IMPORT, "-B")
        self.assertRegex(done.stdout, rb"^ran\n", done.stderr)
        self.expect_real_time(int(done.stdout.split()[1]))

    def test_time_machine(self):
        """Debian 12 lacks that package. It also replaces CLOCK_REALTIME, but no other clock."""
        read = time.clock_gettime_ns

        def travel(clock):
            return 0 if clock == time.CLOCK_REALTIME else read(clock)

        with mock.patch.multiple(time, time_ns=lambda: 0, clock_gettime_ns=travel):
            self.expect_one_run("travelled")


if __name__ == "__main__":
    unittest.main()
