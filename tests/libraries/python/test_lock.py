# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the module rlock in threads and processes."""

import gc
import os
import pickle
import signal
import socket
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import LONG, Alone, Case, FakeDaemon, Interrupted
from stage import hold, interrupt_after, redis, rlock, wait_until


class Lock(Case):
    def test_block(self):
        with rlock.lock("k", wait=LONG) as l:
            self.assertTrue(l.valid())
            self.assertFalse(l.lost.is_set())
            self.assertEqual(redis("EXISTS", "k"), ":1")
            first = l.fence
        self.assertFalse(l.valid())
        wait_until(lambda: redis("EXISTS", "k") == ":0")
        with l:
            self.assertGreater(l.fence, first)

    def test_somebody_else_has_it(self):
        with rlock.lock("k"):
            with self.assertRaises(rlock.HeldError):
                rlock.lock("k", wait=0).acquire()
            for wait in 0.02, 1e-9:  # which is over when the daemon hears of it
                with self.assertRaises(TimeoutError) as caught:
                    rlock.lock("k", wait=wait).acquire()
                self.assertEqual(caught.exception.reason, "timeout")
        with rlock.try_lock("k"):
            pass

    def test_refusal_names_holder(self):
        with rlock.lock("k", note="nightly"):
            for wait, error in (0, rlock.HeldError), (0.02, rlock.WaitTimeoutError):
                with self.assertRaises(error) as caught:
                    rlock.lock("k", wait=wait).acquire()
                holder = caught.exception.holder
                self.assertEqual((holder["pid"], holder["note"]), (os.getpid(), "nightly"))
                who = f"(pid {os.getpid()} of {holder['user']} on {socket.gethostname()})"
                self.assertIn(who, str(caught.exception))
        self.assertIsNone(rlock.Error("text", "held").holder)

    def test_try_lock(self):
        l = rlock.try_lock("k")
        self.assertTrue(l)
        self.assertFalse(rlock.try_lock("k"))
        with self.assertRaises(rlock.HeldError), rlock.try_lock("k"):
            self.fail("it is held")
        with l:
            self.assertTrue(l.valid())
        self.assertFalse(l)
        l = rlock.try_lock("k")
        l.release()
        with l:  # taken once more
            self.assertTrue(l)
        with rlock.try_lock("k") as l, self.assertRaisesRegex(rlock.Error, "already"):
            l.acquire()

    def test_function(self):
        place = Alone()

        @rlock.lock("k")
        def visit(by):
            """Of its own."""
            with place:
                return by + 1

        with ThreadPoolExecutor(8) as threads:
            self.assertEqual(list(threads.map(visit, range(40))), list(range(1, 41)))
        self.assertEqual(visit.__doc__, "Of its own.")

    def test_options(self):
        with rlock.lock("k", ttl=20, note="reprint", max_hold=rlock.FOREVER) as l:
            seen = rlock.call("inspect", key="k")
            self.assertEqual(seen["holder"]["note"], "reprint")
            self.assertEqual(seen["lease"]["ttl_ms"], 20000)
            l.refresh(ttl=40)
            self.assertEqual(rlock.call("inspect", key="k")["lease"]["ttl_ms"], 40000)
            self.assertTrue(l.valid())
        with self.assertRaisesRegex(rlock.Error, "ttl_ms must be") as caught:
            rlock.lock("k", ttl=0.01).acquire()
        self.assertEqual(caught.exception.reason, "invalid_params")

    def test_what_no_line_can_say(self):
        with rlock.lock("k") as l:
            for key in ("a\0b", "a\ud800b", "long" * 20000):
                with self.assertRaises(rlock.Error):
                    rlock.lock(key).acquire()
            l.refresh()
            self.assertTrue(l.valid())

    def test_wanted(self):
        with rlock.lock("k", wanted=True) as held:
            self.assertFalse(held.wanted.is_set())
            other = threading.Thread(target=lambda: rlock.lock("k", wait=LONG).acquire().release())
            other.start()
            self.assertTrue(held.wanted.wait(LONG))
            self.assertTrue(held.valid())
        other.join(LONG)

    def test_watch(self):
        watch = rlock.watch("k")
        self.assertIsNone(next(watch))
        with rlock.lock("k") as held:
            self.assertEqual(next(watch)["fence"], held.fence)
            held.refresh(note="http://a")
            self.assertEqual(next(watch)["note"], "http://a")
        self.assertIsNone(next(watch))

    def test_lost(self):
        with self.assertRaises(rlock.LostError) as caught:
            with rlock.lock("k") as l:
                rlock.call("force_unlock", key="k")
                self.assertTrue(l.lost.wait(LONG))
                self.assertFalse(l.valid())
        self.assertEqual(caught.exception.data["why"], "forced")
        with self.assertRaises(ZeroDivisionError), rlock.lock("k") as l:
            rlock.call("force_unlock", key="k")
            self.assertTrue(l.lost.wait(LONG))
            l.fence // 0

    def test_taken_away_in_time(self):
        """The next one need not wait for the end of the lease."""
        with self.assertRaises(rlock.LostError):
            with rlock.lock("k", ttl=3600, max_hold=0.02) as l:
                self.assertTrue(l.lost.wait(LONG))
        with rlock.lock("k", wait=LONG, auto_refresh=False) as l:
            l.refresh(ttl=20)

    def test_refresh_of_what_is_gone(self):
        with self.assertRaises(rlock.LostError), rlock.lock("k") as l:
            redis("DEL", "k")
            with self.assertRaises(rlock.NotHeldError):
                l.refresh()
            self.assertTrue(l.lost.wait(LONG))

    def test_release_without_auto_refresh_reports_a_loss(self):
        for command, why, *value in (["DEL", "deleted"], ["SET", "taken", "of-another-program"]):
            with self.assertRaisesRegex(rlock.LostError, why):
                with rlock.lock(f"k/{command}", auto_refresh=False):
                    redis(command, f"k/{command}", *value)

    def test_misuse(self):
        l = rlock.lock("k")
        self.assertFalse(l)
        with self.assertRaisesRegex(rlock.NotHeldError, "never taken"):
            l.release()
        with l, self.assertRaisesRegex(rlock.Error, "already"):
            l.acquire()
        for act in (l.release, l.refresh, lambda: l.refresh(ttl=10)):
            with self.assertRaises(rlock.NotHeldError):
                act()
        with self.assertRaises(TypeError):
            rlock.lock(b"k")
        with self.assertRaises(TypeError):
            rlock.call("inspect", key=b"k")

    def test_interrupted(self):
        """A signal ends the wait, and neither the claim nor a grant stays behind."""
        for seconds in (0.01, 0.002, 0.0005):
            with rlock.lock("k"), self.assertRaises(Interrupted):
                interrupt_after(seconds, rlock.lock("k").acquire)
            wait_until(self.is_quiet)
        for i in range(200):  # at each moment of taking a lock that is free
            with self.assertRaises(Interrupted):
                interrupt_after(1e-6 + i * 5e-6, lambda: hold(rlock.lock("k")))

    def test_call_interrupted(self):
        """The request of call() is withdrawn, too. A grant that comes all the same is unlocked."""

        def interrupt(*_):
            if any(request["method"] == "lock" for request in daemon.requests):
                signal.setitimer(signal.ITIMER_REAL, 0)
                raise Interrupted

        def answer(method):
            return ("result", FakeDaemon.HELLO) if method == "hello" else None

        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, interrupt))
        with FakeDaemon(answer) as daemon:
            with self.assertRaises(Interrupted):
                signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
                daemon.client.call("lock", key="k", detached=True)
            _, request_id = daemon.wait_for("lock")
            self.assertEqual(daemon.wait_for("unlock")[0], {"lock": request_id})
            daemon.requests.clear()
            daemon.reply(request_id, "result", {"key": "k", "fence": 7, "token": "t"})
            self.assertEqual(daemon.wait_for("unlock")[0], {"key": "k", "token": "t"})

    def test_call_interrupted_after_the_grant(self):
        """The grant has arrived, but call() has not returned it yet."""
        wait = rlock._waiting.wait_for

        def interrupt(*args):
            wait(*args)
            raise Interrupted

        for method in ("lock", "try_lock"):
            for terms in ({"key": "k"}, {"keys": ["a", "k"]}, {"key": "k", "detached": True}):
                with mock.patch("rlock._waiting.wait_for", interrupt):
                    with self.assertRaises(Interrupted):
                        rlock.call(method, max_hold_ms=3_600_000, **terms)
                wait_until(self.is_quiet)

    def test_no_daemon(self):
        nowhere = rlock.Client("/nowhere/rlockd.sock")
        self.addCleanup(nowhere.close)
        with mock.patch("rlock._request.PATIENCE", 0.02):
            with self.assertRaisesRegex(ConnectionError, "no rlockd at /nowhere/rlockd.sock"):
                rlock.lock("k", client=nowhere).acquire()
            with self.assertRaises(rlock.UnavailableError):
                nowhere.call("ping")

    def test_final_refusal_of_hello(self):
        """The call fails with the daemon's message, and makes no second attempt."""
        for reason in ("invalid_params", "invalid_request"):
            error = {"message": "no session", "data": {"reason": reason}}
            with FakeDaemon({"hello": ("error", error)}.get) as daemon:
                with self.assertRaisesRegex(rlock.UnavailableError, "connection: no session"):
                    rlock.lock("k", client=daemon.client).acquire()
                self.assertEqual(len(daemon.requests), 1)

    def test_final_refusal_of_hello_leaves_a_held_lock(self):
        grant = {"fences": {"k": 7}, "valid_until_ms": 4 * 10**15}
        replies = {"hello": ("result", FakeDaemon.HELLO), "lock": ("result", grant)}
        replies.update(unlock=("result", {}), bye=("result", "bye"))
        with FakeDaemon(replies.get) as daemon, rlock.lock("k", client=daemon.client) as held:
            replies["hello"] = "error", {"message": "no", "data": {"reason": "invalid_request"}}
            daemon.cut()
            with self.assertRaisesRegex(rlock.UnavailableError, "refuses the connection: no"):
                daemon.client.call("ping")
            replies["hello"] = "result", FakeDaemon.HELLO
            wait_until(lambda: daemon.requests[-1]["params"].get("had"))
            self.assertTrue(held.valid())

    def test_transient_refusal_of_hello(self):
        """The next attempt has a new connection, and the old one is closed."""
        error = {"code": 1, "message": "it ends", "data": {"reason": "shutting_down"}}

        def answer(_):
            return ("error", error) if len(daemon.requests) == 1 else ("result", FakeDaemon.HELLO)

        with FakeDaemon(answer) as daemon:
            self.assertEqual(daemon.client.call("ping"), FakeDaemon.HELLO)

    def test_errors(self):
        """Each reason has its class, and is what Python calls such an error."""
        kinds = {
            "held": (rlock.HeldError,),
            "timeout": (rlock.WaitTimeoutError, TimeoutError),
            "not_held": (rlock.NotHeldError,),
            "unavailable": (rlock.UnavailableError, ConnectionError),
            "denied": (rlock.DeniedError, PermissionError),
            "limit": (rlock.Error,),
        }

        def answer(method):
            if method == "hello":
                return "result", FakeDaemon.HELLO
            return "error", {"code": 1, "message": "no", "data": {"reason": method, "more": 7}}

        with FakeDaemon(answer) as daemon:
            for reason, classes in kinds.items():
                with self.assertRaises(classes[0]) as caught:
                    daemon.client.call(reason)
                self.assertEqual(type(caught.exception), classes[0])
                self.assertIsInstance(caught.exception, classes)
                self.assertEqual(
                    (caught.exception.reason, caught.exception.data["more"]), (reason, 7)
                )

    def test_notifications(self):
        """A lock can be safe again. It expires if the daemon does not confirm a later end."""
        far = {"valid_until_ms": 4 * 10**15}
        replies = {"hello": FakeDaemon.HELLO, "lock": {"fences": {"a": 7, "b": 8}, **far}}
        with FakeDaemon(lambda method: ("result", replies.get(method, {}))) as daemon:
            l = rlock.lock("a", "b", client=daemon.client).acquire()
            lock_id = daemon.wait_for("lock")[1]
            daemon.notify("lost", lock=lock_id + 1, key="a", fence=6, reason="forced")
            daemon.notify("at_risk", lock=lock_id, key="b", fence=8)
            wait_until(lambda: l.at_risk)
            daemon.notify("safe", lock=lock_id, key="b", fence=8, **far)
            wait_until(lambda: not l.at_risk)
            self.assertTrue(l.valid())
            replies["lock"]["valid_until_ms"] = 1
            daemon.notify("renewed", lock=lock_id, key="b", fence=8, valid_until_ms=1)
            wait_until(lambda: not l.valid())
            self.assertTrue(l.lost.wait(LONG))
            self.assertRaisesRegex(rlock.LostError, "expired", l.release)

    def test_refused_rest(self):
        for at_least in (8 * 86400, -1):
            with self.assertRaisesRegex(rlock.Error, "at_least_ms"):
                with rlock.lock("k") as l:
                    l.rest(at_least)
            self.assertNotEqual(rlock.call("inspect", key="k")["state"], "held")

    def test_refused_ttl(self):
        with rlock.lock("k") as l:
            for ttl in (rlock.FOREVER, 0, -1):
                self.assertRaisesRegex(rlock.Error, "ttl_ms", l.refresh, ttl)
                self.assertTrue(l.valid())

    def test_errors_pass_between_processes(self):
        for error in (rlock.WaitTimeoutError("late", "timeout", key="k"), rlock.ArgumentError("x")):
            other = pickle.loads(pickle.dumps(error))
            self.assertEqual((repr(other), vars(other)), (repr(error), vars(error)))

    def test_close_ends_waits(self):
        client = self.open_client()
        with rlock.lock("k"), ThreadPoolExecutor(3) as threads:
            waits = [threads.submit(rlock.lock("k", client=client).acquire) for _ in range(3)]
            self.wait_for_waiters(3)
            client.close()
            for each in waits:
                self.assertRaisesRegex(rlock.UnavailableError, "closed", each.result, LONG)

    def test_asked_during_close(self):
        client = self.open_client()
        submit = rlock._session.Session.submit

        def close_first(*args):
            client.close()
            submit(*args)

        with mock.patch("rlock._session.Session.submit", close_first):
            self.assertRaises(rlock.UnavailableError, rlock.lock("k", client=client).acquire)

    def test_close(self):
        client = rlock.Client()
        l = rlock.lock("k", client=client).acquire()
        client.close()
        self.assertTrue(l.lost.is_set())
        with self.assertRaises(rlock.LostError):
            l.release()
        with rlock.lock("k", client=client):
            pass
        client.close()


class Threads(Case):
    def test_one_key(self):
        place = Alone()

        def work():
            for _ in range(25):
                with rlock.lock("k", wait=LONG), place:
                    pass

        with ThreadPoolExecutor(8) as threads:
            for done in [threads.submit(work) for _ in range(8)]:
                done.result()
        self.assertEqual(place.n_visits, 200)

    def test_pairs_of_keys(self):
        """Locks of the same keys in any order cannot deadlock."""
        places = [Alone() for _ in range(3)]

        def work(i):
            one, other = i % 3, (i + 1 + i % 2) % 3
            for _ in range(25):
                with rlock.lock("k%d" % one, "k%d" % other, wait=LONG):
                    with places[one], places[other]:
                        pass

        with ThreadPoolExecutor(8) as threads:
            for done in [threads.submit(work, i) for i in range(8)]:
                done.result()
        self.assertEqual(sum(place.n_visits for place in places), 400)

    def test_many_keys_need_one_connection(self):
        client = rlock.Client()
        self.addCleanup(client.close)
        n_before = rlock.call("stats")["connections_total"]
        all_have = threading.Barrier(8)

        def work(i):
            with rlock.lock("k%d" % i, client=client):
                all_have.wait(LONG)
                return client.call("stats")["connections_total"]

        with ThreadPoolExecutor(8) as threads:
            self.assertEqual(set(threads.map(work, range(8))), {n_before + 1})

    def test_many_holders_need_one_connection(self):
        client = self.open_client()
        client.call("ping")
        n_before = rlock.call("stats")["connections_total"]
        for kind in ({"shared": True}, {"limit": 1000}):
            holders = [rlock.try_lock("k", client=client, **kind) for _ in range(300)]
            self.assertTrue(all(holders))
            for holder in holders:
                holder.release()
        self.assertEqual(rlock.call("stats")["connections_total"], n_before)

    def test_lock_of_call_is_waited_for(self):
        client = rlock.Client()
        self.addCleanup(client.close)
        client.call("lock", key="k")
        with ThreadPoolExecutor(1) as threads:
            self.assertFalse(rlock.try_lock("k", client=client))
            rlock.lock("other", client=client).acquire().release()
            waiting = threads.submit(rlock.lock("k", wait=LONG, client=client).acquire)
            self.wait_for_waiters(1)
            client.call("unlock", key="k")
            waiting.result().release()


class Kinds(Case):
    def test_shared(self):
        with rlock.lock("k", shared=True), rlock.lock("k", shared=True) as l:
            self.assertTrue(l.valid())
            with self.assertRaises(rlock.HeldError):
                rlock.lock("k", wait=0).acquire()
        with rlock.lock("k"), self.assertRaises(rlock.HeldError):
            rlock.lock("k", shared=True, wait=0).acquire()

    def test_limit(self):
        with rlock.lock("k", limit=2), rlock.lock("k", limit=2):
            with self.assertRaises(rlock.HeldError):
                rlock.lock("k", limit=2, wait=0).acquire()
        with rlock.try_lock("k", limit=2):
            pass
        with rlock.lock("k", limit=4, permits=3), self.assertRaises(rlock.HeldError):
            rlock.lock("k", limit=4, permits=2, wait=0).acquire()

    def test_several_keys(self):
        with rlock.lock("b", "a") as l:
            self.assertEqual(set(l.fences), {"a", "b"})
            self.assertEqual(l.fence, l.fences["b"])
            l.refresh(ttl=20)
            self.assertTrue(l.valid())
            self.assertFalse(rlock.try_lock("a"))
            self.assertFalse(rlock.try_lock("b", "c"))
        with self.assertRaises(rlock.LostError), rlock.lock("a", "b") as l:
            rlock.call("force_unlock", key="b")
            self.assertTrue(l.lost.wait(LONG))

    def test_at_least(self):
        with rlock.lock("k", at_least=LONG):
            pass
        self.assertFalse(rlock.try_lock("k"))
        self.assertEqual(redis("DEL", "k"), ":1")

    def test_rest(self):
        with rlock.lock("k") as l:
            l.rest(LONG)
        self.assertFalse(rlock.try_lock("k"))
        self.assertEqual(redis("DEL", "k"), ":1")


class Fork(Case):
    def in_child(self, act):
        pid = os.fork()
        if pid == 0:
            status = 1
            try:
                act()
                status = 0
            finally:
                os._exit(status)
        self.assertEqual(os.waitpid(pid, 0), (pid, 0))

    def test_child_has_its_own(self):
        with rlock.lock("k") as l:

            def act():
                assert not l.valid()
                l.release()  # as at the end of the block, if it gets there
                with rlock.lock("of-the-child"):
                    try:
                        rlock.lock("k", wait=0).acquire()
                    except rlock.HeldError:
                        return
                raise AssertionError("the parent has lost its lock")

            self.in_child(act)
            l.refresh()
            self.assertTrue(l.valid())

    def test_child_reuses_the_descriptors(self):
        """As a program does that makes itself a daemon."""
        clients = [rlock.Client()]
        clients[0].call("ping")

        def act():
            os.closerange(3, 200)
            descriptors = [os.open(os.devnull, os.O_RDONLY) for _ in range(3, 200)]
            clients.clear()
            rlock.lock("k").acquire().release()
            gc.collect()
            for descriptor in descriptors:
                os.fstat(descriptor)

        self.in_child(act)

    def test_exec(self):
        """The process goes on with another program, which knows nothing of the lock."""
        pid = os.fork()
        if pid == 0:
            try:
                rlock.lock("k").acquire()
                os.execlp("sleep", "sleep", "60")
            finally:
                os._exit(1)
        wait_until(
            lambda: os.readlink(f"/proc/{pid}/exe").endswith(("sleep", "coreutils", "busybox"))
        )
        with rlock.lock("k", wait=LONG):
            pass
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)

    def test_command_after_exec(self):
        """The pid and the program stay the same, so no earlier command line can be reused."""
        program = """if True:
            import os, sys, time, rlock
            client, shown = rlock.Client(), ""
            client.call("lock", key=sys.argv[2])
            while " " not in shown:  # the name is shown until the command line has been read
                time.sleep(0.001)
                shown = client.call("inspect", key=sys.argv[2])["holder"]["command"]
            client.close()
            print(shown.split()[-1], flush=True)
            if sys.argv[2] == "first":
                os.execl(sys.executable, sys.executable, "-c", sys.argv[1], sys.argv[1], "second")
        """
        output = subprocess.check_output(
            [sys.executable, "-c", program, program, "first"],
            env={**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(rlock.__file__))},
        )
        self.assertEqual(output.split(), [b"first", b"second"])

    def test_while_threads_are_busy(self):
        is_over = threading.Event()

        def work(i):
            while not is_over.is_set():
                with rlock.lock("k%d" % (i % 2)):
                    pass

        def act():
            with rlock.lock("k0", wait=LONG):
                pass

        with ThreadPoolExecutor(4) as threads:
            done = [threads.submit(work, i) for i in range(4)]
            try:
                for _ in range(10):
                    self.in_child(act)
            finally:
                is_over.set()
            for each in done:
                each.result()


if __name__ == "__main__":
    unittest.main()
