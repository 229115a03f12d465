# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests children of a fork in C, as uWSGI makes them. Such a fork runs none of Python's hooks."""

import sys
import textwrap
import unittest

from stage import Case, run_program, skip_for_lack_of

# The application is loaded by a uWSGI, so no thread of the package competes for the interpreter.
PRELUDE = """
import asyncio, ctypes, gc, os, signal, sys, threading, traceback, types
uwsgi = types.SimpleNamespace(worker_id=lambda: 0, mule_id=lambda: 0, has_threads=1)
sys.modules["uwsgi"] = uwsgi
import rlock, rlock.compat

def in_child(act, leave=os._exit):
    pid = ctypes.PyDLL(None).fork()  # PyDLL keeps the interpreter's lock
    if pid == 0:
        signal.alarm(20)
        uwsgi.worker_id = lambda: 1
        try:
            act()
        except BaseException:
            traceback.print_exc()
        leave(0)
    assert os.waitpid(pid, 0) == (pid, 0)

def is_refused(act):
    try:
        act()
    except rlock.HeldError:
        return True
    return False

def require(*conditions):
    assert all(conditions), conditions
"""


class Program(Case):
    def check(self, program):
        done = run_program(PRELUDE + textwrap.dedent(program), "-B")
        self.assertEqual((done.returncode, done.stderr.decode()), (0, ""))


class ForkInC(Program):
    def test_child_has_its_own_session(self):
        self.check(
            """
            rlock.call("ping")
            name = rlock._client.default_client()._open().name
            for act in (
                lambda: rlock.lock("k").acquire().release(),
                lambda: rlock.lock("k")(abs)(1),
                lambda: next(rlock.watch("k")),
                lambda: asyncio.run(rlock.call_async("ping")),
                lambda: rlock.compat.Lock(None, "k").locked(),
            ):
                session = lambda: rlock._client.default_client()._session
                in_child(lambda: (act(), require(session().name != name)))
            """
        )

    def test_objects_of_the_parent(self):
        """Each is the first thing that its child uses."""
        self.check(
            """
            client = rlock.Client()
            held = rlock.lock("a", wait=0, client=client).acquire()
            tried = rlock.try_lock("b")
            compat = rlock.compat.Lock(None, "c", timeout=600)
            compat.acquire()
            for act in (
                lambda: require(not held.valid()),
                lambda: require(not compat.owned()),
                lambda: require(is_refused(held.acquire)),
                lambda: require(is_refused(tried.__enter__)),
                lambda: require(not compat.acquire(blocking=False)),
                held.release,
                compat.release,
                client.close,
            ):
                in_child(act)
                held.refresh(), tried.refresh(), compat.reacquire()
            """
        )

    def test_exit_of_the_child(self):
        self.check(
            """
            held = rlock.lock("k").acquire()
            in_child(lambda: None, leave=sys.exit)
            held.refresh()
            """
        )

    def test_mutexes_that_were_held(self):
        self.check(
            """
            compat = rlock.compat.Lock(None, "k", timeout=600)
            compat.acquire()
            session = rlock._client.default_client()._session
            starting = rlock._client._starting[os.getpid()]
            mutexes = session.mutex, starting, compat.local.lease.mutex
            thread = threading.Thread(target=lambda: [mutex.acquire() for mutex in mutexes])
            thread.start()
            thread.join()
            in_child(lambda: require(not compat.owned(), rlock.try_lock("other")))
            os._exit(0)
            """
        )

    def test_child_has_reused_the_descriptors(self):
        self.check(
            """
            clients = [rlock.Client()]
            clients[0].call("ping")

            def act():
                os.closerange(3, 50)
                descriptors = [os.open(os.devnull, os.O_RDONLY) for _ in range(3, 50)]
                clients.pop().call("ping")
                gc.collect()
                require(*(os.path.samestat(os.fstat(d), os.stat(os.devnull)) for d in descriptors))

            in_child(act)
            """
        )


class BareClient(Program):
    def test_child_cannot_use_the_session(self):
        if sys.version_info < (3, 9):
            skip_for_lack_of("Python 3.9")
        self.check(
            """
            sys.path.append("proto/examples")
            import bare_client
            lock = bare_client.Session().lock(key="k")

            def act():
                try:
                    lock.release()
                except bare_client.Error:
                    return
                raise AssertionError("the child has released the parent's lock")

            in_child(act)
            require(lock.valid_for() > 0)
            """
        )


class BeforeTheFork(Program):
    """A thread that waits for the interpreter's lock at a fork in C makes the child hang."""

    def test_no_thread_outlasts_a_call(self):
        self.check(
            """
            held = rlock.lock("k").acquire()
            require(threading.active_count() == 1)
            asyncio.run(held.refresh_async())
            require(threading.active_count() == 1)
            rlock._client.default_client().close()
            require(threading.active_count() == 1)
            in_child(lambda: require(rlock.try_lock("other"), threading.active_count() == 2))
            """
        )

    def test_loss_is_noticed(self):
        self.check(
            """
            asked, awaited = (rlock.lock(key, client=rlock.Client()).acquire() for key in "ab")
            rlock.call("force_unlock", key="a", now=True)
            rlock.call("force_unlock", key="b", now=True)
            while not asked.lost.is_set():
                pass
            require(awaited.lost.wait(50))
            """
        )

    def test_dropped_client_keeps_its_locks(self):
        self.check(
            """
            rlock.lock("k", client=rlock.Client()).acquire()
            gc.collect()
            rlock.call("ping")
            require(not rlock.try_lock("k"))
            """
        )


if __name__ == "__main__":
    unittest.main()
