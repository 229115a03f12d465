# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests which ends of a program count as a crash, for a daemon with lock.rest_after_loss."""

import contextlib
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from stage import LONG, Case, ask, rlock, run_program, start_program, state, wait_until
from test_exit import SLOW_EXIT, free

LOCK = "import os, rlock; lock = rlock.try_lock('k') or sys.exit('held'); print('works')\n"

UNCAUGHT = (
    "raise OSError",
    "raise KeyboardInterrupt",
    "import asyncio\nasync def main(): 1 / 0\nasyncio.run(main())",
    "sys.excepthook = lambda *_: sys.exit(1)\n1 / 0",
)

# The program goes on after these exceptions.
IN_THREAD = "import threading; threading.Thread(target=lambda: 1 / 0).start()"
IN_TEST_RUNNER = "import code; code.InteractiveInterpreter().runsource('1 / 0')"
IN_CALLBACK = "import ctypes; ctypes.pythonapi.PyRun_SimpleString(b'1 / 0')"
IN_SHELL = "sys.ps1 = '>>> '; 1 / 0"


class Exits(Case):
    def setUp(self) -> None:
        super().setUp()
        self.addCleanup(free, "k")

    def await_end(self) -> str:
        wait_until(lambda: state() != "held")
        return state()

    def assert_next_run_gets_the_key(self) -> None:
        rlock.lock("k", wait=LONG).acquire().release()

    def test_orderly_exits(self) -> None:
        for ending in ("pass", "sys.exit(1)", IN_THREAD, IN_TEST_RUNNER, IN_CALLBACK, IN_SHELL):
            self.assertEqual(run_program(LOCK + ending).stdout, b"works\n")
            self.assertNotEqual(self.await_end(), "resting", ending)
            self.assert_next_run_gets_the_key()

    def test_crashes(self) -> None:
        signals = ("os.kill(os.getpid(), 9)", "os.kill(os.getpid(), 15)")
        for ending in (*signals, "os._exit(0)", *UNCAUGHT):
            self.assertEqual(run_program(LOCK + ending, "-u").stdout, b"works\n")
            self.assertEqual(self.await_end(), "resting", ending)
            free("k")
            self.assert_next_run_gets_the_key()

    def test_exit_of_a_child_does_not_excuse_its_parent(self) -> None:
        run_program(LOCK + "os.fork() or sys.exit(); os.wait(); os._exit(0)")
        self.assertEqual(self.await_end(), "resting")

    def test_crash_of_a_module(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "tool.py").write_text(
                f"import sys; sys.path += {sys.path}\n{LOCK}1 / 0"
            )
            subprocess.run([sys.executable, "-Bm", "tool"], cwd=directory, capture_output=True)
        self.assertEqual(self.await_end(), "resting")

    def test_crash_ends_the_work_of_a_thread(self) -> None:
        run_program(
            f"{SLOW_EXIT}atexit.unregister(pause); in_daemon_thread(rlock.lock('k')); 1 / 0"
        )
        self.assertEqual(self.await_end(), "resting")

    def test_exit_while_the_daemon_is_away(self) -> None:
        self.assertNotEqual(self.end_while_the_daemon_is_away("pass"), "resting")
        self.assert_next_run_gets_the_key()

    def test_crash_while_the_daemon_is_away(self) -> None:
        self.assertEqual(self.end_while_the_daemon_is_away("1 / 0"), "resting")

    def end_while_the_daemon_is_away(self, ending: str) -> str:
        program = start_program(
            f"{SLOW_EXIT}rlock._request.PATIENCE = {LONG}\n"
            'rlock.lock("k", ttl=3600).acquire()\n'
            "wait = rlock._client._await_farewell\n"
            "rlock._client._await_farewell = lambda *args: (pause(), wait(*args))\n"
            f"pause_in_finalizer(); {ending}"
        )

        def go_on() -> None:
            program.stdin.write(b"\n")
            program.stdin.flush()
            self.assertEqual(program.stdout.readline(), b"paused\n")

        with program, contextlib.ExitStack() as stack:
            stack.callback(program.kill)
            self.assertEqual(program.stdout.readline(), b"paused\n")
            ask("kill")
            try:
                go_on()
            finally:
                ask("start")
            go_on()
            self.assertEqual(state(), "held")
            program.communicate(timeout=LONG)
        return self.await_end()


if __name__ == "__main__":
    unittest.main()
