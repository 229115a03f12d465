# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests programs that end while threads of theirs have or want locks, and programs whose standard
library another package has changed."""

import sys
import unittest

from stage import Case, redis, run_program, wait_until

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

    def test_eventlet(self):
        done = run_program(EVENTLET)
        self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
