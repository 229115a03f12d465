# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that each argument of the module reaches the daemon, or is obeyed.
tests/lint/arguments.py reads OPTIONS and the lines that begin with "Effect of"."""

import asyncio
import unittest
from datetime import timedelta
from unittest import mock

from stage import DAY, rlock
from tap import TappedCase

# The request without options.
PLAIN = {"key": "k"}

# Arguments of Lock(), and how they change the request.
OPTIONS = [
    ({}, {}),
    ({"ttl": 20.5}, {"ttl_ms": 20500}),
    ({"ttl": timedelta(minutes=1)}, {"ttl_ms": 60000}),
    ({"shared": True}, {"mode": "shared"}),
    ({"limit": 3}, {"limit": 3}),
    ({"permits": 2, "limit": 3}, {"permits": 2, "limit": 3}),
    ({"at_least": 0.002}, {"at_least_ms": 2}),
    ({"max_hold": 600.5}, {"max_hold_ms": 600500}),
    ({"max_hold": rlock.FOREVER}, {"max_hold_ms": None}),
    ({"note": "busy"}, {"note": "busy"}),
    ({"auto_refresh": False}, {"auto_refresh": False}),
    ({"fail_fast": True}, {"fail_fast": True}),
    ({"wanted": True}, {"wanted": True}),
]


def by_calls(lock):
    lock.acquire().release()


def by_async_calls(lock):
    async def work():
        await (await lock.acquire_async()).release_async()

    asyncio.run(work())


def in_block(lock):
    with lock:
        pass


def in_async_block(lock):
    async def work():
        async with lock:
            pass

    asyncio.run(work())


def around_function(lock):
    lock(lambda: None)()


def around_coroutine(lock):
    async def work():
        pass

    asyncio.run(lock(work)())


def around_generator(lock):
    def work():
        yield

    list(lock(work)())


def around_async_generator(lock):
    async def work():
        yield

    async def drain():
        return [item async for item in lock(work)()]

    asyncio.run(drain())


WAYS = [
    by_calls,
    by_async_calls,
    in_block,
    in_async_block,
    around_function,
    around_coroutine,
    around_generator,
    around_async_generator,
]


class Arguments(TappedCase):
    def use(self, way, *keys, **options):
        """Acquires and releases a lock, and returns the request."""
        way(rlock.lock(*keys, **options))
        return self.tap.last("lock")

    def open_tapped_client(self):
        """A client with a tap of its own."""
        tap = self.open_tap()
        client = rlock.Client(tap.path)
        self.addCleanup(client.close)
        return client, tap

    def test_options(self):
        for way in WAYS:
            for options, params in OPTIONS:
                with self.subTest(way=way.__name__, **options):
                    self.assertEqual(self.use(way, "k", **options), {**PLAIN, **params})

    # Effect of try_lock(keys, terms)
    def test_try_lock(self):
        for i, (options, params) in enumerate(OPTIONS):
            with self.subTest(**options), rlock.try_lock(f"k{i}", **options):
                expected = {**PLAIN, **params, "key": f"k{i}", "wait_ms": 0}
                self.assertEqual(self.tap.last("lock"), expected)
        with rlock.try_lock("a", "b"):
            self.assertEqual(self.tap.last("lock")["keys"], ["a", "b"])

    # Effect of try_lock_async(keys, terms)
    def test_try_lock_async(self):
        with asyncio.run(rlock.try_lock_async("a", "b", ttl=20)):
            expected = {"keys": ["a", "b"], "ttl_ms": 20000, "wait_ms": 0}
            self.assertEqual(self.tap.last("lock"), expected)

    # Effect of Lock(keys, wait)
    def test_keys_and_wait(self):
        for i, way in enumerate(WAYS):
            with self.subTest(way=way.__name__):
                self.assertEqual(self.use(way, "b", "a")["keys"], ["b", "a"])
                self.assert_nearly(self.use(way, "k", wait=600)["wait_ms"], 600)
                self.assert_nearly(self.use(way, "k", wait=timedelta(hours=1))["wait_ms"], 3600)
                self.assertEqual(self.use(way, f"free{i}", wait=0)["wait_ms"], 0)
                self.assertIsNone(self.use(way, "k", wait=rlock.FOREVER)["wait_ms"])

    # Effect of Lock(client)
    # Effect of Client(path)
    def test_client(self):
        client, tap = self.open_tapped_client()
        for way in WAYS:
            way(rlock.lock("k", client=client))
        rlock.try_lock("free", client=client).release()
        self.assertEqual(len(tap.sent("lock")), len(WAYS) + 1)
        self.assertEqual(self.tap.sent("lock"), [])

    # Effect of Client(timeout)
    def test_timeout(self):
        """virtual_time.py checks the exact times."""
        client = rlock.Client("/nowhere", timeout=timedelta(milliseconds=1))
        self.addCleanup(client.close)
        with mock.patch("rlock._request.PATIENCE", DAY):
            lock = rlock.lock("k", wait=rlock.FOREVER, client=client)
            self.assertRaises(rlock.UnavailableError, lock.acquire)

    # Effect of is_held(key, client)
    # Effect of is_held_async(key, client)
    def test_is_held(self):
        client, tap = self.open_tapped_client()
        with rlock.lock("held"):
            for ask in (rlock.is_held, lambda *args: asyncio.run(rlock.is_held_async(*args))):
                self.assertEqual([ask("held", client), ask("free", client)], [True, False])
        self.assertEqual((len(tap.sent("watch")), tap.sent("lock")), (4, []))

    # Effect of Lock.__call__(function)
    def test_function_gets_its_arguments(self):
        def plain(*args, **kwargs):
            return args, kwargs

        async def coroutine(*args, **kwargs):
            return args, kwargs

        def generator(*args, **kwargs):
            yield args, kwargs

        async def async_generator(*args, **kwargs):
            yield args, kwargs

        async def drain(items):
            return [item async for item in items]

        lock, given = rlock.lock("k"), ((1,), {"b": 2})
        self.assertEqual(lock(plain)(1, b=2), given)
        self.assertEqual(asyncio.run(lock(coroutine)(1, b=2)), given)
        self.assertEqual(list(lock(generator)(1, b=2)), [given])
        self.assertEqual(asyncio.run(drain(lock(async_generator)(1, b=2))), [given])

    # Effect of Lock.refresh(ttl, note)
    # Effect of Lock.refresh_async(ttl, note)
    def test_refresh(self):
        changes = [({}, {}), ({"ttl": 40.5}, {"ttl_ms": 40500}), ({"note": ""}, {"note": ""})]
        with rlock.lock("a", "b") as held:
            for arguments, params in changes:
                held.refresh(**arguments)
                asyncio.run(held.refresh_async(**arguments))
                expected = {"lock": self.tap.last_id("lock"), **params}
                self.assertEqual(self.tap.sent("refresh")[-2:], [expected, expected])

    # Effect of Lock.rest(at_least)
    def test_rest(self):
        with rlock.lock("c", "d") as held:
            held.rest(0.002)
        expected = [{"lock": self.tap.last_id("lock"), "at_least_ms": 2}]
        self.assertEqual(self.tap.sent("unlock"), expected)

    # Effect of Watch(key, client)
    def test_watch(self):
        async def first(holders):
            return await holders.__anext__()

        client, tap = self.open_tapped_client()
        with rlock.lock("leader") as held:
            self.assertEqual(next(rlock.watch("leader", client))["fence"], held.fence)
            self.assertEqual(asyncio.run(first(rlock.watch("leader", client)))["fence"], held.fence)
        self.assertEqual([params["key"] for params in tap.sent("watch")], ["leader", "leader"])
        self.assertEqual(self.tap.sent("watch"), [])

    # Effect of call(method, params)
    # Effect of Client.call(method, params)
    def test_call(self):
        client, tap = self.open_tapped_client()
        self.assertEqual(rlock.call("inspect", key="a", limit=1)["key"], "a")
        self.assertEqual(client.call("inspect", key="b", limit=2)["key"], "b")
        self.assertEqual(self.tap.sent("inspect"), [{"key": "a", "limit": 1}])
        self.assertEqual(tap.sent("inspect"), [{"key": "b", "limit": 2}])

    # Effect of call_async(method, params)
    # Effect of Client.call_async(method, params)
    def test_call_async(self):
        client, tap = self.open_tapped_client()
        self.assertEqual(asyncio.run(rlock.call_async("inspect", key="a", limit=1))["key"], "a")
        self.assertEqual(asyncio.run(client.call_async("inspect", key="b", limit=2))["key"], "b")
        self.assertEqual(self.tap.sent("inspect"), [{"key": "a", "limit": 1}])
        self.assertEqual(tap.sent("inspect"), [{"key": "b", "limit": 2}])


unittest.main()
