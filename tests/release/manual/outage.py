# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""An outage of Redis that lasts a minute on the tests' clock, and less than a real second."""

import ctypes
import mmap
import os
import signal
import time
from contextlib import contextmanager
from typing import Iterator
from unittest import mock

from hosts import BUILD, LONG, Stage

OUTAGE_MS = 60000
STEP_MS = 10000
PAGE_BYTES = 65536  # at least the size of struct clock_page


class ClockPage(ctypes.Structure):
    """The first members of tests/lib/fake/clock_page.h."""

    _fields_ = [
        (name, ctypes.c_int64) for name in ["stopped_ns", "epoch_ns", "pid_namespace", "passed_ms"]
    ]


class Outage:
    """Create it before the servers. All later processes of the test share a clock, which runs."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        path = stage.directory / "clock"
        path.write_bytes(bytes(PAGE_BYTES))
        with path.open("r+b") as file:
            self._clock = ClockPage.from_buffer(mmap.mmap(file.fileno(), PAGE_BYTES))
        self._clock.epoch_ns = time.time_ns() - time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        self._clock.pid_namespace = os.stat("/proc/self/ns/pid").st_ino
        environment = mock.patch.dict(
            os.environ, LD_PRELOAD=str(BUILD / "preload/clock.so"), RLOCK_TEST_CLOCK=str(path)
        )
        environment.start()
        stage.addCleanup(environment.stop)

    @contextmanager
    def after(self) -> Iterator[None]:
        """The block locks on host one. The outage follows, and ends a lock with a shorter ttl."""
        stage = self._stage
        yield
        witness = stage.one.start("exec rlock run --ttl 50s witness -- sh -c 'echo up; exec cat'")
        stage.expect_line(witness, "up")
        stage.redis.send_signal(signal.SIGSTOP)
        for _ in range(OUTAGE_MS // STEP_MS):
            self._clock.passed_ms += STEP_MS
            for host in [stage.one, stage.two]:
                host.run("rlock ping")  # a daemon reads the clock when it wakes up
        stage.assertEqual(witness.wait(LONG), os.EX_TEMPFAIL)
        stage.redis.send_signal(signal.SIGCONT)
        for host in [stage.one, stage.two]:
            host.run(f"rlock run -w {LONG} witness true")
