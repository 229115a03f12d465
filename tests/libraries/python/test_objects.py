# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests lock objects that are shared or nested, clients that are dropped, and the package."""

import asyncio
import contextlib
import contextvars
import copy
import gc
import itertools
import os
import pickle
import pydoc
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import LONG, Alone, Case, end_all_locks, rlock, state, wait_until

# rlock.lock("k", wait=60, client=rlock.Client("sock")), pickled by that version while it was held.
PICKLE_OF_0_8_0 = (
    b"ccopy_reg\n_reconstructor\np0\n(crlock._lock\nLock\np1\nc__builtin__\nobject\np2\nNtp3\n"
    b"Rp4\n(dp5\nV_claims\np6\ncrlock._claims\nClaims\np7\n(tRp8\nsV_latest\np9\nc__builtin__\n"
    b"type\np10\n(Ntp11\nRp12\n(tRp13\nsV_tried\np14\nNsV_client\np15\ng0\n(crlock._client\n"
    b"Client\np16\ng2\nNtp17\nRp18\n(dp19\nVpath\np20\nVsock\np21\nsV_session\np22\n"
    b"NsV_finalizer\np23\nNsbsV_key_params\np24\n(dp25\nVkey\np26\nVk\np27\nssVkeys\np28\n(g27\n"
    b"tp29\nsV_options\np30\n(dp31\nVwait_ms\np32\nI60000\nssb."
)


class WithSlot(rlock.Lock):
    __slots__ = ("extra",)


class WithState(rlock.Lock):
    def __setstate__(self, state):
        vars(self).update(state)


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

    def test_block_within_a_released_block(self):
        lock = rlock.lock("k")
        with lock:
            lock.release()
            with lock:
                pass
            lock.acquire()
        self.assertEqual(state(), "free")

    def test_block_calls_release_of_a_subclass(self):
        class Counting(rlock.Lock):
            n_releases = 0

            def __exit__(self, *args):
                return super().__exit__(*args)

            def release(self):
                self.n_releases += 1
                super().release()

        with Counting("k") as lock:
            pass
        self.assertEqual((lock.n_releases, state()), (1, "free"))

    def test_block_calls_a_mock_of_release(self):
        async def use_async():
            with mock.patch.object(lock, "release_async") as release:
                async with lock:
                    pass
            release.assert_awaited_once()

        lock = rlock.lock("k")
        with mock.patch.object(rlock.Lock, "release") as release, lock:
            pass
        release.assert_called_once()
        asyncio.run(use_async())

    def test_subclass_can_tolerate_an_early_release(self):
        class Tolerant(rlock.Lock):
            def release(self):
                with contextlib.suppress(rlock.NotHeldError):
                    super().release()

        with Tolerant("k") as lock:
            lock.release()

    def test_end_of_a_block_can_be_mocked(self):
        async def use_async():
            async with lock:
                pass

        lock = rlock.lock("k")
        with mock.patch.object(rlock.Lock, "__exit__", autospec=True) as end, lock:
            pass
        end.assert_called_once_with(lock, None, None, None)
        lock.release()
        with mock.patch.object(rlock.Lock, "__aexit__") as end:
            asyncio.run(use_async())
        end.assert_awaited_once()
        end_all_locks()

    def test_generator_sees_its_lock_in_any_thread(self):
        def stream():
            with lock:
                while True:
                    yield lock.fence, lock.valid()

        lock = rlock.lock("k")
        with ThreadPoolExecutor(1) as thread:
            thread.submit(lambda: next(stream())).result()
            with contextlib.closing(stream()) as steps:
                self.assertEqual(next(steps), thread.submit(next, steps).result())

    def test_block_that_never_ends_is_not_in_the_way(self):
        def keep_and_release():
            with contextlib.ExitStack() as stack:
                stack.enter_context(lock)
                stack.pop_all()
            lock.release()

        def count_blocks():
            gc.collect()
            return sum(type(each) is rlock._block.Block for each in gc.get_objects())

        lock, n_blocks = rlock.lock("k"), count_blocks()
        with ThreadPoolExecutor(1) as thread, ThreadPoolExecutor(1) as closer:
            for _ in range(20):
                thread.submit(keep_and_release).result()
            self.assertLessEqual(count_blocks(), n_blocks + 1)
            with contextlib.ExitStack() as stack:
                stack.push(lock.acquire())
            stack.enter_context(lock)
            closer.submit(stack.close).result()

    def test_copies_of_a_subclass(self):
        for kind in (WithSlot, WithState):
            with kind("k", shared=True) as lock:
                lock.extra = 7
                self.assertFalse(copy.copy(lock).valid())
                with pickle.loads(pickle.dumps(lock)) as other:
                    self.assertEqual(other.extra, 7)

    def test_pickle_of_version_0_8_0(self):
        lock = pickle.loads(PICKLE_OF_0_8_0)
        lock._client.path = rlock.Client().path
        self.addCleanup(lock._client.close)
        with lock:
            self.assertEqual(lock.fences.keys(), {"k"})

    def test_repr_without_init(self):
        self.assertIn("Lock object", repr(rlock.Lock.__new__(rlock.Lock)))

    def test_copies(self):
        lock = rlock.lock("k", shared=True)
        for other in (copy.copy(lock), copy.deepcopy(lock), pickle.loads(pickle.dumps(lock))):
            with lock, other:
                self.assertNotEqual(lock.fence, other.fence)

    def test_copies_of_a_used_lock_are_fresh(self):
        def assert_fresh():
            for other in (copy.copy(lock), copy.deepcopy(lock), pickle.loads(pickle.dumps(lock))):
                self.assertRaisesRegex(rlock.NotHeldError, "never taken", other.release)
                with other:
                    self.assertGreater(other.fence, lock.fence)

        lock = rlock.try_lock("k", shared=True)
        assert_fresh()
        with lock:
            assert_fresh()
        assert_fresh()

    def test_repr_has_keys_and_state(self):
        lock = rlock.lock("k", "a", wait=LONG)
        self.assertEqual(repr(lock), "<rlock.Lock 'k', 'a': not acquired>")
        with ThreadPoolExecutor(1) as thread:
            with rlock.lock("k"):
                waiting = thread.submit(lock.acquire)
                wait_until(lambda: repr(lock).endswith(": waiting>"))
            fences = [waiting.result().fences[key] for key in lock.keys]
        self.assertTrue(repr(lock).endswith(f": held, fence {fences[0]}, {fences[1]}>"))
        lock.release()
        self.assertTrue(repr(lock).endswith(": released>"))
        with self.assertRaises(rlock.LostError), lock:
            rlock.call("force_unlock", key="k")
            self.assertTrue(lock.lost.wait(LONG))
            self.assertTrue(repr(lock).endswith(": lost (forced)>"))

    def test_misuse_names_key_and_cause(self):
        lock = rlock.lock("k", wait=0)

        def assert_raises(act, cause):
            with self.assertRaisesRegex(rlock.Error, cause + r'.* \[key "k"\]$') as caught:
                act()
            self.assertEqual(caught.exception.data["key"], "k")

        assert_raises(lock.release, "never taken")
        with lock:
            assert_raises(lock.acquire, "holds the lock already")
        assert_raises(lock.refresh, "released already")
        with rlock.lock("k"):
            self.assertRaises(rlock.HeldError, lock.acquire)
        assert_raises(lock.release, "last attempt to acquire it has failed")

    def test_no_fence_during_the_wait(self):
        with ThreadPoolExecutor(1) as thread, rlock.lock("k"):
            lock = rlock.lock("k", wait=LONG)
            thread.submit(lambda: lock.acquire().release())
            self.wait_for_waiters(1)
            with self.assertRaisesRegex(rlock.NotHeldError, r'waiting \[key "k"\]$'):
                lock.fence
            self.assertEqual((lock.fences, lock.valid(), lock.at_risk), ({}, False, False))
            self.assertRaises(rlock.NotHeldError, lock.refresh)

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

    def test_deadlock_of_a_semaphore(self):
        with rlock.lock("k", limit=3, permits=2):
            with rlock.lock("k", limit=3, wait=LONG):
                with self.assertRaises(rlock.DeadlockError), rlock.lock("k", limit=3, wait=0.01):
                    self.fail("all permits are held")
            with self.assertRaisesRegex(rlock.DeadlockError, "enclosing"):
                with rlock.lock("k", limit=3, permits=2, wait=LONG):
                    self.fail("only one permit is free")

    def test_deadlock_at_the_end_of_the_wait(self):
        @contextlib.contextmanager
        def wrapped():
            with rlock.lock("k"):
                yield

        def in_stack():
            stack = contextlib.ExitStack()
            stack.enter_context(rlock.lock("k"))
            return stack

        def in_block():
            with rlock.lock("z", "k", wait=0.01):
                self.fail("it is held")

        for outer in (
            wrapped,
            in_stack,
            lambda: rlock.lock("k", max_hold=3600),
            lambda: rlock.lock("k", ttl=3600, auto_refresh=False),
            lambda: rlock.lock("k", client=self.open_client()),
        ):
            for inner in (in_block, rlock.lock("k", shared=True, wait=0.01).acquire):
                with outer(), self.assertRaises(rlock.DeadlockError) as caught:
                    inner()
                self.assertRegex(str(caught.exception), '^deadlock.*"k"')
                self.assertEqual(caught.exception.reason, "timeout")
                self.assertEqual(caught.exception.data["key"], "k")

    def test_deadlock_at_the_end_of_a_wait_in_asyncio(self):
        async def main():
            outer = await asyncio.wait_for(rlock.lock("k").acquire_async(), LONG)
            with self.assertRaises(rlock.DeadlockError):
                async with rlock.lock("k", wait=0.01):
                    self.fail("it is held")
            await outer.release_async()

        asyncio.run(main())

    def test_lock_of_another_request_is_no_deadlock(self):
        def time_out(**terms):
            with self.assertRaises(rlock.WaitTimeoutError) as caught:
                rlock.lock("k", wait=0.01, **terms).acquire()
            self.assertNotIn("deadlock", str(caught.exception))

        async def time_out_in_task():
            time_out()

        with rlock.lock("k"), ThreadPoolExecutor(1) as thread:
            thread.submit(contextvars.copy_context().run, time_out).result()
            asyncio.run(time_out_in_task())
        with ThreadPoolExecutor(1) as thread:
            handed_over = thread.submit(rlock.try_lock("k").acquire).result()
            time_out()
            thread.submit(handed_over.release).result()
        # A web framework runs two requests in one thread, each in its own context.
        lock = contextvars.Context().run(rlock.lock("k", limit=2).acquire)
        with rlock.lock("k", limit=2), rlock.lock("other"):
            time_out(limit=2)
        lock.release()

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


class Commit:
    """A mixin whose own cleanup precedes the release, and fails for the key "bad"."""

    def commit(self):
        if self.keys == ("bad",):
            raise ConnectionError

    def __exit__(self, *error):
        self.commit()
        return super().__exit__(*error)

    async def __aexit__(self, *error):
        self.commit()
        return await super().__aexit__(*error)


class WithMixin(Commit, rlock.Lock):
    pass


class WithExit(rlock.Lock):
    def __exit__(self, kind, error, traceback):
        Commit.commit(self)
        return rlock.Lock.__exit__(self, kind, error, traceback)

    async def __aexit__(self, kind, error, traceback):
        Commit.commit(self)
        return await rlock.Lock.__aexit__(self, kind, error, traceback)


class WithBoth(Commit, WithExit):
    pass


def in_statement(make, *keys):
    with make(keys[0], wait=LONG):
        if keys[1:]:
            in_statement(make, *keys[1:])


def in_async_statement(make, *keys):
    async def nest(key, *others):
        async with make(key, wait=LONG):
            if others:
                await nest(*others)

    asyncio.run(nest(*keys))


class OverriddenExit(Case):
    KINDS = (WithExit, WithMixin, WithBoth)
    FORMS = list(itertools.product(KINDS, (in_statement, in_async_statement)))

    def setUp(self):
        super().setUp()
        self.addCleanup(rlock._client.default_client().close)

    def test_failure_frees_the_key_with_the_object(self):
        for kind, use in self.FORMS:
            self.assertRaises(ConnectionError, use, kind, "bad")
            gc.collect()
            self.assertNotEqual(state("bad"), "held")

    def test_program_can_still_release_after_a_failure(self):
        for kind, use in self.FORMS:
            lock = kind("bad")
            self.assertRaises(ConnectionError, use, lambda *_, **__: lock, "bad")
            gc.collect()
            self.assertTrue(lock.valid())
            lock.release()

    def test_nested_block_is_reported_at_once(self):
        for kind, use in self.FORMS:
            self.assertRaisesRegex(rlock.DeadlockError, "enclosing", use, kind, "k", "k")
            self.assertEqual(state(), "free")

    def test_kept_lock_outlives_its_object(self):
        for kind in self.KINDS:
            with contextlib.ExitStack() as stack:
                stack.enter_context(kind(kind.__name__))
                stack.pop_all()
            gc.collect()
            self.assertEqual(state(kind.__name__), "held")

    def test_loss_cancels_the_cleanup(self):
        class Slow(rlock.Lock):
            async def __aexit__(self, *error):
                try:
                    await rlock.call_async("force_unlock", key="k")
                    await asyncio.sleep(LONG)
                finally:
                    await super().__aexit__(*error)

        with self.assertRaises(rlock.LostError) as caught:
            in_async_statement(Slow, "k")
        self.assertIsInstance(caught.exception.__context__, asyncio.CancelledError)

    def test_order_of_the_bases_is_kept(self):
        class Suppressing(rlock.Lock):
            def __exit__(self, *error):
                super().__exit__(*error)
                return True

        class Plain(rlock.Lock):
            pass

        class Diamond(Plain, WithMixin, Suppressing):
            pass

        with Diamond("k"):
            self.fail("this is suppressed")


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

        def enter_elsewhere(manager, call):
            leave = manager.__exit__
            return leave and call(manager.__enter__)

        def enter_by_name(manager):
            leave = getattr(manager, "__exit__")
            return leave and getattr(manager, "__enter__")()

        client = self.open_client()
        with contextlib.ExitStack() as stack:
            stack.enter_context(rlock.lock("a", client=client))
            stack.pop_all()
        with contextlib.nullcontext():
            rlock.lock("b", client=client).__enter__()
        asyncio.run(keep_async())
        enter_by_name(rlock.lock("d", client=client))
        enter_elsewhere(rlock.lock("e", client=client), lambda enter: enter())
        gc.collect()
        states = [client.call("inspect", key=key)["state"] for key in "abcde"]
        self.assertEqual(states, ["held"] * 5)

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
