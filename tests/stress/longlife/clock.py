# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Virtual time, and processes that run in it.

tests/lib/preload/preload_clock.c is the other end. The clocks of all servers stand still
until the test moves them, and the test moves them only while all servers are idle.
"""

import contextlib
import ctypes
import mmap
import os
import signal
import socket
import subprocess
import time
from pathlib import Path
from typing import Any, Iterator, NamedTuple

from finding import Finding

SECOND = 1000
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
NEVER = 2**62

PROMPT_MS = 250  # a start counts for the period that contains its tick and this time
REJOIN_MS = 3 * SECOND  # the longest wait of a daemon for its entry on Redis's list

# The only limit in real time: a server that needs longer for one step hangs.
PATIENCE_SECONDS = 120

PAGE_BYTES = 65536  # at least the size of struct clock_page
NS_PER_MS = 1_000_000


def period_lead_ms(once_per_ms: int) -> int:
    """Each period of a job begins this much early."""
    return min(once_per_ms // 2, 30 * SECOND)


class Period(NamedTuple):
    once_per_ms: int
    begin: int
    end: int


class Clock:
    """`now` is CLOCK_BOOTTIME of all servers, in milliseconds."""

    def __init__(self, directory: Path, preload: Path) -> None:
        path = directory / "time"
        path.write_bytes(bytes(PAGE_BYTES))
        with path.open("r+b") as file:
            # The first members of tests/lib/fake/clock_page.h.
            self._page = (ctypes.c_int64 * 3).from_buffer(mmap.mmap(file.fileno(), PAGE_BYTES))
        # The next midnight, so that the periods of jobs do not depend on when the test runs.
        self.booted_at = (int(time.time()) * SECOND // DAY + 1) * DAY
        self._page[1:] = [self.booted_at * NS_PER_MS, os.stat("/proc/self/ns/pid").st_ino]
        self.environment = {"LD_PRELOAD": str(preload), "RLOCK_TEST_CLOCK": str(path)}
        self.now = 0
        self.woke_at = 0  # the end of the last stride in which a daemon can drop off Redis's list
        self.advance(MINUTE)

    def advance(self, ms: int) -> None:
        self.now += ms
        if ms >= 20 * SECOND:
            self.woke_at = self.now
        self._page[0] = self.now * NS_PER_MS

    def might_be_rejoining(self, at: int) -> bool:
        """Whether a daemon that has slept might still be missing from Redis's list at that time."""
        return at <= self.woke_at + REJOIN_MS

    def period_of_tick(self, once_per_ms: int, tick_at: int, utc_offset_ms: int = 0) -> Period:
        at = tick_at + PROMPT_MS
        local_ms = self.booted_at + at + utc_offset_ms
        begin = at - (local_ms + period_lead_ms(once_per_ms)) % once_per_ms
        return Period(once_per_ms, begin, begin + once_per_ms)

    def period_of_start(self, job: dict[str, Any], sent_at: int) -> Period:
        """Returns the period for the parameter `job` of a lock. The daemons' zone is UTC."""
        tick = job.get("tick", {})
        tick_at = tick["at_ms"] - self.booted_at if tick else sent_at
        if "period_left_ms" not in tick:
            return self.period_of_tick(job["once_per_ms"], tick_at)
        begin, end = tick_at - tick["period_past_ms"], tick_at + tick["period_left_ms"]
        return Period(job["once_per_ms"], begin, end)


class Process:
    """A server in virtual time. Its output is appended to `log`."""

    def __init__(self, clock: Clock, command: list[str], log: Path, **environment: str) -> None:
        self._name = log.stem
        self._probe, other_end = socket.socketpair()
        self._probe.settimeout(PATIENCE_SECONDS)
        environment.update(clock.environment, RLOCK_TEST_PROBE=str(other_end.fileno()))
        with other_end, log.open("ab") as output:
            self._child = subprocess.Popen(
                command,
                env={**os.environ, **environment},
                pass_fds=[other_end.fileno()],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.pid = self._child.pid
        self.status: int | None = None  # the exit status, once the process has ended

    def has_worked(self) -> bool:
        """Waits until the server is idle or has ended. Returns whether it has done anything since
        the previous call."""
        try:
            self._probe.send(b"?")
            answer = self._probe.recv(1)
        except ConnectionError:
            answer = b""
        except TimeoutError:
            raise Finding(f"{self._name} hangs, or never becomes idle") from None
        if not answer:
            self._reap()
        return answer != b"i"

    def signal(self, number: int) -> None:
        self._child.send_signal(number)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """The server finds everything that the block has sent at once, as a busy server does."""
        self.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        try:
            yield
        finally:
            self.signal(signal.SIGCONT)

    def kill(self) -> None:
        self._child.kill()
        self._reap()

    def _reap(self) -> None:
        self.status = self._child.wait(PATIENCE_SECONDS)
        self._probe.close()
