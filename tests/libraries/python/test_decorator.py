# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests rlock.lock() above functions of every kind: the lock is held while their work is done."""

import asyncio
import contextlib
import functools
import gc
import threading
import unittest
from unittest import mock

from stage import LONG, Case, rlock, state

locked = rlock.lock("k", wait=LONG)


class Decorator(Case):
    def tearDown(self):
        self.assertEqual(state(), "free")

    def test_generator(self):
        @locked
        def steps(first):
            """Of its own."""
            try:
                second = yield first, state()
                yield second, state()
            except ZeroDivisionError:
                yield "caught", state()
            return "end"

        def outer():
            self.assertEqual((yield from steps(1)), "end")

        self.assertEqual(steps.__doc__, "Of its own.")
        walk = outer()
        self.assertEqual(state(), "free")
        self.assertEqual(next(walk), (1, "held"))
        self.assertEqual(walk.send(2), (2, "held"))
        self.assertEqual(walk.throw(ZeroDivisionError()), ("caught", "held"))
        self.assertEqual(list(walk), [])
        self.assertEqual(state(), "free")
        walk = steps(1)
        next(walk)
        walk.close()

    def test_abandoned_generator(self):
        """The module's own thread may be the one that collects it."""

        @locked
        def steps():
            yield

        gc.disable()
        self.addCleanup(gc.enable)
        walk = steps()
        next(walk)
        circle = [walk]
        circle.append(circle)
        del walk, circle
        collected = threading.Event()
        other = rlock.lock("other").acquire()
        other.lost.subscribe(lambda: (gc.collect(), collected.set()))
        self.open_client().call("force_unlock", key="other")
        self.assertTrue(collected.wait(LONG))
        self.assertRaises(rlock.LostError, other.release)
        with rlock.lock("k", wait=LONG):
            pass

    def test_key_from_the_arguments(self):
        @rlock.lock(lambda order, *, shop: f"{shop}/{order}", "k")
        def ship(order, *, shop):
            return state(f"{shop}/{order}"), state()

        @rlock.lock(lambda order: f"order/{order}")
        async def ship_async(order):
            return state(f"order/{order}"), state("order/2")

        self.assertEqual(ship(7, shop="north"), ("held", "held"))
        self.assertEqual(asyncio.run(ship_async(1)), ("held", "free"))
        with self.assertRaisesRegex(rlock.ArgumentError, "must be a str"):
            rlock.lock(lambda order: order)(print)(7)
        with self.assertRaisesRegex(rlock.ArgumentError, "only in a decorator"):
            rlock.lock(lambda: "k").acquire()

    def test_key_is_missing(self):
        @rlock.lock
        def ship(order):
            self.fail("there is no lock")

        self.assertRaisesRegex(TypeError, "decorates a function", ship, 7)

    def test_async_generator(self):
        is_closed = []

        @locked
        async def steps(first):
            try:
                second = yield first, state()
                yield second, state()
            except ZeroDivisionError:
                yield "caught", state()
            finally:
                is_closed.append(state())

        async def walk():
            self.assertEqual([step async for step in steps(1)], [(1, "held"), (None, "held")])
            walk = steps(1)
            self.assertEqual(await walk.asend(None), (1, "held"))
            self.assertEqual(await walk.asend(2), (2, "held"))
            self.assertEqual(await walk.athrow(ZeroDivisionError()), ("caught", "held"))
            await walk.aclose()
            self.assertEqual(is_closed, ["held", "held"])
            self.assertEqual(state(), "free")

        asyncio.run(walk())

    def test_context_managers(self):
        def maintenance():
            yield state()

        async def maintenance_async():
            yield state()

        for make in (
            lambda f: locked(contextlib.contextmanager(f)),
            lambda f: contextlib.contextmanager(locked(f)),
        ):
            with self.assertRaises(ZeroDivisionError), make(maintenance)() as seen:
                self.assertEqual((seen, state()), ("held", "held"))
                1 // 0
            self.assertEqual(state(), "free")

        async def enter():
            async with locked(contextlib.asynccontextmanager(maintenance_async))() as seen:
                self.assertEqual((seen, state()), ("held", "held"))

        asyncio.run(enter())

    def test_objects(self):
        class Job:
            def __call__(self):
                return state()

        class AsyncJob:
            async def __call__(self):
                return state()

        class Steps:
            def __call__(self):
                yield state()

        self.assertEqual(locked(Job())(), "held")
        self.assertEqual(asyncio.run(locked(AsyncJob())()), "held")
        self.assertEqual(list(locked(Steps())()), ["held"])
        self.assertEqual(asyncio.run(locked(mock.AsyncMock(side_effect=state))()), "held")

    def test_plain_function_around_an_async_one(self):
        """It cannot be known in advance, and is refused before anything of it runs."""
        has_run = []

        async def work():
            has_run.append(1)

        with self.assertRaisesRegex(TypeError, "begins later"):
            locked(lambda: work())()
        self.assertEqual(has_run, [])

    def test_work_that_is_only_returned(self):
        def steps():
            yield self.fail("this runs without the lock")

        async def steps_async():
            yield self.fail("this runs without the lock")

        async def hand_over(make):
            return make()

        managers = [contextlib.contextmanager(steps), contextlib.asynccontextmanager(steps_async)]
        for make in (steps, steps_async, functools.partial(asyncio.sleep, 0), *managers):
            with self.subTest(make), self.assertRaisesRegex(TypeError, "begins later"):
                locked(lambda: make())()
            with self.subTest(make), self.assertRaisesRegex(TypeError, "begins later"):
                asyncio.run(locked(hand_over)(make))

    def test_partial_of_a_generator(self):
        def steps(key):
            yield state(key)

        self.assertEqual(list(locked(functools.partial(steps, "k"))()), ["held"])


if __name__ == "__main__":
    unittest.main()
