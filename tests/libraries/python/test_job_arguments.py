# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that each argument of rlock.job() is checked, and reaches the daemon."""

import math
import os
import time
import unittest
from datetime import timedelta
from typing import AsyncIterator, Iterator
from unittest import mock

from stage import DAY, rlock
from tap import TappedCase

INVALID = {
    "key": [None, 7, "", "rlockd:k", "k" * 513, str],
    "once_per": [None, 0, -60, 0.5, 1.5, 7, 2 * DAY, True, "1d", math.inf, math.nan, timedelta()],
    "overdue": [0, 0.999, 400 * DAY + 1, True, "26h", math.inf, -math.inf],
    "on_success": [None, "no"],
    "ttl": [0, DAY + 1, math.inf],
    "max_hold": [0, "1h"],
    "note": [7, "n" * 257, "\ud800"],
    "client": ["a path"],
}


class Arguments(TappedCase):
    # Effect of job(key, once_per)
    def test_defaults(self) -> None:
        rlock.job("plain", once_per=DAY)(list)()
        sent = self.tap.sent("lock")[0]
        self.assert_nearly(sent.pop("wait_ms"), 180)
        rules = {"once_per_ms": DAY * 1000, "on_success": False, "tick": mock.ANY}
        self.assertEqual(sent, {"key": "plain", "job": rules})

    # Effect of job(overdue, on_success, ttl, max_hold, note, client)
    def test_options(self) -> None:
        tap = self.open_tap()
        rlock.job(
            "full",
            once_per=timedelta(weeks=1),
            overdue=timedelta(days=400),
            on_success=True,
            ttl=100,
            max_hold=200,
            note="n",
            client=rlock.Client(tap.path),
        )(list)()
        sent = tap.sent("lock")[0]
        del sent["job"]["tick"]
        rules = {"once_per_ms": 7000 * DAY, "overdue_ms": 400_000 * DAY, "on_success": True}
        names = ("job", "ttl_ms", "max_hold_ms", "note")
        self.assertEqual([sent[name] for name in names], [rules, 100_000, 200_000, "n"])

    def test_tick_has_the_time_and_the_zone_of_the_call(self) -> None:
        self.addCleanup(time.tzset)
        for zone, offset_s in (("WEST3:30", -12600), ("EAST-14", 50400)):
            tap = self.open_tap()
            job = rlock.job("tick", once_per=DAY, client=rlock.Client(tap.path))(list)
            with mock.patch.dict(os.environ, TZ=zone):
                time.tzset()
                before_ms = time.time_ns() // 1_000_000
                job()
            tick = tap.sent("lock")[0]["job"]["tick"]
            self.assertTrue(before_ms <= tick["at_ms"] <= time.time_ns() // 1_000_000)
            self.assertEqual(tick["utc_offset_ms"], offset_s * 1000)

    def test_advice_for_a_monthly_job(self) -> None:
        for period in (30 * DAY, timedelta(days=31), 2 * DAY):
            with self.assertRaisesRegex(rlock.ArgumentError, "for a monthly job, use 86400"):
                rlock.job("k", once_per=period)

    def test_limits_are_valid(self) -> None:
        rlock.job("k", once_per=1, overdue=1, ttl=0.1, max_hold=rlock.FOREVER)(list)
        self.assertEqual(self.tap.sent("hello"), [])

    def test_invalid_arguments_are_refused_at_once(self) -> None:
        for name, values in INVALID.items():
            for value in values:
                with self.subTest(name=name, value=value):
                    with self.assertRaisesRegex(rlock.ArgumentError, rf"\b{name}\b"):
                        rlock.job(**{"key": "k", "once_per": DAY, name: value})

    def test_work_that_begins_later_is_refused(self) -> None:
        def steps() -> Iterator[None]:
            yield

        async def async_steps() -> AsyncIterator[None]:
            yield

        for work in (steps, async_steps, None):
            self.assertRaises(rlock.ArgumentError, rlock.job("k", once_per=DAY), work)


if __name__ == "__main__":
    unittest.main()
