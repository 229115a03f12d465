# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that a watch outlasts outages, and that errors name the limit that was reached."""

import asyncio
import threading
import unittest
from unittest import mock

from stage import LONG, Case, FakeDaemon, ask, rlock

UNAVAILABLE = ("error", {"code": 4, "message": "no Redis", "data": {"reason": "unavailable"}})
HOLDERS = [("result", {"holder": {"fence": n}, "seen": 10 + n}) for n in (1, 2)]


def replying(*replies):
    """A daemon that gives these replies to `watch` or `lock`, and then the last one for ever."""
    left = list(replies)

    def answer(method):
        if method not in ("watch", "lock"):
            return "result", FakeDaemon.HELLO
        return left.pop(0) if len(left) > 1 else left[0]

    return FakeDaemon(answer)


class WatchTest(Case):
    def test_redis_is_away(self):
        with replying(HOLDERS[0], UNAVAILABLE, UNAVAILABLE, HOLDERS[1]) as daemon:
            watch = rlock.watch("k", daemon.client)
            self.assertEqual([next(watch), next(watch)], [{"fence": 1}, {"fence": 2}])
            self.assertEqual(daemon.requests[-1]["params"]["seen"], 11)

    def test_redis_is_away_in_asyncio(self):
        async def follow(watch):
            return [await watch.__anext__(), await watch.__anext__()]

        with replying(HOLDERS[0], UNAVAILABLE, HOLDERS[1]) as daemon:
            holders = asyncio.run(follow(rlock.watch("k", daemon.client)))
            self.assertEqual(holders, [{"fence": 1}, {"fence": 2}])

    def test_first_request_fails(self):
        with replying(UNAVAILABLE) as daemon, self.assertRaises(rlock.UnavailableError):
            next(rlock.watch("k", daemon.client))

    def test_close_ends_it(self):
        with replying(HOLDERS[0], None) as daemon:
            watch = rlock.watch("k", daemon.client)
            next(watch)
            del daemon.requests[:]
            closer = threading.Thread(
                target=lambda: (daemon.wait_for("watch"), daemon.client.close())
            )
            closer.start()
            with self.assertRaises(rlock.UnavailableError):
                next(watch)
            closer.join(LONG)

    def test_daemon_is_away_for_long(self):
        """The daemon starts only after the client has given up its session."""
        client = rlock.Client()
        self.addCleanup(client.close)
        watch = rlock.watch("k", client)
        self.assertIsNone(next(watch))
        given_up, holders = threading.Event(), []
        give_up = rlock._session.Session.give_up

        def notice(*args):
            give_up(*args)
            given_up.set()

        follower = threading.Thread(target=lambda: holders.append(next(watch)), daemon=True)
        with mock.patch.multiple("rlock._request", GRACE=0.2, PATIENCE=0.2):
            with mock.patch.object(rlock._session.Session, "give_up", notice):
                follower.start()
                ask("kill")
                self.assertTrue(given_up.wait(LONG))
        ask("start")
        with rlock.lock("k", wait=LONG, client=self.open_client()) as held:
            follower.join(LONG)
            self.assertEqual([holder["fence"] for holder in holders], [held.fence])


class LimitTest(Case):
    def refusal(self, message):
        data = {"reason": "limit", "limit": "locks_per_user"}
        with replying(("error", {"code": 7, "message": message, "data": data})) as daemon:
            with self.assertRaises(rlock.Error) as caught:
                daemon.client.call("lock", key="k")
        return str(caught.exception)

    def test_named_once(self):
        message = "too many (limits.locks_per_user)"
        self.assertEqual(self.refusal(message), message + ' [key "k"]')


if __name__ == "__main__":
    unittest.main()
