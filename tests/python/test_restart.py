# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the module rlock while the daemon is killed and started again."""

import asyncio
import contextlib
import random
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import LONG, Alone, Case, FakeDaemon, ask, redis, restart, rlock, wait_until


class Restart(Case):
    def test_held_and_waiting(self):
        with ThreadPoolExecutor(1) as thread:
            with rlock.lock("k") as l:
                waiter = thread.submit(rlock.lock("k", wait=LONG).acquire)
                self.wait_for_waiters(1)
                for how in ("kill", "end", "end", "kill"):
                    restart(how)
                    l.refresh()
                    self.assertTrue(l.valid())
                self.assertFalse(waiter.done())
            self.assertGreater(waiter.result(LONG).fence, l.fence)
            waiter.result().release()

    def test_detached(self):
        """Neither the connection nor the daemon that has granted it matters."""
        taken = rlock.call("lock", key="k", detached=True, max_hold_ms=60000)
        with rlock.lock("j") as l:
            restart()
            l.refresh()  # the module is back, and has put its things in order
            self.assertFalse(rlock.try_lock("k"))
        rlock.call("unlock", key="k", token=taken["token"])

    def test_taken_with_call(self):
        rlock.call("lock", keys=["a", "b"])
        fence = rlock.call("try_lock", key="k")["fence"]
        for wrong in ({"fence": fence + 1}, {"at_least_ms": -1}):
            with self.assertRaises(rlock.Error):
                rlock.call("unlock", key="k", **wrong)
        restart()
        rlock.call("ping")  # the session is resumed
        rlock.call("unlock", keys=["a", "b"])
        rlock.call("unlock", key="k", fence=fence)

    def test_unlock_with_call_gets_no_reply(self):
        """The module unlocks the key after the restart."""
        client = rlock.Client()
        self.addCleanup(client.close)
        client.call("lock", key="k")
        ask("pause")
        with client._ask("unlock", {"key": "k"}) as answer:
            is_sent = threading.Event()
            client._start().post(is_sent.set)
            self.assertTrue(is_sent.wait(LONG))
            restart()
            self.assertRaises(rlock.UnavailableError, answer.get)
        wait_until(lambda: redis("EXISTS", "k") == ":0")

    def test_asked_while_it_is_away(self):
        rlock.call("ping")
        ask("kill")
        with ThreadPoolExecutor(2) as threads:
            pong = threads.submit(rlock.call, "ping")
            threads.submit(ask, "start")
            with rlock.lock("k") as l:
                self.assertTrue(l.valid())
            self.assertEqual(pong.result(LONG), "pong")

    def test_given_up_while_it_is_away(self):
        """The daemon has them, and hears that nobody wants them any more."""
        held = rlock.lock("k").acquire()
        claim = rlock.lock("k")._begin()
        claim.ask()
        self.wait_for_waiters(1)
        ask("kill")
        held.release()
        claim.end()
        ask("start")
        wait_until(lambda: redis("EXISTS", "k") == ":0")

    def test_granted_when_it_was_given_up(self):
        """The daemon may do that after a reconnect, before it reads that nobody wants the lock."""

        def give_up_lock(client):
            claim = rlock.lock("a", "b", client=client)._begin()
            claim.ask()
            return claim.end

        def give_up_call(client):
            asking = contextlib.ExitStack()
            asking.enter_context(client._ask("lock", {"keys": ["a", "b"]}))
            return asking.close

        grants = [{"key": key, "fence": 7, "valid_until_ms": 4 * 10**15} for key in "ab"]
        for begin in (give_up_lock, give_up_call):
            is_given_up = threading.Event()

            def answer(method):
                if method == "lock":
                    return None
                if len(daemon.requests) == 1:
                    return "result", FakeDaemon.HELLO
                is_given_up.wait(LONG)
                waiting = [daemon.wait_for("lock")[1]]
                resumed = {"held": [], "lost": [], "waiting": waiting}
                return "result", {**FakeDaemon.HELLO, "resumed": resumed}

            with self.subTest(begin.__name__), FakeDaemon(answer) as daemon:
                give_up = begin(daemon.client)
                request_id = daemon.wait_for("lock")[1]
                daemon.cut()
                wait_until(lambda: daemon.requests[-1]["method"] == "hello")
                give_up()
                is_given_up.set()
                self.assertEqual(daemon.wait_for("cancel")[0], {"id": request_id})
                daemon.reply(request_id, "result", {"grants": grants, "waited_ms": 0})
                wait_until(lambda: daemon.requests[-1]["params"].get("key") == "b")
                unlocks = [r["params"] for r in daemon.requests if r["method"] == "unlock"]
                self.assertEqual(unlocks, [{"key": "a", "fence": 7}, {"key": "b", "fence": 7}])

    def test_rest_begins_while_it_is_away(self):
        l = rlock.lock("k").acquire()
        l.rest(LONG)
        ask("kill")
        l.release()
        ask("start")
        wait_until(lambda: rlock.call("inspect", key="k")["state"] != "held")
        self.assertEqual(redis("DEL", "k"), ":1")

    def test_away_for_too_long(self):
        with self.assertRaises(rlock.LostError) as caught:
            with rlock.lock("k", ttl=0.3) as l:
                ask("kill")
                self.assertTrue(l.lost.wait(LONG))
        self.assertEqual(caught.exception.data["why"], "expired")
        ask("start")

    def test_silent(self):
        """A daemon that does not react holds up nobody for ever."""
        client = rlock.Client()  # which has not seen a restart
        self.addCleanup(client.close)
        with rlock.lock("k", client=client), mock.patch("rlock._START", 0.02):
            ask("pause")
            try:
                for wait in (0, 0.01):
                    with self.assertRaisesRegex(rlock.UnavailableError, "does not answer"):
                        rlock.lock("j", wait=wait, client=client).acquire()
            finally:
                ask("continue")

    def test_redis_that_hangs(self):
        """Nobody knows whether the lock is taken, so that is not said."""
        rlock.call("ping")
        self.assertEqual(redis("CLIENT", "PAUSE", 2500), "+OK")
        with self.assertRaisesRegex(rlock.UnavailableError, "no answer"):
            rlock.lock("k", wait=0.01).acquire()
        redis("PING")  # is answered when it is over

    def test_threads_at_work(self):
        places = [Alone() for _ in range(3)]
        is_over = threading.Event()

        def work(i):
            """With one key, and every other one with two."""
            one, other = i % 3, (i + 1) % 3
            keys = ["k%d" % one, "k%d" % other][: 1 + i % 2]
            while not is_over.is_set():
                with rlock.lock(*keys, wait=LONG) as l, places[one]:
                    with places[other] if i % 2 else contextlib.nullcontext():
                        assert l.valid()

        with ThreadPoolExecutor(8) as threads:
            done = [threads.submit(work, i) for i in range(8)]
            for i in range(20):
                is_over.wait(i % 7 / 1000)
                restart()
            is_over.set()
            for each in done:
                each.result()

    def test_storm(self):
        dice = random.Random(2)
        place = Alone()

        async def work():
            async with rlock.lock("k", wait=LONG):
                with place:
                    await asyncio.sleep(dice.random() / 1000)

        async def cancel_most():
            tasks = [asyncio.ensure_future(work()) for _ in range(200)]
            for i, task in enumerate(dice.sample(tasks, 150)):
                await asyncio.sleep(dice.random() / 1000)
                task.cancel()
                if i % 15 == 0:
                    await asyncio.get_running_loop().run_in_executor(None, restart)
            ends = await asyncio.gather(*tasks, return_exceptions=True)
            self.assertLessEqual({type(end) for end in ends}, {type(None), asyncio.CancelledError})

        asyncio.run(cancel_most())


if __name__ == "__main__":
    unittest.main()
