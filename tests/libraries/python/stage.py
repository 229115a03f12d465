# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Shared helpers of the tests for Python. tests/libraries/test_python.c runs the tests, with a
daemon and a Redis, and carries out the requests that tests/lib/real/guest.h lists."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import unittest
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../../proto/python"))

import rlock  # noqa: E402

LONG = 60.0  # seconds, which a good run never needs
DAY = 86400  # it is noon for the daemon, so this period does not end during a test


def ask(wish):
    print("\nstage: " + wish, flush=True)  # unittest has begun a line with its dots
    assert sys.stdin.readline() == "done\n"


def skip_for_lack_of(what):
    ask("skip " + what)
    raise unittest.SkipTest(what)


def restart(how="kill"):
    ask(how)
    ask("start")


def redis(*words):
    """The reply's first line, of one command past the daemon: "+OK", ":1", "$-1"."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(os.environ["REDIS_SOCKET"])
        # If Redis restricts the daemon, this user still has all rights; else it is unknown.
        connection.sendall(b"AUTH probe any\r\n" + " ".join(map(str, words)).encode() + b"\r\n")
        replies = connection.makefile()
        replies.readline()
        return replies.readline().strip()


def wait_until(condition):
    end = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < end, "never became true"
        time.sleep(0.001)


def _command_for(program, *options):
    return [sys.executable, *options, "-c", f"import sys; sys.path[:0] = {sys.path!r}\n{program}"]


def run_program(program, *options):
    """Runs the text in another Python process that can import the package."""
    return subprocess.run(_command_for(program, *options), capture_output=True, timeout=LONG)


def start_program(program):
    """Like run_program(), but returns the process, which has a pipe for each standard stream."""
    pipe = subprocess.PIPE
    return subprocess.Popen(_command_for(program, "-B"), stdin=pipe, stdout=pipe, stderr=pipe)


def state(key="k"):
    return rlock.call("inspect", key=key)["state"]


def force_unlock_after_restart(key):
    """The client might not have noticed the restart yet, and does not repeat `force_unlock`."""
    rlock.call("ping")
    rlock.call("force_unlock", key=key, now=True)


def end_all_locks():
    """Unlike Client.close(), this also ends the locks of open blocks."""
    rlock._client.default_client()._open().close(rlock._session.End.CLOSED)


def job_record(key):
    """It is empty while Redis lacks the record, or is unavailable."""
    with suppress(rlock.UnavailableError):
        return next(iter(rlock.call("jobs", key=key)["jobs"]), {})
    return {}


def example(name):
    """Returns the code of a named example in the package's README."""
    page = (Path(__file__).resolve().parents[3] / "proto/python/README.md").read_text("utf-8")
    return re.search(f"(?s)<!-- example: {name} -->\n```python\n(.*?)```", page)[1]


class Interrupted(BaseException):
    """What the tests' signal handlers raise."""


def interrupt_after(seconds, act):
    """Calls `act`, and raises Interrupted in it from a signal handler. The signal is repeated,
    because one that comes right before a system call does not end that call."""

    def run():
        signal.setitimer(signal.ITIMER_REAL, seconds, 0.5)
        act()

    def interrupt(_, frame):
        if any(each.f_code is run.__code__ for each, _ in traceback.walk_stack(frame)):
            raise Interrupted

    signal.signal(signal.SIGALRM, interrupt)  # it stays, and ignores a signal that comes late
    try:
        run()
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def hold(lock):
    with lock:
        time.sleep(LONG)


class Case(unittest.TestCase):
    """A test after which nobody holds or wants a lock."""

    def setUp(self):
        self.addCleanup(wait_until, self.is_quiet)

    def open_client(self):
        client = rlock.Client()
        self.addCleanup(client.close)
        return client

    def is_quiet(self):
        stats = rlock.call("stats")
        return stats["leases_held"] == stats["claims_waiting"] == 0

    def wait_for_waiters(self, n):
        wait_until(lambda: rlock.call("stats")["claims_waiting"] == n)


class FakeDaemon:
    """A daemon that says what the test wants, to one connection at a time. `answer` gets the method
    of a request and returns "result" or "error", with its value; None: there is no reply yet."""

    HELLO = {
        "defaults": {"wait_ms": None, "ttl_ms": 120000, "prefix": "", "database": 0},
        "session": {"grace_ms": 60000},
    }

    def __init__(self, answer):
        self._answer = answer
        self.requests = []  # all that it has read
        self._directory = tempfile.TemporaryDirectory()
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(self._directory.name + "/socket")
        self._listener.listen()
        self.client = rlock.Client(self._directory.name + "/socket")
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self):
        with suppress(OSError):  # the listener was shut down
            while True:
                self._connection = self._listener.accept()[0]
                with suppress(ConnectionError), self._connection:
                    self._read(self._connection.makefile())

    def _read(self, lines):
        for line in lines:
            request = json.loads(line)
            self.requests.append(request)
            told = self._answer(request["method"]) if "id" in request else None
            if told is not None:
                self.reply(request["id"], *told)

    def _say(self, message):
        self._connection.sendall(json.dumps({"jsonrpc": "2.0", **message}).encode() + b"\n")

    def reply(self, request_id, kind, value):
        """Adds the present time to the result of `hello`, which always has the id 0."""
        if request_id == 0 and "defaults" in value:
            now_ms = int(rlock._request.now() * 1000)
            value = {**value, "defaults": {**value["defaults"], "now_ms": now_ms}}
        self._say({"id": request_id, kind: value})

    def wait_for(self, method):
        """The parameters and the id of the first such request."""
        found = []
        wait_until(lambda: found.extend(r for r in self.requests if r["method"] == method) or found)
        return found[0]["params"], found[0].get("id")

    def cut(self):
        self._connection.shutdown(socket.SHUT_RDWR)

    def notify(self, method, **params):
        self._say({"method": method, "params": params})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.client.close()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._listener.close()
        self._directory.cleanup()


class Alone:
    """Raises if two threads or tasks are inside it at the same time."""

    def __init__(self):
        self.n_visits = 0
        self._is_taken = False

    def __enter__(self):
        assert not self._is_taken, "two hold the same lock"
        self._is_taken = True

    def __exit__(self, *_):
        self._is_taken = False
        self.n_visits += 1
