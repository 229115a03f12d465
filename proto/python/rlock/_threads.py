# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Starts the threads of this package."""

import signal
import threading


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
