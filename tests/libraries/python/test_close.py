# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that Client.close() leaves a lock to the work that still runs under it."""

import asyncio
import contextlib
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, List
from unittest import mock

from stage import DAY, LONG, Case, force_unlock_after_restart, restart, rlock, state, wait_until

import rlock.compat.asyncio


class Close(Case):
    def setUp(self) -> None:
        super().setUp()
        rlock.call("ping")
        self.threads = set(threading.enumerate())
        self.n_connections = rlock.call("stats")["connections"]
        self.client = self.open_client()

    def tearDown(self) -> None:
        """The session ends by itself."""
        wait_until(lambda: self.threads.issuperset(threading.enumerate()))
        wait_until(lambda: rlock.call("stats")["connections"] <= self.n_connections)

    def lock(self, key: str = "k", **options: Any) -> rlock.Lock:
        return rlock.lock(key, client=self.client, **options)

    def close_during(self, use: Callable[[Callable[[], None]], Any]) -> None:
        """Calls `use` in another thread. It has to call its argument under the lock."""
        has_begun, may_end = threading.Event(), threading.Event()
        with ThreadPoolExecutor(1) as thread:
            try:
                used = thread.submit(use, lambda: (has_begun.set(), may_end.wait(LONG)))
                self.assertTrue(has_begun.wait(LONG))
                self.client.close()
                self.assertTrue(rlock.is_held("k"))
            finally:
                may_end.set()
            used.result(LONG)
        rlock.lock("k", wait=LONG).acquire().release()

    def test_decorated_function_of_another_thread(self) -> None:
        self.close_during(lambda work: self.lock()(work)())

    def test_acquire_of_another_thread(self) -> None:
        def use(work: Callable[[], None]) -> None:
            lock = self.lock().acquire()
            work()
            lock.release()

        self.close_during(use)

    def test_thread_that_ends_later_without_a_release(self) -> None:
        self.close_during(lambda work: (self.lock().acquire(), work()))

    def test_task_is_not_cancelled_while_its_thread_works(self) -> None:
        async def use(work: Callable[[], None]) -> None:
            async with self.lock():
                await asyncio.get_running_loop().run_in_executor(None, work)

        self.close_during(lambda work: asyncio.run(use(work)))

    def test_acquire_of_tasks(self) -> None:
        async def main() -> List[bool]:
            async def use() -> None:
                lock = await asyncio.wait_for(self.lock("other").acquire_async(), LONG)
                await barrier.put(None)
                await barrier.join()
                await lock.release_async()

            async def forget() -> None:
                await self.lock("ended").acquire_async()

            barrier: "asyncio.Queue[None]" = asyncio.Queue()
            other, ended = asyncio.ensure_future(use()), asyncio.ensure_future(forget())
            await asyncio.gather(barrier.get(), ended)
            await self.lock("own").acquire_async()
            self.client.close()
            held = [state(key) == "held" for key in ("other", "ended", "own")]
            barrier.task_done()
            await other
            return held

        self.assertEqual(asyncio.run(main()), [True, False, False])

    def test_signal_handler_within_the_block(self) -> None:
        previous = signal.signal(signal.SIGUSR1, lambda *_: self.client.close())
        self.addCleanup(signal.signal, signal.SIGUSR1, previous)
        with self.lock() as lock, contextlib.ExitStack() as stack:
            stack.enter_context(self.lock("stacked"))
            signal.raise_signal(signal.SIGUSR1)
            self.assertTrue(lock.valid())
            self.assertEqual((state(), state("stacked")), ("held", "held"))

    def test_work_that_stops_early_does_not_look_complete(self) -> None:
        with self.assertRaisesRegex(rlock.LostError, "closed"), self.lock() as lock:
            self.client.close()
            self.assertTrue(lock.lost.is_set() and lock.valid())
            self.assertEqual(state(), "held")
        rlock.lock("k", wait=LONG).acquire().release()

    def test_all_else_ends(self) -> None:
        with self.lock(), rlock.lock("busy"), ThreadPoolExecutor(2) as threads:
            own = self.lock("own").acquire()
            ended = threading.Thread(target=self.lock("ended").acquire)
            ended.start()
            ended.join()
            self.client.call("lock", key="called")
            watch = rlock.watch("busy", self.client)
            next(watch)
            waits = [threads.submit(self.lock("busy").acquire), threads.submit(next, watch)]
            wait_until(lambda: len(self.client._open().waiting) == 2)
            self.client.close()
            for each in waits:
                self.assertRaisesRegex(rlock.UnavailableError, "closed", each.result, LONG)
            rlock.lock("own", "ended", "called", wait=0).acquire().release()
            self.assertRaisesRegex(rlock.LostError, "closed", own.release)

    def test_client_is_used_again_meanwhile(self) -> None:
        with self.lock():
            self.client.close()
            with self.lock("later"):
                pass
            self.client.close()
            self.assertEqual(state(), "held")

    def test_lock_survives_a_restart_and_gets_its_cooldown(self) -> None:
        with self.lock(ttl=DAY) as lock:
            self.client.close()
            restart()
            lock.refresh()
            lock.rest(DAY)
        self.assertEqual(state(), "resting")
        force_unlock_after_restart("k")

    def test_real_loss_still_cancels_the_task(self) -> None:
        async def use() -> None:
            async with self.lock():
                self.client.close()
                rlock.call("force_unlock", key="k", now=True)
                await asyncio.sleep(LONG)

        self.assertRaisesRegex(rlock.LostError, "forced", asyncio.run, use())

    def test_blocks_of_the_drop_ins(self) -> None:
        async def use() -> None:
            async with rlock.compat.asyncio.Lock(None, "async"):
                with rlock.compat.Lock(None, "k"):
                    self.client.close()
                    self.assertEqual((state(), state("async")), ("held", "held"))

        with mock.patch("rlock._lock.default_client", lambda: self.client):
            asyncio.run(use())


if __name__ == "__main__":
    unittest.main()
