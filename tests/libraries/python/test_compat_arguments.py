# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that each argument of rlock.compat reaches the daemon or is obeyed, for threads and for
asyncio. tests/lint/arguments.py reads the lines that begin with "Effect of"."""

import asyncio
import unittest
from concurrent.futures import ThreadPoolExecutor

from tap import TappedCase  # first, because it makes the module importable

import rlock.compat.asyncio


class Arguments:
    """The tests of both classes. `finish` returns the result of a call."""

    def make(self, name="k", **arguments):
        return self.kind(None, name, **arguments)

    def request(self, lock, **arguments):
        """Acquires and releases the lock, and returns the request."""
        self.assertTrue(self.finish(lock.acquire(**arguments)))
        self.finish(lock.release())
        return self.tap.last("lock")

    # Effect of compat.LockTerms(name, timeout)
    def test_name_and_timeout(self):
        self.assertEqual(self.request(self.make("text"))["key"], "text")
        self.assertEqual(self.request(self.make(b"bytes"))["key"], "bytes")
        self.assertFalse(self.finish(self.make("looked at").locked()))
        self.assertEqual(self.tap.last("inspect")["key"], "looked at")
        sent = self.request(self.make(timeout=600.5))
        self.assertEqual((sent["ttl_ms"], sent["auto_refresh"]), (600500, False))
        sent = self.request(self.make())
        self.assertEqual((sent.get("ttl_ms"), sent.get("auto_refresh")), (None, None))

    # Effect of compat.LockTerms(blocking, blocking_timeout)
    def test_wait_of_the_object(self):
        self.assertIsNone(self.request(self.make())["wait_ms"])
        self.assertEqual(self.request(self.make(blocking=False))["wait_ms"], 0)
        self.assert_nearly(self.request(self.make(blocking_timeout=600))["wait_ms"], 600)

    # Effect of compat.Lock.acquire(blocking, blocking_timeout)
    # Effect of compat.asyncio.Lock.acquire(blocking, blocking_timeout)
    def test_wait_of_the_call(self):
        self.assertEqual(self.request(self.make(), blocking=False)["wait_ms"], 0)
        self.assertIsNone(self.request(self.make(blocking=False), blocking=True)["wait_ms"])
        sent = self.request(self.make(blocking_timeout=6000), blocking_timeout=600)
        self.assert_nearly(sent["wait_ms"], 600)

    # Effect of compat.LockTerms(redis, sleep)
    # Effect of compat.Lock.acquire(token)
    # Effect of compat.asyncio.Lock.acquire(token)
    def test_arguments_that_change_no_request(self):
        redis = object()
        lock = self.kind(redis, "k", sleep=7)
        self.assertEqual((lock.redis, lock.sleep), (redis, 7))
        self.assertEqual(self.request(lock, token="mine"), self.request(self.make()))

    # Effect of compat.LockTerms(thread_local)
    def test_thread_local(self):
        for thread_local in (True, False):
            lock = self.make(thread_local=thread_local)
            self.finish(lock.acquire())
            with ThreadPoolExecutor() as pool:
                is_owned_there = pool.submit(lambda: self.finish(lock.owned())).result()
            self.finish(lock.release())
            self.assertEqual(is_owned_there, not thread_local)

    # Effect of compat.LockTerms(raise_on_release_error)
    def test_raise_on_release_error(self):
        with self.assertRaises(rlock.compat.LockError):
            self.release_within_block(self.make())
        with self.assertLogs("rlock.compat"):
            self.release_within_block(self.make(raise_on_release_error=False))

    # Effect of compat.Lock.extend(additional_time, replace_ttl)
    # Effect of compat.asyncio.Lock.extend(additional_time, replace_ttl)
    def test_extend(self):
        lock = self.make(timeout=600)
        self.finish(lock.acquire())
        self.finish(lock.extend(300))
        self.assert_nearly(self.tap.last("refresh")["ttl_ms"], 900)
        self.finish(lock.extend(300, replace_ttl=True))
        self.assertEqual(self.tap.last("refresh")["ttl_ms"], 300000)
        self.finish(lock.extend(100))
        self.assert_nearly(self.tap.last("refresh")["ttl_ms"], 400)
        self.finish(lock.reacquire())
        self.assertEqual(self.tap.last("refresh")["ttl_ms"], 600000)
        self.finish(lock.release())


class ForThreads(Arguments, TappedCase):
    kind = rlock.compat.Lock

    def finish(self, result):
        return result

    def release_within_block(self, lock):
        with lock:
            lock.release()

    # Effect of compat.Lock.acquire(sleep)
    def test_positions_before_redis_py_4_3(self):
        lock = self.make()
        self.assertTrue(lock.acquire(False))
        lock.release()
        self.assertEqual(self.tap.last("lock")["wait_ms"], 0)
        self.assertTrue(lock.acquire(True, 600))
        lock.release()
        self.assert_nearly(self.tap.last("lock")["wait_ms"], 600)


class ForAsyncio(Arguments, TappedCase):
    kind = rlock.compat.asyncio.Lock

    def finish(self, coroutine):
        return asyncio.run(coroutine)

    # Effect of compat.asyncio.Lock.acquire(sleep)
    def test_sleep_changes_no_request(self):
        self.assertEqual(self.request(self.make(), sleep=7), self.request(self.make()))

    def release_within_block(self, lock):
        async def work():
            async with lock:
                await lock.release()

        asyncio.run(work())


unittest.main()
