# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests programs that are interrupted by signals, paused, or cancelled at any moment."""

import asyncio
import contextlib
import gc
import itertools
import logging
import random
import signal
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import LONG, Alone, Case, Interrupted
from stage import hold, interrupt_after, restart, rlock, state, wait_until

PACKAGE = rlock.__path__[0]


@contextlib.contextmanager
def at_step(n, handler):
    """Calls the handler before the n-th line of the package that this thread executes, as Python
    would call the handler of a signal. Yields a list that is empty if there were fewer lines."""
    steps, reached = itertools.count(), []

    def trace(frame, event, _):
        if not frame.f_code.co_filename.startswith(PACKAGE) or frame.f_code.co_name == "__del__":
            return None
        if event in ("call", "line") and next(steps) == n:
            reached.append(True)
            handler()
        return trace

    sys.settrace(trace)
    try:
        yield reached
    finally:
        sys.settrace(None)


def interrupt(*_):
    raise Interrupted


class Signals(Case):
    def setUp(self):
        super().setUp()
        self.bystander = rlock.lock("bystander", shared=True).acquire()
        self.addCleanup(self.bystander.release)

    def test_exception_at_each_step(self):
        """The lock is free once its object is gone, and the other locks are not affected."""
        for n in itertools.count():
            with contextlib.suppress(Interrupted), at_step(n, interrupt) as reached:
                with rlock.lock("k"):
                    pass
            if not reached:
                break
            gc.collect(0)
            rlock.lock("k", wait=LONG).acquire().release()
        self.assertGreater(n, 100)
        self.bystander.refresh()

    def test_handler_uses_the_library_at_each_step(self):
        def handler():
            rlock.lock("of-the-handler").acquire().release()

        self.addCleanup(setattr, rlock._keeper, "IDLE", rlock._keeper.IDLE)
        rlock._keeper.IDLE = 0.001  # how long a handler waits if it has interrupted the reader
        for n in itertools.count():
            with at_step(n, handler) as reached, rlock.lock("k") as lock:
                self.assertTrue(lock.valid())
            if not reached:
                break
        self.bystander.refresh()

    def test_handler_closes_the_client_at_each_step(self):
        """The block either does not begin, or has its lock to the end."""
        client = self.open_client()
        for n in itertools.count():
            client.call("ping")
            with contextlib.suppress(rlock.UnavailableError), at_step(n, client.close) as reached:
                with rlock.lock("k", client=client) as lock:
                    self.assertTrue(lock.valid())
            if not reached:
                break
            rlock.lock("k", wait=LONG).acquire().release()

    def test_signal_at_the_end_of_a_block(self):
        def at_the_end(frame, event, _):
            if event == "call" and frame.f_code.co_name == "__exit__":
                signal.raise_signal(signal.SIGALRM)

        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, interrupt))
        with contextlib.suppress(Interrupted), rlock.lock("k"):
            sys.setprofile(at_the_end)
        sys.setprofile(None)
        gc.collect()
        wait_until(lambda: state() == "free")


class Readers(Case):
    def test_callers_read_their_own_replies(self):
        async def use_async():
            async with rlock.lock("k", client=client):
                pass

        client, blocked, may_go_on = self.open_client(), threading.Event(), threading.Event()
        self.addCleanup(may_go_on.set)
        client.call("ping")
        with mock.patch("rlock._keeper.Keeper._wait", lambda *_: (blocked.set(), may_go_on.wait())):
            client._open().keeper_bell.ring()
            self.assertTrue(blocked.wait(LONG))
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(rlock.lock("k", client=client)(abs), range(100)))
        asyncio.run(use_async())


class Storm(Case):
    def test_cancelled_through_restarts(self):
        """Tasks are cancelled, waits of threads time out, and signals interrupt the main thread."""
        places = {key: Alone() for key in "abc"}
        is_over = threading.Event()

        @contextlib.contextmanager
        def visit(lock):
            with contextlib.ExitStack() as stack:
                for key in lock.keys:
                    stack.enter_context(places[key])
                yield

        def make_lock(dice, wait):
            return rlock.lock(*dice.sample("abc", dice.randint(1, 2)), wait=wait)

        def in_thread(dice):
            while not is_over.is_set():
                wait = dice.choice([0.002, LONG])
                # A short wait can end before a new daemon has connected to Redis.
                errors = (rlock.WaitTimeoutError, rlock.UnavailableError) if wait < LONG else ()
                with contextlib.suppress(*errors):
                    with make_lock(dice, wait) as lock, visit(lock):
                        self.assertTrue(lock.valid())

        async def in_task(dice):
            async with make_lock(dice, LONG) as lock:
                with visit(lock):
                    await asyncio.sleep(dice.random() / 1000)

        async def cancel_tasks(dice):
            while not is_over.is_set():
                tasks = [asyncio.ensure_future(in_task(dice)) for _ in range(10)]
                for task in dice.sample(tasks, 7):
                    await asyncio.sleep(dice.random() / 1000)
                    task.cancel()
                for end in await asyncio.gather(*tasks, return_exceptions=True):
                    self.assertIsInstance(end, (type(None), asyncio.CancelledError))

        def restart_daemon(dice):
            try:
                for _ in range(100):
                    n_visits = places["a"].n_visits
                    wait_until(lambda: places["a"].n_visits > n_visits)
                    restart("end" if dice.random() < 0.1 else "kill")
            finally:
                is_over.set()

        def interrupt_waits(dice):
            while not is_over.is_set():
                with contextlib.suppress(Interrupted):
                    interrupt_after(dice.uniform(1e-6, 0.003), lambda: hold(make_lock(dice, LONG)))

        with mock.patch.object(logging.Logger, "handle") as log, ThreadPoolExecutor(5) as threads:
            jobs = [threads.submit(in_thread, random.Random(seed)) for seed in range(3)]
            jobs.append(threads.submit(asyncio.run, cancel_tasks(random.Random(3))))
            jobs.append(threads.submit(restart_daemon, random.Random(4)))
            interrupt_waits(random.Random(5))
            for job in jobs:
                job.result()
        log.assert_not_called()
        wait_until(lambda: rlock.call("stats")["keys"] == 0)


if __name__ == "__main__":
    unittest.main()
