# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The clock, and the time limits of the library. All times are in seconds."""

import time

PATIENCE = 5.0  # how long a daemon can take to start, or to send a reply that is due
GRACE = 60.0  # how long a session outlives its connection, and waits for a missing daemon
PATIENCE_AFTER_PAUSE = 1.0  # how long the daemon can take to confirm a lock that seems expired
IDLE = 0.01  # when the program has sent nothing for this long, the keeper reads the connection
RETRY_MAX = 0.5  # the longest pause between two attempts to connect
WATCH_RETRY = 0.1  # the pause before a watch asks again after a failure


def now() -> float:
    """Reads the clock that the daemon uses, too."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
