# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Starts the threads of this package, and tells them from those of the program."""

import signal
import threading

KEEPER_NAME = "rlock"
LOGGER_NAME = "rlock-log"


def program_has_other_threads() -> bool:
    """Greenlets, and threads that C code has started, count once they have acquired a lock."""
    others = set(threading.enumerate()) - {threading.current_thread()}
    return any(thread.name not in (KEEPER_NAME, LOGGER_NAME) for thread in others)


def start_without_signals(thread: threading.Thread) -> None:
    """The thread blocks all signals, so that they interrupt the waits of the program."""
    # Under gevent, start() lets another greenlet get here, which must not restore a full mask.
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, [])
    signals = signal.valid_signals().difference(blocked)
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signals)
        thread.start()
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, signals)
