# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests what happens after a ttl has passed. The module's clock stands still until a test advances
it, and the daemon's clock jumps ahead."""

import asyncio
import gc
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import DAY, LONG, Case, FakeDaemon, ask, example, redis, rlock, state, wait_until

from rlock import compat

TTL = 60


class VirtualTime(Case):
    now = time.clock_gettime(time.CLOCK_BOOTTIME)
    is_running = threading.Event()  # cleared while the module's threads are paused

    @classmethod
    def setUpClass(cls):
        wait = rlock._keeper.Keeper._wait

        def wait_briefly(keeper, seconds, *args):
            """Lets the module's threads notice that the clock has moved."""
            wait(keeper, min(seconds, 0.005), *args)
            cls.is_running.wait()

        cls.is_running.set()
        mock.patch("time.clock_gettime", lambda _: cls.now).start()
        mock.patch("rlock._keeper.Keeper._wait", wait_briefly).start()

    def pass_here(self, seconds):
        VirtualTime.now += seconds

    def pass_everywhere(self, seconds):
        ask(f"pass {seconds * 1000}")
        self.pass_here(seconds)

    def test_locks_survive_a_pause(self):
        """The pause is longer than the ttl, and the reports of renewals fill the socket."""
        client = self.open_client()
        locks = [rlock.lock(f"{i:500}", ttl=TTL, client=client).acquire() for i in range(300)]
        self.is_running.clear()
        self.pass_everywhere(3 * TTL)
        self.is_running.set()
        wait_until(lambda: all(lock.valid() or lock.lost.is_set() for lock in locks))
        for lock in locks:
            lock.release()

    def test_daemon_is_silent_while_a_lock_is_held(self):
        lock = rlock.lock("k", ttl=100 * TTL, client=self.open_client()).acquire()
        ask("pause")
        try:
            self.pass_here(80 * TTL)
            wait_until(lambda: lock.at_risk)
            self.assertTrue(lock.valid())
            self.pass_here(20 * TTL)
            self.assertTrue(lock.lost.wait(LONG))
        finally:
            ask("continue")
        self.assertRaisesRegex(rlock.LostError, "expired", lock.release)

    def test_job_outlasts_the_grace_without_its_daemon(self):
        def work():
            session = client._open()
            (claim,) = session._held_claims()
            with mock.patch.object(session, "path", session.path + ".missing"):
                session._change(session._disconnect)
                wait_until(lambda: session.fault)
                self.pass_here(100)
                session.give_up()
                session.check_deadlines()
                self.assertTrue(claim.is_valid())
            wait_until(lambda: session.connection)
            return "done"

        client = self.open_client()
        self.assertEqual(rlock.job("job", once_per=DAY, client=client)(work)(), "done")

    def call_without_daemon(self, client, *calls):
        """Hides the client's daemon, and returns a future for each call once it waits."""
        session, pool = client._open(), ThreadPoolExecutor()
        self.addCleanup(pool.shutdown, wait=False)
        session.path += ".missing"
        session._change(session._disconnect)
        futures = [pool.submit(call) for call in calls]
        wait_until(lambda: session.fault and len(session.waiting) == len(calls))
        return futures

    def call_job_beyond_the_grace(self, client):
        """Returns the future of a call that has waited for its daemon for 179 seconds."""
        client.call("ping")
        job = rlock.job(self.id(), once_per=DAY, client=client)(lambda: "done")
        lock = rlock.lock("k", wait=rlock.FOREVER, client=client)
        tick, other = self.call_without_daemon(client, job, lock.acquire)
        self.pass_here(61)
        self.assertRaises(rlock.UnavailableError, other.result, LONG)
        self.pass_here(118)
        client._open().check_deadlines()
        return tick

    def test_job_waits_three_minutes_for_its_daemon(self):
        client = self.open_client()
        tick = self.call_job_beyond_the_grace(client)
        client._open().path = client.path
        self.assertEqual(tick.result(LONG), "done")

    def test_job_fails_after_its_wait_for_the_daemon(self):
        tick = self.call_job_beyond_the_grace(self.open_client())
        self.pass_here(1.1 + rlock._request.PATIENCE)
        self.assertRaisesRegex(rlock.UnavailableError, "no rlockd at", tick.result, LONG)

    def test_job_in_asyncio_waits_even_if_it_was_never_connected(self):
        async def work():
            return "done"

        path = rlock.Client().path
        client = self.open_hasty_client(path + ".missing")
        job = rlock.job(self.id(), once_per=DAY, client=client)(work)
        with ThreadPoolExecutor() as pool:
            tick = pool.submit(asyncio.run, job())
            wait_until(lambda: client._open().fault)
            self.pass_here(179)
            client._open().give_up()
            client._open().fail_late_jobs()
            client._open().path = path
            self.assertEqual(tick.result(LONG), "done")

    def open_hasty_client(self, path=None, timeout=0.3):
        client = rlock.Client(path, timeout)
        self.addCleanup(client.close)
        return client

    def start_calls(self, client, *calls):
        """Returns a future for each call once it waits."""
        session, pool = client._open(), ThreadPoolExecutor(len(calls))
        self.addCleanup(pool.shutdown, wait=False)
        n_waiting = len(session.waiting) + len(calls)
        futures = [pool.submit(call) for call in calls]
        wait_until(lambda: len(session.waiting) == n_waiting)
        return futures

    def expect_failures_after(self, seconds, client, failing, waiting=()):
        self.pass_here(seconds)
        for future in failing:
            self.assertRaises(rlock.UnavailableError, future.result, LONG)
        client._open().check_deadlines()
        self.assertEqual(len(client._open().waiting), len(waiting))
        self.assertTrue(all(request.reply is None for request in client._open().waiting))

    def test_timeout_limits_requests_but_no_job_lock_or_release(self):
        client = self.open_hasty_client()
        kept = rlock.lock("kept", ttl=100 * TTL, client=client).acquire()
        released = rlock.lock("released", ttl=100 * TTL, client=client).acquire()
        ask("pause")
        try:
            *hasty, waiter, job, release = self.start_calls(
                client,
                rlock.lock("tried", wait=0, at_least=DAY, client=client).acquire,
                lambda: rlock.is_held("k", client),
                lambda: client.call("ping"),
                kept.refresh,
                rlock.lock("awaited", wait=2, client=client).acquire,
                rlock.job(self.id(), once_per=DAY, client=client)(lambda: "done"),
                released.release,
            )
            self.expect_failures_after(0.29, client, [], [*hasty, waiter, job, release])
            self.expect_failures_after(0.02, client, hasty, [waiter, job, release])
            self.expect_failures_after(2, client, [waiter], [job, release])
        finally:
            ask("continue")
        self.assertEqual((job.result(LONG), release.result(LONG)), ("done", None))
        wait_until(lambda: set(map(state, ["tried", "awaited", "released"])) == {"free"})
        kept.release()

    def test_timeout_of_a_client_that_was_never_connected(self):
        client = self.open_hasty_client("/nowhere")
        lock, job = self.start_calls(
            client,
            rlock.lock("k", wait=rlock.FOREVER, client=client).acquire,
            rlock.job("k", once_per=1, client=client)(list),  # waits for at least five seconds
        )
        wait_until(lambda: client._open().fault)
        self.expect_failures_after(0.31, client, [lock], [job])
        self.expect_failures_after(5, client, [job])

    def test_long_timeout_outlasts_the_start_of_the_daemon(self):
        path = rlock.Client().path
        client = self.open_hasty_client(path + ".missing", timeout=20)
        with rlock.lock("k", ttl=100 * TTL):
            lock = rlock.lock("k", wait=rlock.FOREVER, client=client)
            waiter, job = self.start_calls(
                client, lock.acquire, rlock.job("job", once_per=30, client=client)(list)
            )
            wait_until(lambda: client._open().fault)
            self.expect_failures_after(19, client, [job], [waiter])
            client._open().path = path
            self.wait_for_waiters(1)
            self.expect_failures_after(10, client, [], [waiter])
        waiter.result(LONG).release()

    def test_timeout_does_not_delay_a_final_refusal_of_hello(self):
        refusal = {"message": "no name", "data": {"reason": "invalid_params"}}
        with FakeDaemon(lambda _: ("error", refusal)) as daemon:
            client = self.open_hasty_client(daemon.client.path)
            self.assertRaisesRegex(rlock.UnavailableError, "no name", rlock.is_held, "k", client)

    def test_short_lock_of_the_readme(self):
        def hang():
            for _ in range(2 + 5 + 1):
                self.pass_everywhere(1)
            states.append(state("cache/prices"))

        states = []
        with self.assertRaises(rlock.LostError):
            exec(example("python-short"), {"rlock": rlock, "fill_cache": hang})
        self.assertEqual(states, ["free"])

    def test_drop_in_keeps_its_key_until_the_very_end(self):
        """The holder's validity ends 1% earlier."""
        session = rlock._client.default_client()._open()
        self.assertTrue(compat.Lock(None, "once", timeout=1000).acquire())
        for seconds, is_free in ((995, False), (6, True)):
            self.pass_everywhere(seconds)
            for _ in range(3):  # the doubt, the loss, and what follows it
                session.check_deadlines()
                rlock.call("ping")
            self.assertEqual(redis("EXISTS", "once") == ":0", is_free)

    def test_other_keys_of_an_expired_lock(self):
        client = self.open_client()
        lock = rlock.lock("a", "b", ttl=TTL, client=client).acquire()
        rlock.call("force_unlock", key="a")
        self.assertTrue(lock.lost.wait(LONG))
        self.pass_everywhere(2 * TTL)
        client._open().check_deadlines()
        client.call("ping")  # the daemon has read what the module has sent at the deadline
        self.assertEqual((state("a"), state("b")), ("free", "held"))
        self.assertRaises(rlock.LostError, lock.release)
        wait_until(lambda: state("b") == "free")

    def test_dropped_client_keeps_its_locks(self):
        rlock.call("ping")
        threads = set(threading.enumerate())
        rlock.lock("a", client=rlock.Client(), ttl=TTL).acquire()
        rlock.Client().call("lock", key="b", ttl_ms=TTL * 1000)
        keepers = set(threading.enumerate()) - threads
        gc.collect()
        self.pass_everywhere(TTL)
        for key in "ab":
            self.assertEqual(state(key), "held")
            rlock.call("force_unlock", key=key)
        self.pass_everywhere(2 * TTL)
        wait_until(lambda: not any(keeper.is_alive() for keeper in keepers))


if __name__ == "__main__":
    unittest.main()
