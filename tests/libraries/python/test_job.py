# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests how a run of rlock.job() ends, and what the daemon records. test_double_and_daemon.py
tests which calls run."""

import asyncio
import contextlib
import sys
import unittest
from typing import Any, Callable
from unittest import mock

from stage import DAY, LONG, Case, FakeDaemon, ask, job_record, restart, rlock, run_program
from stage import state, wait_until
from tap import TappedCase


class JobCase(Case):
    def setUp(self) -> None:
        super().setUp()
        self.key = self.id()
        self.client = self.open_client()

    def job(self, work: Callable[..., Any], **options: Any) -> Callable[..., Any]:
        return rlock.job(self.key, **{"once_per": DAY, "client": self.client, **options})(work)

    def assert_ends_as(self, expected: str) -> None:
        wait_until(lambda: job_record(self.key).get("state", "new") not in ("new", "running"))
        self.assertEqual(job_record(self.key)["state"], expected)


class Results(JobCase):
    def test_any_exception_is_a_failure_and_reaches_the_caller(self) -> None:
        for kind in (OSError, rlock.HeldError, StopIteration, KeyboardInterrupt, SystemExit):
            self.key = kind.__name__
            self.assertRaises(kind, self.job(mock.Mock(side_effect=kind)))
            self.assert_ends_as("failed")

    def test_coroutine_of_a_plain_function_is_no_success(self) -> None:
        self.assertRaisesRegex(TypeError, "begins later", self.job(lambda: asyncio.sleep(0)))
        self.assert_ends_as("failed")

    def test_work_that_has_not_ended_is_no_success(self) -> None:
        async def hand_over(make):
            return make()

        makers = [lambda: asyncio.sleep(0), asyncio.Future, lambda: (step for step in "ab")]
        for number, make in enumerate(makers):
            self.key = f"job {number}"
            self.assertRaises(TypeError, asyncio.run, self.job(hand_over)(make))
            self.assert_ends_as("failed")

    async def be_cancelled(self, *caught: type) -> None:
        asyncio.current_task().cancel()
        with contextlib.suppress(*caught):
            await asyncio.sleep(LONG)

    def test_cancellation(self) -> None:
        self.assertRaises(asyncio.CancelledError, asyncio.run, self.job(self.be_cancelled)())
        self.assert_ends_as("failed")

    def test_caught_cancellation(self) -> None:
        asyncio.run(self.job(self.be_cancelled)(asyncio.CancelledError))
        self.assert_ends_as("failed" if sys.version_info >= (3, 11) else "ok")

    def test_earlier_cancellation_and_own_timeout_do_not_count(self) -> None:
        async def work() -> None:
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(asyncio.sleep(LONG), 0.001)

        async def main() -> None:
            await self.be_cancelled(asyncio.CancelledError)
            await self.job(work)()

        asyncio.run(main())
        self.assert_ends_as("ok")

    def test_close_during_the_work(self) -> None:
        self.assertRaises(rlock.LostError, self.job(self.client.close))
        self.assert_ends_as("failed")

    def test_exit_right_after_the_work(self) -> None:
        run_program(f"import os, rlock; rlock.job({self.key!r}, once_per=60)(list)(); os._exit(0)")
        self.assert_ends_as("ok")


class Outages(JobCase):
    def test_restart_during_the_work(self) -> None:
        self.job(restart, on_success=True, ttl=3600)()
        self.assert_ends_as("ok")
        self.assertEqual(state(self.key), "resting")

    def test_result_outlasts_close_while_the_daemon_is_away(self) -> None:
        def work() -> str:
            ask("kill")
            stack.callback(ask, "start")
            stack.enter_context(mock.patch("rlock._request.PATIENCE", 0.02))
            return "done"

        with contextlib.ExitStack() as stack, self.assertLogs("rlock", "WARNING") as logs:
            self.assertEqual(self.job(work, ttl=3600)(), "done")
            self.client.close()
        self.assertIn(self.key, logs.output[0])
        self.assert_ends_as("ok")

    def test_redis_is_away_at_the_release(self) -> None:
        try:
            self.job(ask, on_success=True, ttl=3600)("pause Redis")
        finally:
            ask("continue Redis")
        self.assert_ends_as("ok")


class OlderDaemon(JobCase, TappedCase):
    def test_running_job_is_resent_as_a_plain_lock(self) -> None:
        def reconnect() -> None:
            session = self.client._open()
            session._change(session._disconnect)
            self.client.call("ping")

        self.job(reconnect)()
        self.assertEqual(self.tap.last("lock").keys() & {"had", "job"}, {"had"})
        self.assert_ends_as("ok")

    def test_refusals(self) -> None:
        for message, kind, expected in (
            ('lock has no parameter "job"', rlock.UnavailableError, "need rlockd 0.6.0 or later"),
            ("job is wrong", rlock.Error, "^job is wrong$"),
        ):
            error = {"code": -32602, "message": message, "data": {"reason": "invalid_params"}}
            replies = {"hello": ("result", FakeDaemon.HELLO), "lock": ("error", error)}
            with FakeDaemon(replies.get) as daemon:
                self.assertRaisesRegex(kind, expected, self.job(self.fail, client=daemon.client))


if __name__ == "__main__":
    unittest.main()
