# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A Redis and a daemon at the time of the fixtures. Stored data has instants, so the writer and the
test both set the clock."""

import os
import shutil
import struct
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "manual"))

from hosts import BUILD, Host, Stage  # noqa: E402

FIXTURES = HERE / "fixtures"
WRITTEN_AT_S = 1798804800  # noon in UTC, far from the end of a daily job's period
UPTIME_S = 10**6
CLOCK_PAGE_BYTES = 65536  # at least the size of struct clock_page


class PastHost(Host):
    def await_locks(self):
        """Uses only options that every writer of a fixture has."""
        self.run("rlock run -w 60 --connect-wait 60 ready true")


class Past(Stage):
    def begin(self, seconds_later):
        """Starts Redis. All processes share a clock, which runs from that time on."""
        boot_time_ms = int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000)
        passed_ms = (UPTIME_S + seconds_later) * 1000 - boot_time_ms
        epoch_ns = (WRITTEN_AT_S - UPTIME_S) * 10**9
        # The first members of tests/lib/fake/clock_page.h.
        page = struct.pack("qqQq", 0, epoch_ns, 0, passed_ms)
        (self.directory / "clock").write_bytes(page.ljust(CLOCK_PAGE_BYTES, b"\0"))

        # Only a journal in a tmpfs has no boot id, and so opens on any machine.
        memory = tempfile.mkdtemp(prefix="rlockd-stored.", dir="/dev/shm")
        self.addCleanup(shutil.rmtree, memory)
        self.journal = Path(memory, "journal")
        _, self.url = self.start_redis()

    def environment(self, **variables):
        return super().environment(
            LD_PRELOAD=os.fspath(BUILD / "preload/clock.so"),
            RLOCK_TEST_CLOCK=os.fspath(self.directory / "clock"),
            TZ="UTC",
            **variables,
        )

    def start_host(self, program="rlockd"):
        return PastHost(self, "host", self.url, f"[session]\njournal = {self.journal}\n", program)
