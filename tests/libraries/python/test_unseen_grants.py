# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that a grant which its caller has never got leaves no cooldown."""

import asyncio
import contextlib
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterator
from unittest import mock

from stage import DAY, LONG, Case, Interrupted, rlock, run_program, state, wait_until

ON_REPLY = rlock._session.Session._on_reply
WAIT_FOR = rlock._waiting.wait_for


class UnseenGrants:
    """wrap() and SOURCE put a function under a lock with a cooldown of up to a day."""

    def setUp(self) -> None:
        super().setUp()
        self.key = self.id()
        self.client = self.open_client()
        self.client.call("ping")

    def tearDown(self) -> None:
        self.client.call("ping")  # the daemon has read the withdrawal
        wait_until(lambda: state(self.key) != "held")
        self.assertEqual(state(self.key), "free")
        self.assertEqual(self.wrap(lambda: "ran")(), "ran")
        self.assertEqual(state(self.key), "resting")

    @contextlib.contextmanager
    def holding_back_the_grant(self) -> Iterator[Callable[[], None]]:
        """The library misses the reply. Yields a function that waits until that has happened."""
        has_come = threading.Event()

        def miss(session: Any, request: Any, reply: Any) -> None:
            if request.method == "lock" and request.keys == [self.key]:
                has_come.set()
            else:
                ON_REPLY(session, request, reply)

        with mock.patch("rlock._session.Session._on_reply", miss):
            yield lambda: self.assertTrue(has_come.wait(LONG))

    def test_interrupt_after_the_grant_was_read(self) -> None:
        with mock.patch("rlock._request.Claim.result", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.wrap(self.fail))

    def test_withdrawal_is_repeated_after_a_reconnect(self) -> None:
        def disconnect() -> None:
            session = self.client._open()
            session._change(session._disconnect)
            raise Interrupted

        with mock.patch("rlock._request.Claim.result", side_effect=disconnect):
            self.assertRaises(Interrupted, self.wrap(self.fail))

    async def never(self) -> None:
        self.fail("the caller has got the lock")

    async def start_until_granted(self, work: Any) -> "asyncio.Future[Any]":
        """The loop is blocked during the grant, so the task cannot go on."""
        task = asyncio.ensure_future(work)
        await asyncio.sleep(0)
        wait_until(self.client._open()._held_claims)
        return task

    def test_cancellation(self) -> None:
        async def main() -> None:
            task = await self.start_until_granted(self.wrap(self.never)())
            task.cancel()
            await task

        self.assertRaises(asyncio.CancelledError, asyncio.run, main())

    def test_timeout_of_asyncio(self) -> None:
        async def main() -> None:
            call = asyncio.ensure_future(self.wrap(self.never)())
            await asyncio.sleep(0)
            await_grant()
            await asyncio.wait_for(call, 0.001)

        with self.holding_back_the_grant() as await_grant:
            self.assertRaises(asyncio.TimeoutError, asyncio.run, main())

    def end_wait_by(self, end: Callable[[], None]) -> None:
        with self.holding_back_the_grant() as await_grant, ThreadPoolExecutor(1) as thread:
            call = thread.submit(self.wrap(self.fail))
            await_grant()
            end()
            self.assertRaises(rlock.UnavailableError, call.result, LONG)

    def test_deadline_of_the_library(self) -> None:
        session, later = self.client._open(), rlock._request.now() + DAY
        self.end_wait_by(lambda: session._change(session._check_deadlines, later))

    def test_close(self) -> None:
        self.end_wait_by(self.client.close)

    def test_close_within_another_block(self) -> None:
        with rlock.lock("other", client=self.client):
            self.end_wait_by(self.client.close)

    def test_exit_while_a_thread_waits(self) -> None:
        done = run_program(
            "import rlock, threading; has_come = threading.Event()\n"
            f"key = {self.key!r}; call = {self.SOURCE}(print)\n"
            "on_reply = rlock._session.Session._on_reply\n"
            "rlock._session.Session._on_reply = lambda *args: (\n"
            "    has_come.set() if args[1].method == 'lock' else on_reply(*args))\n"
            "threading.Thread(target=call, daemon=True).start(); has_come.wait()"
        )
        self.assertEqual((done.stdout, done.stderr), (b"", b""))


class AtLeast(UnseenGrants, Case):
    SOURCE = f"rlock.lock(key, at_least={DAY})"

    def wrap(self, work: Callable[..., Any]) -> Callable[..., Any]:
        return rlock.lock(self.key, at_least=DAY, client=self.client)(work)

    def test_interrupted_call(self) -> None:
        with mock.patch("rlock._request.RawCall.result", side_effect=Interrupted):
            with self.assertRaises(Interrupted):
                self.client.call("lock", key=self.key, at_least_ms=DAY * 1000)

    def test_detached_lock_whose_reply_comes_after_the_interrupt(self) -> None:
        params = {"detached": True, "max_hold_ms": DAY * 1000, "at_least_ms": DAY * 1000}

        def interrupt(*_: Any) -> None:
            wait_until(lambda: state(self.key) == "held")
            raise Interrupted

        with self.client._open().mutex, mock.patch("rlock._waiting.wait_for") as wait_for:
            wait_for.side_effect = lambda *args: (
                interrupt() if args[1].method == "lock" else WAIT_FOR(*args)
            )
            self.assertRaises(Interrupted, self.client.call, "lock", key=self.key, **params)


class Job(UnseenGrants, Case):
    SOURCE = f"rlock.job(key, once_per={DAY})"

    def wrap(self, work: Callable[..., Any]) -> Callable[..., Any]:
        return rlock.job(self.key, once_per=DAY, client=self.client)(work)


if __name__ == "__main__":
    unittest.main()
