# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the package on a simulated Windows and macOS, where no daemon can run."""

import re
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from other_system import EVERYWHERE, NOT_ON_WINDOWS
from stage import LONG, rlock

HERE = Path(__file__).parent

EVERY_WAY_TO_LOCK = """
import asyncio, threading, unittest
from stage import rlock
import rlock.compat.asyncio, rlock.testing

def block(lock):
    with lock: pass

async def async_block(lock):
    async with lock: pass

@rlock.lock("k")
def function(): pass

@rlock.lock("k")
async def coroutine(): pass

def refused(kind, *acts):
    for act in acts:
        with unittest.TestCase().assertRaisesRegex(kind, "Linux.*rlock.testing") as caught:
            result = act()
            if asyncio.iscoroutine(result):
                asyncio.run(result)
        assert caught.exception.reason == "unavailable"

client = rlock.Client()
refused(
    rlock.UnavailableError,
    lambda: block(rlock.lock("k")),
    lambda: block(rlock.lock("a", "b", wait=rlock.FOREVER, client=client)),
    lambda: async_block(rlock.lock("k")),
    function,
    coroutine,
    rlock.lock("k").acquire,
    rlock.lock("k").acquire_async,
    lambda: rlock.try_lock("k"),
    lambda: rlock.try_lock_async("k"),
    lambda: next(rlock.watch("k")),
    lambda: rlock.watch("k").__anext__(),
    lambda: rlock.call("ping"),
    lambda: rlock.call_async("ping"),
    lambda: client.call("ping"),
)
client.close()
for kind in (rlock.compat.Lock, rlock.compat.asyncio.Lock):
    lock = kind(None, "k", timeout=5)
    refused(rlock.compat.UnavailableError, lock.acquire, lock.locked)
    refused(rlock.compat.UnavailableError, lambda: lock.acquire(blocking=False))
refused(
    rlock.compat.UnavailableError,
    lambda: block(rlock.compat.Lock(None, "k")),
    lambda: async_block(rlock.compat.asyncio.Lock(None, "k")),
)
assert threading.active_count() == 1
"""


def run_on(system, *program):
    command = [sys.executable, "-B", "-Wdefault", HERE / "other_system.py", system, *program]
    return subprocess.run(command, capture_output=True, text=True, timeout=2 * LONG)


class OtherSystems(unittest.TestCase):
    def test_every_lock_fails_with_advice(self):
        with tempfile.NamedTemporaryFile("w", suffix=".py") as program:
            print(EVERY_WAY_TO_LOCK, file=program, flush=True)
            for system in ("win32", "darwin"):
                with self.subTest(system):
                    run = run_on(system, program.name)
                    self.assertEqual((run.returncode, run.stderr), (0, ""))

    def test_the_double_works(self):
        programs = [[HERE / "test_double.py"], [HERE / "test_double_and_daemon.py", "OnDouble"]]
        cases = [(system, *program) for system in ("win32", "darwin") for program in programs]
        with ThreadPoolExecutor(len(cases)) as threads:
            for run in threads.map(lambda case: run_on(*case), cases):
                self.assertEqual(run.returncode, 0, run.stderr)
                self.assertNotIn("Traceback", run.stderr)

    def test_the_simulation_knows_every_name(self):
        source = "".join(path.read_text() for path in Path(rlock.__file__).parent.rglob("*.py"))
        modules = "|".join(NOT_ON_WINDOWS)
        for module, name in re.findall(rf"(?<![\w.])({modules})\.(\w+)", source):
            known = f"{NOT_ON_WINDOWS[module]} {EVERYWHERE.get(module, '')} PathLike".split()
            self.assertIn(name, known, f"look up whether Windows and macOS have {module}.{name}")


if __name__ == "__main__":
    unittest.main()
