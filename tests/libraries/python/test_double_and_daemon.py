# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the same tests against rlock.testing and against a real daemon, so that the two cannot drift
apart. test_other_systems.py also runs OnDouble on a simulated Windows and macOS."""

import asyncio
import enum
import inspect
import itertools
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

from stage import DAY, LONG, Alone, Case, ask, rlock, state, wait_until

import rlock.compat.asyncio
import rlock.testing
from rlock import FOREVER, compat

HOUR = 3600
SHORT = 0.02  # a wait that is meant to time out

# These exist before any call of enable().
EARLY_LOCK = rlock.lock("early", wait=0)
EARLY_CLIENT = rlock.Client()


@rlock.lock(lambda key: key, wait=0)
def early_function(key):
    return not rlock.try_lock(key)


@rlock.lock(lambda key: key, wait=0)
async def early_coroutine(key):
    return not await rlock.try_lock_async(key)


class Number(enum.IntEnum):
    TWO = 2


# Options of a lock, and the message with which they are refused; None: they are valid.
OPTIONS = [
    ({"ttl": 0.099}, "ttl_ms must be an integer from 100 to 86400000"),
    ({"ttl": 86400}, None),
    ({"ttl": 86401}, "ttl_ms must be an integer from 100 to 86400000"),
    ({"ttl": FOREVER}, "ttl_ms must be an integer from 100 to 86400000"),
    ({"wait": 315360000, "max_hold": 315360000}, None),
    ({"wait": FOREVER, "max_hold": FOREVER}, None),
    ({"wait": 315360001}, "wait_ms must be an integer from 0 to 315360000000, or null"),
    ({"max_hold": 0}, "max_hold_ms must be an integer from 1 to 315360000000, or null"),
    ({"limit": 1e6, "permits": Number.TWO}, None),
    *[({"limit": n}, "limit must be an integer from 1 to 1000000") for n in (0, 1.5, True, "2")],
    ({"limit": 2, "permits": 0}, "permits must be an integer from 1 to 1000000"),
    ({"limit": 2, "permits": 3}, "permits must not be more than the limit"),
    ({"limit": 2, "shared": True}, "limit cannot be combined with mode"),
    ({"permits": 1}, "permits needs limit"),
    ({"at_least": 604801}, "at_least_ms must be an integer from 0 to 604800000"),
    ({"at_least": 0, "shared": True}, None),
    ({"at_least": 1, "shared": True}, "at_least_ms is allowed only for exclusive locks"),
    ({"at_least": 1, "limit": 1}, "at_least_ms is allowed only for exclusive locks"),
    ({"note": "é" * 128, "wanted": True, "fail_fast": True, "client": EARLY_CLIENT}, None),
    *[({"note": note}, "note must be a string of at most 256 bytes") for note in ("é" * 129, 5)],
    ({"auto_refresh": 0}, "auto_refresh must be true or false"),
    ({"fail_fast": None}, "fail_fast must be true or false"),
]

numbers = itertools.count()


class Behaviour:
    """`self.locks` is a controller. Each test has the new keys `self.a`, `self.b` and `self.c`."""

    def setUp(self):
        super().setUp()
        self.a, self.b, self.c = (f"{next(numbers):04}" for _ in range(3))
        self.threads = ThreadPoolExecutor(8)
        self.addCleanup(self.threads.shutdown)
        self.locks = self.open_controller()

    def start_waiting(self, *keys, **options):
        """Returns the future of a lock that is last in the queue."""
        n_waiting = self.count_waiters()
        future = self.threads.submit(rlock.lock(*keys, **{"wait": FOREVER, **options}).acquire)
        wait_until(lambda: self.count_waiters() > n_waiting)
        return future

    def refusal(self, kind, act, *args):
        with self.assertRaises(rlock.Error) as caught:
            act(*args)
        self.assertIs(type(caught.exception), kind)
        return caught.exception

    def assert_taken(self, *keys, **options):
        return self.refusal(rlock.HeldError, rlock.lock(*keys, wait=0, **options).acquire)

    def assert_free(self, *keys, **options):
        rlock.lock(*keys, wait=0, **options).acquire().release()

    def assert_lost(self, lock, *whys):
        self.assertTrue(lock.lost.wait(LONG))
        self.assertFalse(lock.valid())
        for act in (lock.refresh, lock.release):
            self.assertIn(self.refusal(rlock.LostError, act).data["why"], whys)

    # ---- kinds of locks ----

    def test_each_kind_excludes_the_others(self):
        kinds = [{}, {"shared": True}, {"limit": 2}]
        for first, second in itertools.product(kinds, kinds):
            with self.subTest(first=first, second=second), rlock.lock(self.a, **first):
                check = self.assert_free if first and first == second else self.assert_taken
                check(self.a, **second)
                self.assert_free(self.b, **second)

    def test_permits(self):
        with rlock.lock(self.a, limit=3, permits=2):
            self.assert_taken(self.a, limit=3, permits=2)
            with rlock.lock(self.a, limit=3):
                self.assert_taken(self.a, limit=3)
                self.assert_free(self.a, limit=4)

    def test_threads_and_tasks_exclude_each_other(self):
        alone, lock, fences = Alone(), rlock.lock(self.a, wait=LONG), []

        async def visit():
            for _ in range(5):
                async with lock:
                    with alone:
                        fences.append(lock.fence)
                        await asyncio.sleep(0)

        async def visit_in_tasks():
            await asyncio.gather(visit(), visit(), visit())

        def visit_in_thread():
            for _ in range(15):
                with lock, alone:
                    fences.append(lock.fence)
                    time.sleep(0)

        runs = [self.threads.submit(asyncio.run, visit_in_tasks()) for _ in range(2)]
        runs += [self.threads.submit(visit_in_thread) for _ in range(2)]
        for run in runs:
            run.result(LONG)
        self.assertEqual(alone.n_visits, 60)
        self.assertEqual(fences, sorted(set(fences)))
        self.assertTrue(2**32 < fences[0] < 2**53)

    def test_several_keys_are_all_or_none(self):
        with rlock.lock(self.b):
            self.assertEqual(self.assert_taken(self.c, self.b, self.a).data["key"], self.b)
            self.assert_free(self.a, self.c)
            waiter = self.start_waiting(self.c, self.b, self.a)
            wait_until(lambda: self.has_holder(self.a))  # it keeps the keys that come before b
            self.assert_taken(self.a)
            self.assert_free(self.c)
        lock = waiter.result(LONG)
        self.assertEqual(set(lock.fences), {self.a, self.b, self.c})
        self.assertEqual(lock.fence, lock.fences[self.c])
        lock.release()

    def test_objects_from_before(self):
        with EARLY_LOCK:
            self.assert_taken("early", client=EARLY_CLIENT)
        self.assertTrue(early_function(self.a))
        self.assertTrue(asyncio.run(early_coroutine(self.a)))
        self.locks.make_busy(self.b)
        self.refusal(rlock.HeldError, early_function, self.b)

    # ---- waiting ----

    def test_waits_are_served_in_order(self):
        holder = rlock.lock(self.a, shared=True).acquire()
        kinds = [{}, {"shared": True}, {"shared": True}, {"limit": 2, "permits": 2}, {"limit": 2}]
        waiters = [self.start_waiting(self.a, **kind) for kind in kinds]
        self.assert_taken(self.a, shared=True)
        holder.release()
        for n_together in (1, 2, 1, 1):
            held = [waiters.pop(0).result(LONG) for _ in range(n_together)]
            self.assertEqual(self.count_waiters(), len(waiters))
            for lock in held:
                lock.release()

    def test_refusals_name_the_holder(self):
        with rlock.lock(self.a, note="old") as lock:
            lock.refresh(note="new")
            late = self.refusal(rlock.DeadlockError, rlock.lock(self.a, wait=SHORT).acquire)
            self.assertEqual((late.reason, late.data["cause"]), ("timeout", "held"))
            for error in (late, self.assert_taken(self.a)):
                self.assertEqual((error.data["key"], error.holder["note"]), (self.a, "new"))
                self.assertLessEqual({"host", "user", "pid", "held_ms"}, set(error.holder))

    def test_a_wait_for_a_holder_lasts_for_its_whole_time(self):
        with rlock.lock(self.a):
            began_at = time.monotonic()
            self.refusal(rlock.DeadlockError, rlock.lock(self.a, wait=1.1).acquire)
            self.assertGreater(time.monotonic() - began_at, 1.09)

    def test_a_cancelled_wait_lets_the_next_one_pass(self):
        async def cancel_a_wait():
            writer = asyncio.ensure_future(rlock.lock(self.a, wait=FOREVER).acquire_async())
            while not self.count_waiters():
                await asyncio.sleep(0.001)
            reader = self.start_waiting(self.a, shared=True)
            writer.cancel()
            (await asyncio.wrap_future(reader)).release()

        with rlock.lock(self.a, shared=True):
            asyncio.run(cancel_a_wait())
        self.assert_free(self.a)

    def test_polling_lets_other_tasks_run(self):
        async def poll():
            holder = await rlock.lock(self.a).acquire_async()
            asyncio.get_running_loop().call_soon(holder.release)
            give_up_at = time.monotonic() + LONG
            while not (lock := await rlock.try_lock_async(self.a)):
                self.assertLess(time.monotonic(), give_up_at)
            await lock.release_async()

        asyncio.run(poll())

    def test_a_block_does_not_wait_for_itself(self):
        with rlock.lock(self.a), self.assertRaises(rlock.DeadlockError), rlock.lock(self.a):
            pass

    def test_wanted(self):
        with rlock.lock(self.a, wanted=True) as lock:
            self.assert_taken(self.a)
            self.assertFalse(lock.wanted.is_set())
            first, second = self.start_waiting(self.a, wanted=True), self.start_waiting(self.a)
            self.assertTrue(lock.wanted.wait(LONG))
        self.assertTrue(first.result(LONG).wanted.wait(LONG))
        first.result().release()
        second.result(LONG).release()

    def test_close_ends_the_locks_of_one_client(self):
        client = rlock.Client()
        lock = rlock.lock(self.a, client=client).acquire()
        with rlock.lock(self.b):
            waiter = self.start_waiting(self.b, client=client)
            client.close()
            self.refusal(rlock.UnavailableError, waiter.result, LONG)
        data = self.refusal(rlock.LostError, lock.release).data
        self.assertEqual(data, {"why": "closed", "key": self.a})
        self.assert_free(self.a, self.b, client=client)
        client.close()

    def test_close_leaves_a_block_its_lock(self):
        client = rlock.Client()
        with rlock.lock(self.a, client=client) as lock:
            rlock.lock(self.b, client=client).acquire()
            client.close()
            self.assertTrue(lock.valid())
            self.assert_taken(self.a)
            self.assert_free(self.b)
        self.assert_free(self.a)

    def test_grant_that_the_caller_has_not_got_leaves_no_cooldown(self):
        job = rlock.job(self.b, once_per=DAY)(list)
        for act in (rlock.lock(self.a, at_least=HOUR).acquire, job):
            with mock.patch("rlock._request.Claim.result", side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, act)
        rlock.lock(self.a, self.b, wait=LONG).acquire().release()

    def test_drop_in_keeps_its_timeout_after_close(self):
        for key, timeout in ((self.a, HOUR), (self.b, 0.1)):
            self.assertTrue(compat.Lock(None, key, timeout=timeout).acquire())
        rlock._client.default_client().close()
        rlock.lock(self.b, wait=LONG).acquire().release()
        self.assert_taken(self.a)
        self.locks.make_free(self.a)

    def test_errors_name_their_keys(self):
        def check(kind, act, suffix, key):
            error = self.refusal(kind, act)
            self.assertEqual((str(error)[-len(suffix) :], error.data["key"]), (suffix, key))

        one, both = f' [key "{self.a}"]', f' [keys "{self.b}", "{self.a}"]'
        lock = rlock.lock(self.a).acquire()
        check(rlock.HeldError, rlock.lock(self.a, wait=0).acquire, one, self.a)
        check(rlock.DeadlockError, rlock.lock(self.a, wait=SHORT).acquire, one, self.a)
        check(rlock.HeldError, rlock.lock(self.b, self.a, wait=0).acquire, both, self.a)
        self.locks.lose(self.a)
        self.assertTrue(lock.lost.wait(LONG))
        for act in (lock.refresh, lock.release):
            check(rlock.LostError, act, f"forced{one}", self.a)
        lock = rlock.lock(self.b, self.a, wait=LONG).acquire()
        self.locks.lose(self.a)
        self.assertTrue(lock.lost.wait(LONG))
        check(rlock.LostError, lock.release, both, self.a)
        client = rlock.Client()
        lock = rlock.lock(self.b, self.a, wait=LONG, client=client).acquire()
        waiter = self.start_waiting(self.a, client=client)
        client.close()
        check(rlock.UnavailableError, lambda: waiter.result(LONG), one, self.a)
        self.assertTrue(str(self.refusal(rlock.LostError, lock.release)).endswith(both))

    # ---- cooldowns ----

    def test_cooldowns(self):
        rlock.lock(self.a, at_least=HOUR).acquire().release()
        with rlock.lock(self.b) as lock:
            lock.rest(HOUR)
        for key in (self.a, self.b):
            self.assertIsNone(self.assert_taken(key, shared=True).holder)
            self.refusal(rlock.WaitTimeoutError, rlock.lock(key, wait=SHORT).acquire)
            self.locks.make_free(key)
            self.assert_free(key)

    def test_a_cooldown_ends(self):
        began_at = time.monotonic()
        rlock.lock(self.a, at_least=0.2).acquire().release()
        with rlock.lock(self.a, wait=LONG):
            self.assertGreater(time.monotonic() - began_at, 0.19)

    def test_rest_without_a_cooldown(self):
        with rlock.lock(self.a, shared=True) as lock:
            lock.rest(HOUR)
        lock = rlock.lock(self.b).acquire()
        lock.rest(1000 * HOUR)
        self.assertIn("at_least_ms", str(self.refusal(rlock.Error, lock.release)))
        lock = rlock.lock(self.c, at_least=HOUR).acquire()
        lock.rest(HOUR)
        self.locks.lose(self.c)
        self.assert_lost(lock, "forced")
        self.assert_free(self.a, self.b, self.c)

    # ---- losses ----

    def test_lose(self):
        readers = [rlock.lock(self.a, shared=True).acquire() for _ in range(2)]
        writer = self.start_waiting(self.a)
        self.locks.lose(self.a)
        successor = writer.result(LONG)
        for reader in readers:
            self.assert_lost(reader, "forced")
            self.assertGreater(successor.fence, reader.fence)
        self.assert_taken(self.a)
        successor.release()
        self.refusal(rlock.NotHeldError, self.locks.lose, self.b)

    def test_lose_one_of_several_keys(self):
        lock = rlock.lock(self.a, self.b).acquire()
        self.locks.lose(self.a)
        self.assertTrue(lock.lost.wait(LONG))
        self.assert_taken(self.b)
        self.assert_lost(lock, "forced")
        self.assert_free(self.a, self.b)

    def test_a_loss_cancels_the_task(self):
        async def work():
            async with rlock.lock(self.a):
                self.locks.lose(self.a)
                await asyncio.sleep(LONG)
                self.fail("the task was not cancelled")

        self.refusal(rlock.LostError, asyncio.run, work())

    def test_max_hold(self):
        lock = rlock.lock(self.a, max_hold=SHORT, ttl=HOUR).acquire()
        self.assertTrue(lock.lost.wait(LONG))
        self.assert_taken(self.a)
        self.assert_lost(lock, "max_hold")
        self.assert_free(self.a)

    def test_a_holder_that_hangs_is_passed_over(self):
        for options in ({"max_hold": SHORT}, {"auto_refresh": False}):
            lock = rlock.lock(self.a, ttl=0.2, **options).acquire()
            with rlock.lock(self.a, wait=LONG):
                self.assertTrue(lock.lost.wait(LONG))
                self.refusal(rlock.LostError, lock.release)

    def test_refresh_changes_the_ttl(self):
        lock = rlock.lock(self.a, ttl=HOUR, auto_refresh=False).acquire()
        self.assertIn("ttl_ms", str(self.refusal(rlock.Error, lock.refresh, 0.01)))
        self.assertTrue(lock.valid())
        with suppress(rlock.NotHeldError):  # on a slow machine, the ttl can end before the reply
            lock.refresh(ttl=1)
        self.assert_lost(lock, "ttl", "expired")  # the library's clock can be ahead of the message

    # ---- busy keys and outages ----

    def test_a_busy_key(self):
        self.locks.make_busy(self.a)
        self.assertFalse(rlock.try_lock(self.a, shared=True))
        self.assertLessEqual({"host", "user", "pid"}, set(self.assert_taken(self.a).holder))
        self.refusal(rlock.WaitTimeoutError, rlock.lock(self.a, wait=SHORT).acquire)
        waiter = self.start_waiting(self.a)
        self.locks.make_free(self.a)
        waiter.result(LONG).release()

    def test_an_outage(self):
        kept = rlock.lock(self.a, ttl=HOUR).acquire()
        self.locks.make_unavailable()
        failures = [
            self.threads.submit(rlock.lock(f"{self.c}/{i}", **options).acquire)
            for i, options in enumerate(
                [{"wait": 0}, {"wait": SHORT}, {"wait": FOREVER, "fail_fast": True}]
            )
        ]
        failures.append(self.threads.submit(kept.refresh))
        for failure in failures:
            error = self.refusal(rlock.UnavailableError, failure.result, LONG)
            self.assertEqual(error.reason, "unavailable")
        self.assertRaises(
            compat.UnavailableError, compat.Lock(None, self.c).acquire, blocking=False
        )
        waiter = self.start_waiting(self.b)
        self.locks.make_available()
        waiter.result(LONG).release()
        self.assertTrue(kept.valid())
        kept.release()

    def test_in_an_outage_a_holder_of_this_host_counts_first(self):
        with rlock.lock(self.a, ttl=HOUR):
            waiter = self.start_waiting(self.a, fail_fast=True)
            self.locks.make_unavailable()
            self.assertFalse(rlock.try_lock(self.a))
            began_at = time.monotonic()
            late = rlock.lock(self.a, wait=1.1, fail_fast=True)
            self.refusal(rlock.DeadlockError, late.acquire)
            self.assertGreater(time.monotonic() - began_at, 1.09)
            self.assertFalse(waiter.done())
        self.refusal(rlock.UnavailableError, waiter.result, LONG)

    def test_a_lock_expires_in_a_long_outage(self):
        lock = rlock.lock(self.a, ttl=1).acquire()
        self.locks.make_unavailable()
        wait_until(lambda: lock.at_risk)
        self.assert_lost(lock, "expired")

    # ---- scheduled jobs ----

    def test_a_job_runs_once_in_its_period(self):
        class Shop:
            @rlock.job(self.a, once_per=DAY)
            def report(self, name):
                return name, self.report("while it runs")

            @rlock.job(self.b, once_per=DAY)
            async def count(self, name):
                return name, await self.count("while it runs")

        for call in (Shop().report, lambda name: asyncio.run(Shop().count(name=name))):
            self.assertEqual([call("first"), call("second")], [("first", None), None])
        self.locks.make_free(self.a)
        self.assertEqual(Shop().report("again"), ("again", None))

    def test_a_failed_job_is_repeated_only_with_on_success(self):
        for key, on_success, result in ((self.a, False, None), (self.b, True, 7)):
            job = rlock.job(key, once_per=DAY, on_success=on_success)(int)
            self.assertRaises(ValueError, job, "no number")
            self.assertEqual([job("7"), job("8")], [result, None])

    def test_a_job_skips_a_busy_key_but_reports_an_outage(self):
        self.locks.make_busy(self.a)
        self.assertIsNone(rlock.job(self.a, once_per=DAY)(self.fail)())
        self.locks.make_unavailable()
        self.refusal(rlock.UnavailableError, rlock.job(self.b, once_per=1)(self.fail))

    def test_a_job_that_loses_its_lock(self):
        hangs = rlock.job(self.a, once_per=DAY, max_hold=SHORT)(asyncio.sleep)
        self.refusal(rlock.LostError, asyncio.run, hangs(LONG))
        self.refusal(rlock.LostError, rlock.job(self.b, once_per=DAY)(self.locks.lose), self.b)

    # ---- arguments ----

    def test_options(self):
        tested = {name for options, _ in OPTIONS for name in options}
        self.assertEqual(tested, set(inspect.signature(rlock.lock).parameters) - {"keys"})
        for options, message in OPTIONS:
            with self.subTest(options):
                lock = rlock.lock(self.a, **options)
                if message is None:
                    lock.acquire().release()
                else:
                    error = self.refusal(rlock.Error, lock.acquire)
                    self.assertEqual((error.reason, str(error)), ("invalid_params", message))

    def test_keys(self):
        self.assert_free("é" * 256)
        self.assert_free(*map(str, range(32)))
        bad = ["", "é" * 257, "a\n", "a\x7f", "a\x85", "rlockd:a"]
        for keys in [*([key] for key in bad), *([key, "b"] for key in bad), map(str, range(33))]:
            error = self.refusal(rlock.Error, rlock.lock(*keys).acquire)
            self.assertEqual(error.reason, "invalid_params")

    # ---- rlock.compat ----

    def test_drop_in(self):
        lock, other = compat.Lock(None, self.a, timeout=HOUR), compat.Lock(None, self.a)
        self.assertFalse(lock.locked())
        with lock:
            self.assertEqual((lock.owned(), other.owned(), other.locked()), (True, False, True))
            self.assertFalse(other.acquire(blocking=False))
            self.assertFalse(other.acquire(blocking_timeout=SHORT))
            self.assertTrue(lock.extend(HOUR) and lock.reacquire())
        with self.assertRaises(compat.LockNotOwnedError), other:
            self.locks.lose(self.a)
            wait_until(lambda: not other.owned())

    def test_drop_in_times_out(self):
        lock = compat.Lock(None, self.a, timeout=0.2)
        lock.acquire()
        with compat.Lock(None, self.a):
            self.assertRaises(compat.LockNotOwnedError, lock.release)

    def test_drop_in_for_asyncio(self):
        async def use():
            async with compat.asyncio.Lock(None, self.a, timeout=HOUR) as lock:
                self.assertTrue(await lock.owned() and await lock.locked() and await lock.extend(1))
            self.locks.make_busy(self.b)
            busy = compat.asyncio.Lock(None, self.b, blocking_timeout=SHORT)
            self.assertEqual((await busy.acquire(), await busy.locked()), (False, True))

        asyncio.run(use())


class OnDouble(Behaviour, unittest.TestCase):
    def open_controller(self):
        locks = rlock.testing.enable()
        self.addCleanup(locks.disable)
        self.broker = locks._sessions.broker
        return locks

    def count_waiters(self):
        with self.broker.mutex:
            return sum(len(key.queue) for key in self.broker._keys.values())

    def has_holder(self, key):
        with self.broker.mutex:
            return bool(self.broker._keys[key].holders)


class RealController:
    """Does to a real daemon what rlock.testing.Controller does to the double."""

    def __init__(self):
        self._other = rlock.Client()
        self._is_redis_paused = False

    def make_busy(self, key):
        self._other.call("lock", key=key)

    def make_free(self, key):
        self._other.call("force_unlock", key=key, now=True)

    def lose(self, key):
        self._other.call("force_unlock", key=key, now=True)

    def make_unavailable(self):
        self._is_redis_paused = True
        ask("pause Redis")

    def make_available(self):
        self._is_redis_paused = False
        ask("continue Redis")
        rlock.lock(f"probe/{next(numbers)}", wait=LONG).acquire().release()

    def disable(self):
        if self._is_redis_paused:
            self.make_available()
        self._other.close()


class OnDaemon(Behaviour, Case):
    def open_controller(self):
        locks = RealController()
        self.addCleanup(locks.disable)
        return locks

    def count_waiters(self):
        return rlock.call("stats")["claims_waiting"]

    def has_holder(self, key):
        return state(key) == "held"

    def test_the_double_has_the_same_defaults(self):
        """The double runs in real time, so its defaults are too long to wait for."""
        defaults = rlock.call("hello")["defaults"]
        self.assertEqual(rlock.testing._broker._DEFAULT_WAIT_MS, defaults["wait_ms"])
        with rlock.testing.enable(), rlock.lock(self.a) as lock:
            self.assertEqual(lock._latest.ttl * 1000, defaults["ttl_ms"])

    def test_the_double_is_used_only_while_it_is_enabled(self):
        with rlock.lock(self.a) as real:
            with rlock.testing.enable() as locks:
                self.assert_free(self.a)
                locks.make_busy(self.b)
                EARLY_LOCK.acquire()
                real.refresh()
            self.assert_taken(self.a)
            self.assertTrue(early_function(self.b))
            with EARLY_LOCK:
                self.assertEqual(state("early"), "held")


if __name__ == "__main__":
    unittest.main()
