# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests lock objects that are shared or nested, clients that are dropped, and the package."""

import asyncio
import contextlib
import copy
import gc
import os
import pickle
import pydoc
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from stage import LONG, Alone, Case, rlock, state, wait_until


class SharedObject(Case):
    def test_each_thread_has_its_turn(self):
        lock, place, start = rlock.lock("k"), Alone(), threading.Barrier(4)

        def work(_):
            start.wait(LONG)
            with lock, place:
                return lock.fence

        with ThreadPoolExecutor(4) as threads:
            self.assertEqual(len(set(threads.map(work, range(40)))), 40)
        self.assertEqual(state(), "free")

    def test_each_reader_has_its_own_grant(self):
        lock, inside = rlock.lock("k", shared=True), threading.Barrier(4)

        def work(_):
            with lock:
                inside.wait(LONG)
                return lock.fence

        with ThreadPoolExecutor(4) as threads:
            self.assertEqual(len(set(threads.map(work, range(4)))), 4)

    def test_released_by_another_thread(self):
        lock = rlock.lock("k").acquire()
        with ThreadPoolExecutor(1) as thread:
            self.assertTrue(thread.submit(lock.valid).result())
            thread.submit(lock.release).result()
        self.assertFalse(lock.valid())
        lock.acquire().release()

    def test_thread_that_has_tried_sees_only_its_own(self):
        def be_refused():
            self.assertRaises(rlock.HeldError, lock.acquire)

        def assert_outside():
            self.assertFalse(lock.valid())
            self.assertRaises(rlock.NotHeldError, lock.release)

        lock = rlock.lock("k", wait=0)
        with ThreadPoolExecutor(1) as refused, ThreadPoolExecutor(1) as earlier:
            earlier.submit(lambda: lock.acquire().release()).result()
            with lock:
                refused.submit(be_refused).result()
                for thread in (refused, earlier):
                    thread.submit(assert_outside).result()

    def test_task_that_has_tried_sees_only_its_own(self):
        async def contend(acquire):
            with self.assertRaises((rlock.WaitTimeoutError, asyncio.TimeoutError)):
                await acquire()
            self.assertFalse(lock.valid())

        async def main():
            async with lock:
                await asyncio.ensure_future(
                    contend(lambda: asyncio.wait_for(lock.acquire_async(), 0.01))
                )
            await asyncio.wait_for(lock.acquire_async(), LONG)  # in a task of its own
            lock.release()

        lock = rlock.lock("k")
        asyncio.run(main())

    def test_threads_of_a_pool_take_turns_to_release(self):
        lock = rlock.lock("k", wait=0)
        with ThreadPoolExecutor(1) as one, ThreadPoolExecutor(1) as other:
            for acquirer, releaser in ((one, one), (other, one), (one, other)):
                acquirer.submit(lock.acquire).result()
                self.assertFalse(releaser is not acquirer and releaser.submit(lock.valid).result())
                releaser.submit(lock.refresh).result()
                releaser.submit(lock.release).result()

    def test_refused_task_releases_nothing_through_another_task(self):
        async def contend():
            with self.assertRaises(rlock.HeldError):
                await lock.acquire_async()
            with self.assertRaises(rlock.NotHeldError):
                await asyncio.shield(lock.release_async())

        async def main():
            await lock.acquire_async()
            await asyncio.ensure_future(contend())
            await asyncio.shield(lock.release_async())

        lock = rlock.lock("k", wait=0)
        asyncio.run(main())

    def test_block_ends_in_a_thread_that_has_tried(self):
        def dependency():
            with lock:
                yield

        lock, steps = rlock.lock("k"), dependency()
        lock.acquire().release()
        with ThreadPoolExecutor(1) as thread:
            thread.submit(next, steps).result()
            next(steps, None)

    def test_ended_tasks_are_forgotten(self):
        async def work():
            async with lock:
                pass

        async def main():
            for _ in range(300):
                await asyncio.ensure_future(work())

        lock = rlock.lock("k")
        asyncio.run(main())
        self.assertLess(len(lock._claims), 100)

    def test_block_does_not_release_the_lock_of_another_thread(self):
        lock = rlock.lock("k")
        with ThreadPoolExecutor(1) as thread:
            with self.assertRaises(rlock.NotHeldError), lock:
                lock.release()
                thread.submit(lock.acquire).result()
            thread.submit(lock.release).result()

    def test_released_and_acquired_within_a_block(self):
        with rlock.lock("k") as lock:
            lock.release()
            lock.acquire()
        self.assertEqual(state(), "free")

    def test_copies(self):
        lock = rlock.lock("k", shared=True)
        for other in (copy.copy(lock), copy.deepcopy(lock), pickle.loads(pickle.dumps(lock))):
            with lock, other:
                self.assertNotEqual(lock.fence, other.fence)

    def test_events_can_be_cleared(self):
        with rlock.lock("k", wanted=True) as lock:
            self.assertRaises(rlock.WaitTimeoutError, rlock.lock("k", wait=0.01).acquire)
            self.assertTrue(lock.wanted.wait(LONG))
            lock.wanted.clear()
            self.assertFalse(lock.wanted.wait(0))


class Nesting(Case):
    def test_deadlock(self):
        for outer, inner in (({}, {}), ({"shared": True}, {}), ({}, {"shared": True})):
            with rlock.lock("a", "k", **outer):
                with self.assertRaises(rlock.DeadlockError) as caught:
                    with rlock.lock("k", "z", wait=rlock.FOREVER, **inner):
                        self.fail("it is held")
                self.assertIsInstance(caught.exception, rlock.WaitTimeoutError)
                self.assertEqual(caught.exception.reason, "timeout")

    def test_deadlock_in_decorated_functions(self):
        @rlock.lock("k", wait=rlock.FOREVER)
        def recurse():
            recurse()

        @rlock.lock("k", wait=rlock.FOREVER)
        async def recurse_async():
            await asyncio.sleep(0)
            await recurse_async()

        self.assertRaises(rlock.DeadlockError, recurse)
        self.assertRaises(rlock.DeadlockError, asyncio.run, recurse_async())

    def test_try_is_refused_by_the_daemon(self):
        with rlock.lock("k"), self.assertRaises(rlock.HeldError), rlock.lock("k", wait=0):
            self.fail("it is held")

    def test_outer_lock_ends_first(self):
        with self.assertRaises(rlock.LostError), rlock.lock("k", ttl=0.3, auto_refresh=False):
            with rlock.lock("k", wait=LONG):
                pass
        with self.assertRaises(rlock.NotHeldError), rlock.lock("k") as outer:
            outer.release()
            with rlock.lock("k"):
                pass

    def test_block_that_another_thread_leaves(self):
        """Web frameworks run the two halves of a dependency in any threads of a pool."""

        def in_generator():
            with rlock.lock("k"):
                yield

        def in_stack():
            stack = contextlib.ExitStack()
            stack.enter_context(rlock.lock("k"))
            return stack

        def in_block():
            with rlock.lock("k"):
                return contextlib.ExitStack()

        with ThreadPoolExecutor(1) as thread:
            generator = in_generator()
            thread.submit(next, generator).result()
            for enter in (in_stack, in_stack, in_block):
                waiting = thread.submit(enter)
                wait_until(lambda: waiting.done() or rlock.call("stats")["claims_waiting"])
                generator.close()
                generator = waiting.result()


class Clients(Case):
    def count(self):
        gc.collect()
        return threading.active_count(), len(os.listdir("/proc/self/fd"))

    def test_dropped_client_leaves_nothing(self):
        async def use_async():
            async with rlock.lock("k", client=rlock.Client()):
                pass

        rlock.call("ping")
        before = self.count()
        for _ in range(10):
            rlock.lock("k", client=rlock.Client()).acquire().release()
            asyncio.run(use_async())
        wait_until(lambda: all(now <= then for now, then in zip(self.count(), before)))

    def test_kept_lock_outlives_its_object(self):
        async def keep_async():
            async with contextlib.AsyncExitStack() as stack:
                await stack.enter_async_context(rlock.lock("c", client=client))
                stack.pop_all()

        client = self.open_client()
        with contextlib.ExitStack() as stack:
            stack.enter_context(rlock.lock("a", client=client))
            stack.pop_all()
        with contextlib.nullcontext():
            rlock.lock("b", client=client).__enter__()
        asyncio.run(keep_async())
        gc.collect()
        states = [client.call("inspect", key=key)["state"] for key in "abc"]
        self.assertEqual(states, ["held"] * 3)

    def test_call_acquires_a_lost_lock_again(self):
        """It does not wait for the lease of the lost lock."""
        rlock.call("lock", key="k", ttl_ms=3_600_000)
        rlock.call("force_unlock", key="k")
        self.assertRaises(rlock.NotHeldError, rlock.call, "refresh", key="k")
        rlock.call("lock", key="k", wait_ms=int(LONG * 1000))
        rlock.call("unlock", key="k")


class Package(unittest.TestCase):
    def test_all(self):
        names = {name for name in vars(rlock) if not name.startswith("_")}
        self.assertEqual(names, set(rlock.__all__))

    def test_help_begins_with_the_interface(self):
        first_page = "\n".join(pydoc.plain(pydoc.render_doc(rlock)).splitlines()[:40])
        for name in ("lock(", "try_lock(", "watch(", "call(", "Client("):
            self.assertIn(name, first_page)


if __name__ == "__main__":
    unittest.main()
