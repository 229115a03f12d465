# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that errors name their key and their cause. test_double_and_daemon.py has the errors that
the test double raises, too."""

import asyncio
import os
import socket
import tempfile
import unittest
from typing import Any, Callable, Type
from unittest import mock

from stage import Case, FakeDaemon, rlock, run_program

import rlock.compat.asyncio
from rlock import compat

KEY = ' [key "k"]'


class Keys(Case):
    def check(self, kind: Type[Exception], act: Callable[[], Any], suffix: str = KEY) -> Any:
        with self.assertRaises(kind) as caught:
            result = act()
            if asyncio.iscoroutine(result):
                asyncio.run(result)
        message = str(caught.exception)
        self.assertTrue(message.endswith(suffix), message)
        self.assertEqual(message.count(" [key"), 1, message)
        return caught.exception

    def check_every_request(self, kind: Type[Exception], client: rlock.Client) -> None:
        for act in (
            lambda: client.call("lock", key="k"),
            lambda: client.call_async("inspect", key="k"),
            lambda: next(rlock.watch("k", client)),
            rlock.watch("k", client).__anext__,
        ):
            self.assertEqual(self.check(kind, act).data["key"], "k")
        error = self.check(kind, lambda: client.call("lock", keys=["b", "a"]), ' [keys "b", "a"]')
        self.assertEqual(error.data["key"], "b")

    def test_each_reason_of_the_daemon(self) -> None:
        def answer(method: str) -> Any:
            if method == "hello":
                return "result", FakeDaemon.HELLO
            return "error", {"code": 1, "message": "no", "data": {"reason": reason}}

        for reason in ("denied", "unavailable", "no_session", "of_a_later_daemon"):
            with self.subTest(reason), FakeDaemon(answer) as daemon:
                self.check_every_request(rlock.Error, daemon.client)
                self.check(rlock.Error, rlock.lock("k", client=daemon.client).acquire)
                self.assertRaisesRegex(rlock.Error, "^no$", daemon.client.call, "stats")

    def test_refused_refresh_and_release(self) -> None:
        def answer(method: str) -> Any:
            grant = {"fences": {"a": 7, "b": 8}, "valid_until_ms": 4 * 10**15}
            results = {"hello": FakeDaemon.HELLO, "lock": grant}
            if method in results:
                return "result", results[method]
            return "error", {"code": 1, "message": "no", "data": {"reason": reason}}

        reason = "denied"
        with FakeDaemon(answer) as daemon:
            lock = rlock.lock("b", "a", client=daemon.client).acquire()
            for act in (lock.refresh, lock.refresh_async):
                self.check(rlock.Error, act, 'no [keys "b", "a"]')
            reason = "limit"
            error = self.check(rlock.Error, lock.release, 'no [keys "b", "a"]')
            self.assertEqual(error.data["key"], "b")

    def test_no_daemon(self) -> None:
        with tempfile.TemporaryDirectory() as directory, mock.patch("rlock._request.PATIENCE", 0):
            client = rlock.Client(directory + "/socket")
            self.addCleanup(client.close)
            with mock.patch.dict(os.environ, RLOCK_SOCKET=client.path):
                self.check_no_daemon(client)
            lock = rlock.lock("k", client=client)
            self.check(rlock.UnavailableError, lock.acquire)
            self.check(rlock.UnavailableError, lock.acquire_async)

    def test_system_without_a_daemon(self) -> None:
        client = self.open_client()
        with mock.patch("rlock._request.CAN_HAVE_DAEMON", False):
            with mock.patch.dict(os.environ, RLOCK_SOCKET=client.path + ".unused"):
                self.check_no_daemon(client)

    def check_no_daemon(self, client: rlock.Client) -> None:
        self.check_every_request(rlock.UnavailableError, client)
        for lock in (compat.Lock(None, "k"), compat.asyncio.Lock(None, b"k")):
            for act in (lock.acquire, lock.locked):
                self.assertEqual(self.check(compat.UnavailableError, act).data["key"], "k")

    def test_call_with_keys_that_are_no_text(self) -> None:
        for params in ({"key": 7}, {"keys": "k"}, {"keys": [None]}, {"keys": []}):
            with self.assertRaises(rlock.Error) as caught:
                rlock.call("no_such_method", **params)
            self.assertNotIn("key", caught.exception.data)

    def test_errors_of_redis_py(self) -> None:
        async def enter() -> None:
            async with compat.asyncio.Lock(None, "k", blocking=False):
                self.fail("it is held")

        with rlock.lock("k"):
            self.check(compat.LockError, compat.Lock(None, "k", blocking=False).__enter__)
            self.check(compat.LockError, enter)
        for kind in (compat.Lock, compat.asyncio.Lock):
            lock = kind(None, b"k", timeout=1000)
            for act in (lock.release, lock.reacquire, lambda: lock.extend(1)):
                self.assertEqual(self.check(compat.LockError, act).lock_name, b"k")
        lock = compat.Lock(None, "k")
        lock.acquire()
        self.check(compat.LockError, lock.reacquire)
        rlock.call("force_unlock", key="k", now=True)
        self.check(compat.LockNotOwnedError, lock.release)


class Permission(unittest.TestCase):
    def test_the_group_is_named(self) -> None:
        with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as listener:
            path = directory + "/socket"
            listener.bind(path)
            os.chmod(path, 0)
            done = run_program(
                "import os, rlock\n"
                "rlock._request.PATIENCE = 0\n"
                "if os.getuid() == 0: os.setuid(65534)\n"
                f"client = rlock.Client({path!r})\n"
                "job = rlock.job('k', once_per=86400, client=client)(print)\n"
                "for call in rlock.lock('k', client=client).acquire, job:\n"
                "    try: call()\n"
                "    except rlock.UnavailableError as error: print(error)",
                "-B",
            )
        advice = "Permission denied (is the user in group rlockd?)"
        expected = f"cannot connect to rlockd at {path}: {advice}{KEY}\n"
        self.assertEqual(done.stdout.decode(), 2 * expected, done.stderr)


if __name__ == "__main__":
    unittest.main()
