# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests programs whose threads are greenlets. Unlike threads, those survive a fork, and a write
that blocks one of them blocks all.
"""

import unittest

from stage import Case, run_program

# gevent handles SIGCHLD only after the first fork, and can miss a child that has ended by then.
PATCHES = {
    "gevent": "from gevent import get_hub, monkey; monkey.patch_all()\n"
    "get_hub().loop.install_sigchld()",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
}

# eventlet requires that a child replaces its hub, as the workers of gunicorn do.
FORK = """
import os, signal, sys, threading, time
import rlock

signal.alarm(50)
held = rlock.lock("k").acquire()
pid = os.fork()
if pid == 0:
    signal.alarm(50)
    if "eventlet" in sys.modules:
        eventlet.hubs.use_hub()
    else:
        while not has_ended:
            time.sleep(0.001)
    assert not held.valid() and not rlock.try_lock("k")
    with rlock.lock("of-the-child"):
        pass
    sys.exit()
assert os.waitpid(pid, 0) == (pid, 0)
held.refresh()
held.release()
"""

NOTICE_THE_END = """
import rlock
has_ended, run = [], rlock._keeper.Keeper._run
rlock._keeper.Keeper._run = lambda keeper: (run(keeper), has_ended.append(True))
"""

WAITER = """
import os, signal, gevent, rlock

def wait():
    try:
        with rlock.lock("k"):
            return "granted"
    except rlock.UnavailableError:
        return "refused"

held = rlock.lock("k").acquire()
waiter = gevent.spawn(wait)
while rlock.call("stats")["claims_waiting"] == 0:
    pass
pid = os.fork()
if pid == 0:
    signal.alarm(50)
    os._exit(waiter.get() != "refused")
assert os.waitpid(pid, 0) == (pid, 0)
held.release()
assert waiter.get() == "granted"
"""

# The package is used before the patches, as under gunicorn with --preload.
TWO_CLIENTS = """
import signal, gevent

def job():
    with rlock.lock("k", client=rlock.Client()):
        pass

gevent.joinall([gevent.spawn(job) for _ in range(2)], raise_error=True)
assert not signal.pthread_sigmask(signal.SIG_BLOCK, [])
"""

WARNING = """
import os, select, tempfile, termios, types
import rlock.compat

def warn(database):
    pool = types.SimpleNamespace(connection_kwargs={"db": database})
    with rlock.compat.Lock(types.SimpleNamespace(connection_pool=pool), "k"):
        pass

stderr, log = os.dup(2), tempfile.TemporaryFile()
screen, terminal = os.openpty()
try:
    os.dup2(log.fileno(), 2)
    warn(1)
    assert os.fstat(2).st_size > 0
    termios.tcflow(terminal, termios.TCOOFF)
    os.dup2(terminal, 2)
    warn(2)
    termios.tcflow(terminal, termios.TCOON)
    assert select.select([screen], [], [], 50)[0]
finally:
    os.dup2(stderr, 2)
"""


class Greenlets(Case):
    def check(self, *parts):
        done = run_program("\n".join(parts), "-Wignore")
        self.assertEqual((done.returncode, done.stderr.decode()), (0, ""))

    def test_child_is_silent(self):
        for name, patch in PATCHES.items():
            with self.subTest(name):
                self.check(patch, NOTICE_THE_END, FORK)

    def test_waiter_is_not_granted_in_the_child(self):
        self.check(PATCHES["gevent"], WAITER)

    def test_no_signal_stays_blocked(self):
        self.check("import rlock; rlock.call('ping')", PATCHES["gevent"], TWO_CLIENTS)

    def test_warning_to_a_file_and_to_a_paused_terminal(self):
        for name, patch in PATCHES.items():
            with self.subTest(name):
                self.check(patch, WARNING)


if __name__ == "__main__":
    unittest.main()
