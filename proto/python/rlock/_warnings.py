# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Logs warnings without delaying a release, or the report of a loss.

A log handler blocks on a full pipe or a paused terminal, and so does any thread that needs the same
handler. So another thread calls the logger, and the caller waits for that thread only while the
standard streams accept output. The exit waits for all warnings, after it has ended the sessions.
"""

import collections
import contextlib
import contextvars
import functools
import logging
import os
import select
import sys
import threading
import time
from typing import Callable, Deque, Dict, Iterator, Sequence

from rlock import _request, _uwsgi
from rlock._threads import LOGGER_NAME, start_without_signals

_WAIT_MAX = 5.0  # seconds for which a caller waits for a handler that has another target
_WAIT_STEP = 0.002
_BLOCKED_STEP = 0.1  # seconds between two checks of a blocked stream


class _Backlog:
    """The warnings of one process that have not been logged yet."""

    def __init__(self) -> None:
        self.entries: Deque[Callable[[], None]] = collections.deque()
        self.is_exiting = False
        self.are_handlers_closed = False
        self._writer = threading.Lock()

    def write(self) -> None:
        """Runs in a thread. Returns at once if another thread is writing, which then does all."""
        while self.entries and self._writer.acquire(blocking=False):
            try:
                # A blocked write would stop all greenlets, and keep the stream's mutex at a fork.
                while _is_output_blocked() and not self.is_exiting:
                    time.sleep(_BLOCKED_STEP)
                self._write_first()
            finally:
                self._writer.release()

    def flush(self) -> None:
        with self._writer:
            while self.entries:
                self._write_first()

    def _write_first(self) -> None:
        if self.entries:
            try:
                self.entries[0]()
            finally:
                self.entries.popleft()  # only now, because the caller waits for that


_backlogs: Dict[int, _Backlog] = {}  # by pid, because a child must not repeat its parent's warnings


def _backlog() -> _Backlog:
    return _backlogs.setdefault(os.getpid(), _Backlog())


def _is_output_blocked() -> bool:
    """A paused terminal or a stalled log collector affects the handlers of either stream."""
    patcher = sys.modules.get("eventlet.patcher")  # eventlet's select() cannot check a file
    native = select if patcher is None else patcher.original("select")
    for fd in (1, 2):
        with contextlib.suppress(OSError):  # the stream is closed
            if not native.select([], [fd], [], 0)[1]:
                return True
    return False


def _log(logger: logging.Logger, message: str, *args: object) -> None:
    if not _backlog().are_handlers_closed:
        logger.warning(message, *args)
    elif logging.lastResort is not None and logger.isEnabledFor(logging.WARNING):
        logging.lastResort.handle(logging.makeLogRecord({"msg": message, "args": args}))


def warn(logger: str, message: str, *args: object) -> None:
    log = functools.partial(_log, logging.getLogger(logger), message, *args)
    backlog = _backlog()
    # There is no lock to protect, or no thread is allowed to outlast this call.
    if not _request.CAN_HAVE_DAEMON or backlog.is_exiting or _uwsgi.will_fork():
        log()
        return
    context = contextvars.copy_context()  # for the program's filters
    backlog.entries.append(lambda: context.run(log))
    try:
        start_without_signals(threading.Thread(target=backlog.write, name=LOGGER_NAME, daemon=True))
    except RuntimeError:  # no thread can start, so the warning waits for the next one or the exit
        return
    for _ in range(int(_WAIT_MAX / _WAIT_STEP)):
        if not backlog.entries or _is_output_blocked():
            return
        time.sleep(_WAIT_STEP)


def warn_of_unconfirmed(path: str, unlocks: Sequence[_request.Request]) -> None:
    """This is no exception, because the background thread might still deliver the `unlock`."""
    if any("at_least_ms" in unlock.params for unlock in unlocks):
        warn(
            "rlock",
            "rlockd at %s has not confirmed a release with rest(): the key might become free too"
            " early",
            path,
        )
    for unlock in unlocks:
        if "exit_status" in unlock.params:
            warn(
                "rlock",
                "rlockd at %s has not confirmed the result of the job %r: the run might count as"
                " unfinished",
                path,
                unlock.keys[0],
            )


def warn_of_pending_release(path: str) -> None:
    warn(
        "rlock",
        "rlockd at %s has not confirmed a release: the key might stay locked until this process"
        " calls rlock again or ends",
        path,
    )


def is_blocked() -> bool:
    """Whether a warning waits for a standard stream, and so is going to delay the exit."""
    return bool(_backlog().entries) and _is_output_blocked()


def flush_unless_blocked() -> None:
    """For the exit, before logging closes its handlers."""
    backlog = _backlog()
    if backlog.entries and not _is_output_blocked():
        backlog.flush()


@contextlib.contextmanager
def after_shutdown_of_logging() -> Iterator[None]:
    """From now on, warnings go to standard error. The end of the context waits for all of them."""
    backlog = _backlog()
    backlog.are_handlers_closed = True
    yield
    backlog.is_exiting = True
    backlog.flush()
