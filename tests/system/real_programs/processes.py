# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Finds and ends the processes that a test has caused, including those that became daemons."""

import ctypes
import os
import signal
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Dict, Iterator, Set

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
KILL_AFTER = 5.0  # seconds; SIGTERM comes first, so that daemons remove their sockets


def descendants(ancestor: int) -> Set[int]:
    """Leaves out processes that have ended."""
    parents: Dict[int, int] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            state, parent = (path / "stat").read_bytes().rpartition(b")")[2].split()[:2]
            if state != b"Z":
                parents[int(path.name)] = int(parent)
    found: Set[int] = set()
    generation = {ancestor}
    while generation:
        generation = {pid for pid, parent in parents.items() if parent in generation}
        found |= generation
    return found


def has_children() -> bool:
    """Reaps the children that have ended."""
    try:
        while os.waitpid(-1, os.WNOHANG)[0] != 0:
            pass
    except ChildProcessError:
        return False
    return True


@contextmanager
def ending_descendants() -> Iterator[None]:
    """Adopts orphans, and ends all descendants after the block, even if the runner is killed."""
    prctl = ctypes.CDLL(None).prctl
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    assert prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGTERM)) == 0
    assert prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)) == 0
    os.setpgid(0, 0)  # the runner sends SIGKILL to the test's process group
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        kill_at = time.monotonic() + KILL_AFTER
        while has_children():
            for pid in descendants(os.getpid()):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGTERM if time.monotonic() < kill_at else signal.SIGKILL)
            time.sleep(0.01)
