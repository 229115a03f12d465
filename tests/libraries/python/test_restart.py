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
        with ThreadPoolExecutor(1) as thread:
            answer = thread.submit(client.call, "unlock", key="k")
            wait_until(lambda: client._open().last_id == 2)
            restart()
            self.assertRaises(rlock.UnavailableError, answer.result)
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

        async def give_up():
            held = await rlock.lock("k").acquire_async()
            waiting = asyncio.ensure_future(rlock.lock("k").acquire_async())
            await asyncio.sleep(0)
            self.wait_for_waiters(1)
            ask("kill")
            await held.release_async()
            waiting.cancel()

        asyncio.run(give_up())
        ask("start")
        wait_until(lambda: redis("EXISTS", "k") == ":0")

    def test_given_up_during_the_reconnect(self):
        """The daemon might have granted the request, so it gets an unlock."""

        def answer(method):
            is_first = len(daemon.requests) == 1
            return ("result", FakeDaemon.HELLO) if is_first else None

        async def give_up(request):
            task = asyncio.ensure_future(request)
            await asyncio.sleep(0)
            request_id = daemon.wait_for("lock")[1]
            daemon.cut()
            wait_until(lambda: daemon.requests[-1]["method"] == "hello")
            task.cancel()
            await asyncio.wait([task])
            daemon.reply(daemon.requests[-1]["id"], "result", FakeDaemon.HELLO)
            self.assertEqual(daemon.wait_for("unlock")[0], {"lock": request_id})
            self.assertEqual(daemon.requests[0]["params"], daemon.requests[2]["params"])

        with FakeDaemon(answer) as daemon:
            asyncio.run(give_up(rlock.lock("a", "b", client=daemon.client).acquire_async()))
        with FakeDaemon(answer) as daemon:
            asyncio.run(give_up(daemon.client.call_async("lock", keys=["a", "b"])))

    def test_timeout_crosses_the_second_copy(self):
        """The daemon then takes that copy for a new request, which nobody wants."""
        timeout = {"code": 3, "message": "late", "data": {"reason": "timeout", "cause": "held"}}
        with FakeDaemon({"hello": ("result", FakeDaemon.HELLO)}.get) as daemon:
            with ThreadPoolExecutor(1) as thread:
                waiting = thread.submit(rlock.lock("k", wait=LONG, client=daemon.client).acquire)
                request_id = daemon.wait_for("lock")[1]
                daemon.cut()
                wait_until(lambda: len(daemon.requests) == 4)
                daemon.reply(request_id, "error", timeout)
                self.assertRaises(rlock.WaitTimeoutError, waiting.result)
            self.assertEqual(daemon.wait_for("unlock")[0], {"lock": request_id})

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
        with rlock.lock("k", client=client), mock.patch("rlock._request.PATIENCE", 0.02):
            ask("pause")
            try:
                for wait in (0, 0.01):
                    with self.assertRaisesRegex(rlock.UnavailableError, "does not answer"):
                        rlock.lock("j", wait=wait, client=client).acquire()
            finally:
                ask("continue")

    def test_silent_with_the_default_wait(self):
        hello = {**FakeDaemon.HELLO, "defaults": {**FakeDaemon.HELLO["defaults"], "wait_ms": 10}}
        with FakeDaemon({"hello": ("result", hello), "ping": ("result", "pong")}.get) as daemon:
            daemon.client.call("ping")
            with mock.patch.multiple("rlock._request", PATIENCE=0.02, GRACE=0.02):
                for act in (
                    rlock.lock("k", client=daemon.client).acquire,
                    lambda: daemon.client.call("lock", key="k"),
                    lambda: daemon.client.call("stats"),
                ):
                    self.assertRaisesRegex(rlock.UnavailableError, "does not answer", act)

    def test_silent_from_the_start(self):
        with FakeDaemon(lambda _: None) as daemon, mock.patch("rlock._request.PATIENCE", 0.02):
            with self.assertRaisesRegex(rlock.UnavailableError, "does not answer"):
                rlock.lock("k", client=daemon.client).acquire()

    def test_wait_is_shorter_than_a_round_trip(self):
        """A free key is granted, and a held one is not taken for an outage."""
        redis("SET", "held", "by-another-program")
        self.addCleanup(redis, "DEL", "held")
        redis("CLIENT", "PAUSE", 20)
        rlock.lock("k", wait=0.001).acquire().release()
        redis("CLIENT", "PAUSE", 20)
        self.assertRaises(rlock.WaitTimeoutError, rlock.lock("held", wait=0.001).acquire)

    def test_redis_that_hangs(self):
        """Nobody knows whether the lock is taken, so that is not said."""
        rlock.call("ping")
        ask("pause Redis")
        self.addCleanup(ask, "continue Redis")
        with self.assertRaisesRegex(rlock.UnavailableError, "no answer"):
            rlock.lock("k", wait=0.01).acquire()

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
