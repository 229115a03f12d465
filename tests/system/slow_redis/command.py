# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""rlock in the virtual time of a world."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from clock import PATIENCE_SECONDS
from finding import expect
from world import World

CLOCK_PAGE_SIGNAL = signal.SIGURG  # see tests/lib/fake/clock_page.h


def is_running(folder: Path) -> bool:
    """A thread can have the state S while it still works; see idle_examine() in idle.c."""
    with contextlib.suppress(PermissionError):
        return (folder / "syscall").read_text() == "running\n"
    return False


def read_threads(pid: int) -> dict[int, list[str]]:
    """Returns the threads of the process and of its descendants, by their ids. Each has its name,
    its state, and how often it has left a processor."""
    threads = {}
    with contextlib.suppress(OSError):  # the process has ended
        for folder in Path(f"/proc/{pid}/task").iterdir():
            status = (folder / "status").read_text()
            name, state, *switches = re.findall(r"(?:Name|State|switches):\t(\S+)", status)
            threads[int(folder.name)] = [name, "R" if is_running(folder) else state, *switches]
            for child in (folder / "children").read_text().split():
                threads |= read_threads(int(child))
    return threads


def await_still(world: World, condition: Callable[[], object], what: str) -> None:
    """Lets everybody work while the clock stands still."""
    hangs_at = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        expect(time.monotonic() < hangs_at, f"no {what} in time")
        world.until(lambda: True, "idle servers")
        time.sleep(0.001)


class Command:
    def __init__(self, world: World, program: Path, words: list[str], **environment: str) -> None:
        self._output = world.directory / f"{id(self)}.out"
        environment.update(world.clock.environment, ASAN_OPTIONS="verify_asan_link_order=0")
        with self._output.open("wb") as output:
            self.process = subprocess.Popen(
                [program, *words],
                env={**os.environ, **environment},
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def output(self) -> str:
        return self._output.read_text()

    def has_ended(self) -> bool:
        return self.process.poll() is not None

    def threads(self) -> dict[int, list[str]]:
        return {} if self.has_ended() else read_threads(self.process.pid)

    def kill(self) -> None:
        if not self.has_ended():
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()


def settle(world: World, commands: list[Command]) -> None:
    """Makes the commands read the clock, and waits until they have done what is due. That is the
    case when two readings in a row agree, as in tests/lib/idle.c."""
    readings = []

    def is_idle() -> bool:
        readings.append([thread for command in commands for thread in command.threads().values()])
        is_asleep = all(state not in "RD" for _, state, *_ in readings[-1])
        return is_asleep and readings[-2:-1] == readings[-1:]

    for tid in [tid for command in commands for tid in command.threads()]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(tid, CLOCK_PAGE_SIGNAL)
    await_still(world, is_idle, "idle commands")
