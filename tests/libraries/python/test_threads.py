# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests races between threads that a Python without the GIL makes likely. Most tests here force the
unlucky order, so that they work with any Python."""

import os
import unittest
import weakref
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator, List
from unittest import mock

from stage import LONG, Case, rlock

from rlock import _client, compat
from rlock._request import Request


class Shrinking(List[Request]):
    """Without the GIL, `in` does not lock a list. In this one, another thread removes the first
    item just after the search has passed it."""

    def __contains__(self, wanted: object) -> bool:
        for item in self:
            if item is wanted:
                return True
            del self[0]
        return False


class Races(Case):
    def test_a_waiter_leaves_while_another_does(self) -> None:
        client = self.open_client()
        session, other = client._open(), Request("ping", {}, 0)
        session.waiting = Shrinking([other])
        client.call("ping")
        self.assertIn(list(session.waiting), ([], [other]))

    def test_no_waiter_is_left_after_many_threads(self) -> None:
        def work(number: int) -> None:
            for _ in range(100):
                with rlock.lock(f"k{number}", wait=LONG, client=client):
                    pass

        client = self.open_client()
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(work, range(8)))
        self.assertEqual(client._open().waiting, [])

    def test_two_threads_create_the_default_client(self) -> None:
        """Otherwise one of them could not release a lock from call() by its key."""
        clients = []

        def create(path: str) -> rlock.Client:
            patch.stop()
            clients.append(_client.default_client())
            return rlock.Client(path)

        with mock.patch.dict(os.environ, RLOCK_SOCKET=os.environ["RLOCK_SOCKET"] + ".unused"):
            patch = mock.patch("rlock._client.Client", create)
            patch.start()
            self.assertIs(_client.default_client(), clients[0])

    def test_a_thread_connects_during_the_exit(self) -> None:
        class Growing(weakref.WeakSet):
            def __iter__(self) -> Iterator[Any]:
                for session in super().__iter__():
                    yield session
                    if late._session is None:
                        late._open()

        early, late = self.open_client(), self.open_client()
        with mock.patch("rlock._client._sessions", Growing()):
            session = early._open()
            _client._at_exit()
        self.assertFalse(session.is_open())

    def test_two_threads_are_refused_by_a_drop_in(self) -> None:
        """Neither of them can then release the holder's lock."""

        def outsider() -> object:
            """The first thread calls this to see whether an earlier outsider is still alive."""
            if not results:
                results.append(None)
                results[0] = second.submit(lock.acquire, blocking=False).result(LONG)
            return self

        results: List[Any] = []
        with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
            with compat.Lock(None, "k", thread_local=False) as lock:
                lock.local.lease.outsiders.add(outsider)
                results.append(first.submit(lock.acquire, blocking=False).result(LONG))
                self.assertEqual(results, [False, False])
                for thread in (first, second):
                    self.assertRaises(compat.LockError, thread.submit(lock.release).result, LONG)


if __name__ == "__main__":
    unittest.main()
