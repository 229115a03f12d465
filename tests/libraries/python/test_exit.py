# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests programs that end while threads of theirs have or want locks, and programs whose standard
library another package has changed."""

import contextlib
import sys
import unittest

from stage import LONG, Case, ask, redis, rlock, run_program, start_program, state, wait_until
from stage import force_unlock_after_restart

DAEMON_THREADS = """
import asyncio, threading, time
import rlock

def hold():
    with rlock.lock("held") as l:
        ready.wait()
        l.lost.wait()

def want():
    with rlock.lock("main"):
        pass

def want_async():
    async def enter():
        async with rlock.lock("main"):
            pass
    asyncio.run(enter())

def take_again_and_again():
    ready.wait()
    while True:
        with rlock.lock("again"):
            pass

main = rlock.lock("main").acquire()
ready = threading.Barrier(3)
for work in hold, want, want_async, take_again_and_again:
    threading.Thread(target=work, daemon=True).start()
ready.wait()
while rlock.call("stats")["claims_waiting"] < 2:
    time.sleep(0.001)
"""

# Changes the standard library as eventlet.monkey_patch() does.
EVENTLET = """
import select, selectors
del select.epoll, select.poll, selectors.EpollSelector, selectors.PollSelector
selectors.DefaultSelector = selectors.SelectSelector
import rlock
with rlock.lock("k") as l:
    assert l.valid() and not rlock.try_lock("k")
"""

AT_EXIT = """
import atexit, sys

@atexit.register
def finish():  # runs after what rlock registers
    held.release()
    if sys.version_info < (3, 12):  # from then on no thread can start so late
        with rlock.lock("k"):
            print("late")

import rlock
held = rlock.lock("k").acquire()
"""

# pause() lets the test look at the locks. A finalizer runs after all exit handlers.
SLOW_EXIT = """
import atexit, os, threading, types

def pause(*_, read=os.read, write=os.write):
    write(1, b"paused\\n")
    read(0, 1)

def pause_in_finalizer():
    sys.modules["late"] = types.ModuleType("late")
    sys.modules["late"].finalizer = type("Finalizer", (), {"__del__": pause})()

def in_daemon_thread(decorate):
    works = threading.Event()
    work = decorate(lambda: (works.set(), threading.Event().wait()))
    threading.Thread(target=work, daemon=True).start()
    works.wait()

atexit.register(pause)
import rlock, rlock.compat
"""


def free(key):
    with contextlib.suppress(rlock.NotHeldError):
        force_unlock_after_restart(key)


class SlowExit(Case):
    def start(self, code):
        program = start_program(SLOW_EXIT + code)
        self.addCleanup(free, "rested")
        self.addCleanup(program.__exit__, None, None, None)
        self.addCleanup(program.kill)
        self.assertEqual(program.stdout.readline(), b"paused\n")
        return program

    def go_on(self, program):
        program.stdin.write(b"\n")
        program.stdin.flush()
        self.assertEqual(program.stdout.readline(), b"paused\n")

    def finish(self, program):
        self.assertEqual((program.communicate(timeout=LONG)[1], program.returncode), (b"", 0))

    def test_exit_handler_and_finalizer_have_the_locks(self):
        program = self.start(
            'rlock.lock("k").acquire(); rlock.compat.Lock(None, "c").acquire()\n'
            "pause_in_finalizer()"
        )
        self.assertEqual((state("k"), state("c")), ("held", "held"))
        self.go_on(program)
        self.assertEqual((state("k"), state("c")), ("held", "held"))
        self.finish(program)
        rlock.lock("k", "c", wait=LONG).acquire().release()

    def test_locks_end_with_the_process_if_a_thread_is_left(self):
        program = self.start(
            'in_daemon_thread(rlock.lock("k"))\n'
            'rlock.Client().call("lock", key="called")\n'
            'rlock.lock("passed").acquire().rest(0)\n'
            'rlock.lock("rested").acquire().rest(3600)\n'
            "pause_in_finalizer()"
        )
        keys = ("k", "called", "passed", "rested")
        self.assertEqual(list(map(state, keys)), ["held"] * 4)
        self.go_on(program)
        self.assertEqual(list(map(state, keys)), ["held"] * 3 + ["resting"])
        self.finish(program)

    def test_cooldown_reaches_a_new_daemon_while_a_thread_works(self):
        program = self.start(
            f"rlock._request.PATIENCE = {LONG}\n"
            'in_daemon_thread(rlock.lock("k", ttl=3600))\n'
            'rlock.lock("rested", ttl=3600).acquire().rest(3600)\n'
            "wait = rlock._client._await_farewell\n"
            "rlock._client._await_farewell = lambda *args: (pause(), wait(*args))\n"
            "pause_in_finalizer()"
        )
        ask("kill")
        try:
            self.go_on(program)
        finally:
            ask("start")
        self.go_on(program)
        wait_until(lambda: state("rested") == "resting")
        self.assertEqual(state("k"), "held")
        self.finish(program)

    def test_lost_cooldown_is_reported(self):
        """The program's log handlers have been closed by then."""
        program = self.start(
            "import logging; logging.basicConfig(filename=os.devnull)\n"
            'rlock.lock("rested").acquire().rest(3600)\n'
            "rlock._request.PATIENCE = 0.02"
        )
        ask("kill")
        self.addCleanup(ask, "start")
        self.assertIn(b"not confirmed a release with rest()", program.communicate(timeout=LONG)[1])


class Exit(Case):
    def test_daemon_threads(self):
        """They end with the program, without a word, and so do their locks."""
        for _ in range(5):
            done = run_program(DAEMON_THREADS, "-Wdefault")
            self.assertEqual((done.returncode, done.stderr), (0, b""))
            wait_until(lambda: redis("EXISTS", "held", "main", "again") == ":0")

    def test_use_at_exit(self):
        done = run_program(AT_EXIT)
        self.assertEqual((done.returncode, done.stderr), (0, b""))
        self.assertEqual(done.stdout, b"late\n" if sys.version_info < (3, 12) else b"")

    def test_interpreter_that_does_not_free_the_handlers(self):
        run_program(
            "import rlock; sys.implementation.name = 'other'\n"
            "del rlock._client._LastExitHandler.__del__\n"
            "rlock.lock('k').acquire().rest(3600)"
        )
        self.assertEqual(state(), "resting")
        rlock.call("force_unlock", key="k")

    def test_eventlet(self):
        done = run_program(EVENTLET)
        self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
