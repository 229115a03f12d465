# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that whatever ends a lock reaches a daemon that was away. The daemon keeps the locks of a
living process, so a release that is dropped leaves the key locked."""

import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from stage import LONG, Case, FakeDaemon, ask, redis, restart, rlock, run_program, wait_until
from stage import force_unlock_after_restart, skip_for_lack_of
from tap import TappedCase

HOUR = 3600


def is_free(key="k"):
    return redis("EXISTS", key) == ":0"


def impatiently():
    return mock.patch.multiple("rlock._request", PATIENCE=0.02, GRACE=0.02)


class Hello(TappedCase):
    def until_exit_of_each_hello(self):
        return [hello.get("until_exit") for hello in self.tap.sent("hello")]

    def test_until_exit_on_each_connection(self):
        client = self.open_client()
        client.call("ping")
        client._open()._change(client._open()._disconnect)
        client.call("ping")
        self.assertEqual(self.until_exit_of_each_hello(), [True, True])

    def test_bare_client(self):
        if sys.version_info < (3, 9):
            skip_for_lack_of("Python 3.9")
        done = run_program(
            "sys.path.append('proto/examples'); import bare_client\n"
            "bare_client.Session().call('ping')",
            "-B",
        )
        self.assertEqual((done.stderr, self.until_exit_of_each_hello()), (b"", [True]))

    def test_refusal_of_the_bare_client(self):
        if sys.version_info < (3, 9):
            skip_for_lack_of("Python 3.9")
        refusal = {"message": "no name", "data": {"reason": "invalid_params"}}
        with FakeDaemon({"hello": ("error", refusal)}.get) as daemon:
            done = run_program(
                "sys.path.append('proto/examples'); import bare_client\n"
                f"session = bare_client.Session(); session.path = {daemon.client.path!r}\n"
                "try: session.call('ping')\n"
                "except bare_client.Error as error: print(error.reason, error)",
                "-B",
            )
        self.assertEqual((done.stderr, done.stdout), (b"", b"invalid_params no name\n"))

    def test_not_in_a_worker_without_threads(self):
        uwsgi = mock.Mock(worker_id=lambda: 1, has_threads=0)
        with mock.patch.dict("sys.modules", uwsgi=uwsgi):
            self.open_client().call("ping")
        self.assertEqual(self.until_exit_of_each_hello(), [None])

    def test_notification_about_an_unknown_lock(self):
        def answer(method):
            if method == "hello":
                return "result", FakeDaemon.HELLO
            daemon.notify("renewed", lock=7, key="k", fence=1, valid_until_ms=1)
            return "result", "pong"

        with FakeDaemon(answer) as daemon:
            self.assertEqual(daemon.client.call("ping"), "pong")

    def test_nonsense_fails_the_call_and_not_the_thread(self):
        with FakeDaemon(lambda _: ("result", {})) as daemon:
            with mock.patch("threading.excepthook") as hook:
                with self.assertRaisesRegex(rlock.UnavailableError, "cannot talk to rlockd"):
                    daemon.client.call("ping")
        hook.assert_not_called()


class DaemonIsAway(Case):
    def setUp(self):
        super().setUp()
        self.addCleanup(redis, "DEL", "k")
        self.client = self.open_client()
        self.lock = rlock.lock("k", ttl=HOUR, client=self.client).acquire()
        self.session = self.client._open()

    def kill(self):
        ask("kill")
        wait_until(lambda: self.session.connection is None)

    def assert_rests(self):
        wait_until(lambda: rlock.call("inspect", key="k")["state"] == "resting")

    def assert_waits(self, act, has_begun):
        self.lock.rest(HOUR)
        self.kill()
        with ThreadPoolExecutor(1) as thread, mock.patch("rlock._request.PATIENCE", LONG):
            is_back = threading.Event()
            ended = thread.submit(lambda: (act(), is_back.is_set())[-1])
            wait_until(has_begun)
            is_back.set()
            ask("start")
            self.assertTrue(ended.result(LONG))
        self.assert_rests()

    def test_release_waits(self):
        self.assert_waits(self.lock.release, lambda: not self.lock)

    def leave_the_lock_to_an_ended_thread(self):
        self.lock.release()
        with ThreadPoolExecutor(1) as thread:
            thread.submit(self.lock.acquire).result()

    def test_close_waits(self):
        self.leave_the_lock_to_an_ended_thread()
        self.assert_waits(self.client.close, lambda: self.session.end)

    def test_close_waits_beside_a_block(self):
        self.leave_the_lock_to_an_ended_thread()
        with rlock.lock("other", ttl=HOUR, client=self.client):
            self.assert_waits(self.client.close, lambda: self.session.is_closing)

    def test_exit_waits(self):
        with mock.patch("rlock._client._sessions", {self.session}):
            self.assert_waits(rlock._client._at_exit, lambda: self.session.end)

    def test_close_is_delivered_later(self):
        self.kill()
        with impatiently():
            self.client.close()
        ask("start")
        wait_until(is_free)

    def test_daemon_dies_before_it_reads_bye(self):
        ask("pause")
        with impatiently():
            self.client.close()
        restart()
        wait_until(is_free)

    def test_undelivered_rest_is_reported(self):
        self.lock.rest(HOUR)
        self.kill()
        for act in (self.lock.release, self.client.close):
            with impatiently(), self.assertLogs("rlock", "WARNING"):
                act()
        ask("start")
        self.assert_rests()

    def test_release_is_delivered_after_the_grace(self):
        given_up, give_up = threading.Event(), self.session.give_up
        self.session.give_up = lambda: (give_up(), given_up.set())
        with impatiently():
            self.kill()
            self.lock.release()
            self.assertTrue(given_up.wait(LONG))
        ask("start")
        wait_until(is_free)

    def test_lease_that_ends_after_the_release_is_no_loss(self):
        def answer(method):
            if method == "unlock":
                data = {"reason": "not_held", "why": "expired"}
                return "error", {"code": 2, "message": "expired", "data": data}
            return "result", FakeDaemon.HELLO

        self.kill()
        with FakeDaemon(answer) as daemon, ThreadPoolExecutor(1) as thread:
            with mock.patch("rlock._request.PATIENCE", LONG):
                released = thread.submit(self.lock.release)
                wait_until(lambda: any(r.is_cleanup for r in list(self.session.requests.values())))
            self.session.path = daemon.client.path
            try:
                released.result(LONG)
            finally:
                self.client.close()
        ask("start")
        force_unlock_after_restart("k")

    def test_endings_share_one_wait(self):
        self.kill()
        with mock.patch("rlock._request.PATIENCE", LONG):
            self.assertGreater(self.session.patience_for_ending(), 1)
            later = rlock._request.now() + LONG
            with mock.patch("rlock._session.now", lambda: later):
                self.assertEqual(self.session.patience_for_ending(), 1)
        ask("start")
        self.lock.release()

    def test_release_without_a_thread_is_reported(self):
        """In the process that uWSGI forks, only the next call can deliver the release."""
        with mock.patch.dict("sys.modules", uwsgi=mock.Mock(worker_id=int, mule_id=int)):
            client = self.open_client()
            lock = rlock.lock("m", ttl=HOUR, client=client).acquire()
            self.kill()
            with impatiently(), self.assertLogs("rlock", "WARNING"):
                lock.release()
            ask("start")
            client.call("ping")
        wait_until(lambda: is_free("m"))
        self.lock.release()

    def test_lock_that_was_reported_as_lost(self):
        """The daemon still has it, and the program never calls again."""
        self.kill()
        self.session.shorten(self.lock._latest, rlock._request.now())
        self.assertTrue(self.lock.lost.wait(LONG))
        ask("start")
        wait_until(is_free)

    def test_busy_program_asks_first(self):
        """The keeper does not run during the restart, and the known validity passes."""
        may_go_on, is_blocked = threading.Event(), threading.Event()
        self.addCleanup(may_go_on.set)
        with mock.patch.object(self.session.keeper_bell, "wait") as wait:
            wait.side_effect = lambda *_: (is_blocked.set(), may_go_on.wait())
            self.session.keeper_bell.ring()
            self.assertTrue(is_blocked.wait(LONG))
        restart()
        self.session.shorten(self.lock._latest, rlock._request.now() - LONG)
        with mock.patch("rlock._request._PATIENCE_AFTER_PAUSE", LONG):
            may_go_on.set()
            self.assertTrue(self.lock.valid())
        self.lock.release()


if __name__ == "__main__":
    unittest.main()
