# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests what only rlock.testing does. test_double_and_daemon.py has the rest."""

import asyncio
import gc
import itertools
import logging
import os
import sys
import time
import traceback
import unittest
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from unittest import mock

from stage import LONG, rlock, wait_until

import rlock.testing
from rlock import FOREVER, compat

YEAR = 365 * 86400


class Double(unittest.TestCase):
    def setUp(self):
        self.threads = ThreadPoolExecutor(8)
        self.addCleanup(self.threads.shutdown)
        self.locks = rlock.testing.enable()
        self.addCleanup(self.locks.disable)

    def start(self, key, **options):
        return self.threads.submit(rlock.lock(key, **options).acquire)

    def wait_for_requests(self, n):
        wait_until(lambda: len(self.locks._sessions.broker._locks) == n)

    def test_futile_waits_are_cut_short(self):
        self.locks.make_busy("busy")
        rlock.lock("cooling", at_least=86400).acquire().release()
        patient = self.start("busy", wait=FOREVER)
        waits = [
            self.start("busy"),
            self.start("busy", wait=YEAR),
            self.start("cooling", wait=3600),
        ]
        for wait in waits:
            self.assertRaises(rlock.WaitTimeoutError, wait.result, LONG)
        self.locks.make_unavailable()
        for wait in [self.start("k"), self.start("k", wait=YEAR)]:
            self.assertRaises(rlock.UnavailableError, wait.result, LONG)
        self.assertRaises(compat.UnavailableError, compat.Lock(None, "k").acquire)
        self.locks.make_available()
        self.locks.make_free("busy")
        self.assertTrue(patient.result(LONG))

    def test_is_held_follows_the_controller(self):
        self.locks.make_busy("busy")
        for key in ("held", "lost"):
            rlock.lock(key).acquire()
        self.locks.lose("lost")
        self.threads.submit(rlock.lock("a", "busy", wait=FOREVER).acquire)
        self.wait_for_requests(3)
        answers = [rlock.is_held(key) for key in ("busy", "held", "lost", "a")]
        self.assertEqual(answers, [True, True, False, False])
        self.locks.make_unavailable()
        self.assertTrue(asyncio.run(rlock.is_held_async("held")))
        for key in ("busy", "free"):
            self.assertRaises(rlock.UnavailableError, rlock.is_held, key)

    def test_a_wait_outlasts_a_cooldown(self):
        rlock.lock("k", at_least=1.2).acquire().release()
        self.assertTrue(rlock.lock("k").acquire())

    def test_a_wait_times_out_while_the_clock_is_frozen(self):
        self.locks.make_busy("k")
        with mock.patch("time.monotonic", lambda: 5.0):
            with mock.patch("time.clock_gettime", lambda _: 5.0, create=True):
                self.assertRaises(rlock.WaitTimeoutError, rlock.lock("k", wait=0.01).acquire)

    def test_a_lock_stays_valid_if_a_test_moves_the_clock(self):
        lock = rlock.lock("k", ttl=86400, auto_refresh=False).acquire()
        with mock.patch("time.monotonic", itertools.count(100 * YEAR).__next__):
            self.assertTrue(lock.valid())

    def test_a_loss_is_reported_at_once(self):
        with self.assertRaises(rlock.LostError), rlock.lock("k") as lock:
            self.locks.lose("k")
            self.assertEqual((lock.lost.is_set(), lock.valid()), (True, False))

    def test_a_lock_is_renewed(self):
        with rlock.lock("k", ttl=0.1) as lock:
            self.assertRaises(rlock.WaitTimeoutError, rlock.lock("k", wait=0.2).acquire)
            self.assertEqual((lock.valid(), lock.at_risk), (True, False))

    def test_an_outage_ends_a_wait_of_the_drop_in(self):
        with rlock.lock("k"):
            wait = self.threads.submit(compat.Lock(None, "k").acquire)
            self.wait_for_requests(2)
            self.locks.make_unavailable()
            self.assertRaises(compat.UnavailableError, wait.result, LONG)

    def test_what_is_not_imitated(self):
        for what, act in [
            ("watch", lambda: next(rlock.watch("k"))),
            ("watch", lambda: asyncio.run(rlock.watch("k").__anext__())),
            ("'inspect'", lambda: rlock.call("inspect", key="k")),
            ("'lock'", lambda: rlock.Client().call("lock", key="k")),
            ("'ping'", lambda: asyncio.run(rlock.call_async("ping"))),
        ]:
            self.assertRaisesRegex(NotImplementedError, f"{what}.*rlock sandbox", act)

    def test_the_controller_names_the_key(self):
        with self.assertRaisesRegex(rlock.NotHeldError, r' \[key "k"\]$'):
            self.locks.lose("k")
        with rlock.lock("k"), self.assertRaisesRegex(rlock.HeldError, r' \[key "k"\]$'):
            self.locks.make_busy("k")

    def in_child(self, check):
        if not hasattr(os, "fork"):
            return
        pid = os.fork()
        if pid == 0:
            try:
                check()
                os._exit(0)
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(1)
        self.assertEqual(os.waitpid(pid, 0), (pid, 0))

    def test_a_forked_child_gets_an_empty_double(self):
        def lock_everything():
            with used, rlock.lock("busy", "cooling", wait=0):
                self.assertFalse(rlock.try_lock("used"))
                self.assertRaises(rlock.WaitTimeoutError, rlock.lock("busy", wait=0.01).acquire)
            self.locks.make_busy("busy")
            self.in_child(lambda: self.assertTrue(rlock.try_lock("busy")))

        def control():
            self.locks.make_busy("used")
            self.assertRaises(rlock.HeldError, used.acquire)
            self.locks.make_free("used")
            used.acquire()
            self.locks.disable()
            self.assertTrue(used.lost.is_set())

        used = rlock.lock("used", wait=0)
        used.acquire().release()
        rlock.lock("cooling", at_least=86400).acquire().release()
        self.locks.make_busy("busy")
        self.locks.make_unavailable()
        mutex = self.locks._sessions.broker.mutex
        with ThreadPoolExecutor(1) as thread:  # which the child lacks
            thread.submit(mutex.acquire).result()
            try:
                self.in_child(lock_everything)
                self.in_child(control)
            finally:
                thread.submit(mutex.release).result()
        self.locks.make_available()
        self.assertFalse(rlock.try_lock("busy"))

    def test_a_child_of_a_holder_is_refused(self):
        def check():
            self.assertFalse(lock.valid())
            for act in (rlock.lock("b").acquire, lock.refresh, self.locks.make_unavailable):
                self.assertRaisesRegex(NotImplementedError, "forked child", act)
            rlock.testing.enable()
            self.assertTrue(rlock.try_lock("k"))

        with rlock.lock("k") as lock:
            self.in_child(check)

    def test_enable_begins_anew(self):
        left_over = rlock.lock("a", wait=0).acquire()
        fence = left_over.fence
        self.locks.make_busy("b")
        wait = self.start("a", wait=FOREVER, client=rlock.Client())
        self.wait_for_requests(2)
        with rlock.testing.enable():
            self.assertRaisesRegex(rlock.UnavailableError, "disabled", wait.result, LONG)
            self.assertTrue(left_over.lost.is_set())
            self.assertRaisesRegex(RuntimeError, "replaced", self.locks.make_busy, "b")
            self.locks.disable()
            self.assertTrue(rlock.try_lock("b"))
            self.assertGreater(left_over.acquire().fence, fence)

    def test_no_socket_is_opened(self):
        events = []
        sys.addaudithook(lambda event, _: event.startswith("socket.") and events.append(event))
        with rlock.lock("k", client=rlock.Client()):
            self.assertRaises(rlock.WaitTimeoutError, rlock.lock("k", wait=0.01).acquire)
        self.assertEqual(events, [])

    def test_the_drop_in_does_not_warn_of_its_database(self):
        redis = SimpleNamespace(connection_pool=SimpleNamespace(connection_kwargs={"db": 3}))
        with mock.patch.object(logging.Logger, "handle") as log, compat.Lock(redis, "k"):
            log.assert_not_called()

    def test_a_finalizer_releases_during_a_grant(self):
        def steps():
            with rlock.lock("a"):
                yield

        garbage = [steps()]
        next(garbage[0])
        wait = self.start("a", wait=FOREVER)
        self.wait_for_requests(2)
        with mock.patch("rlock.testing._broker.now", lambda: garbage.clear() or time.monotonic()):
            self.assertTrue(rlock.try_lock("b"))
        self.assertTrue(wait.result(LONG))

    def test_nothing_is_kept(self):
        for i in range(10):
            with rlock.lock(f"a{i}", f"b{i}", client=rlock.Client()):
                self.assertFalse(rlock.try_lock("a", f"b{i}", "c"))
        gc.collect()
        broker = self.locks._sessions.broker
        self.assertEqual((broker._keys, broker._locks), ({}, {}))


if __name__ == "__main__":
    unittest.main()
