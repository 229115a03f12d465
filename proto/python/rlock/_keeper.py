# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The background thread of a session. It connects, checks deadlines, and reads the connection when
no caller does, so that a loss is reported while the program is busy with other things."""

import signal
import threading
from typing import Optional

from rlock import _timing
from rlock._connection import READ, WRITE, Connection
from rlock._errors import Error, Json, error_of, failure
from rlock._requests import Daemon
from rlock._session import Session, State

_VERSION_NEEDED = "0.3.0"


class Keeper(threading.Thread):
    def __init__(self, session: Session) -> None:
        super().__init__(name="rlock", daemon=True)
        self._session = session
        self._is_orphan = False  # the Client object has been collected
        self._seen_id = 0  # the session's last id at the start of the previous wait
        self._greeted: Optional[Connection] = None  # waits for the reply to `hello`
        self._greeted_at = 0.0
        self._missing_since: Optional[float] = None  # the start of the attempts to connect

    def start(self) -> None:
        """The thread blocks all signals, so that they interrupt the waits of the program."""
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [])
        try:
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            super().start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def orphan(self) -> None:
        """Lets the session end as soon as it has no locks."""
        self._is_orphan = True
        self._session.keeper_bell.ring()

    def run(self) -> None:
        session = self._session
        try:
            while session.state is State.OPEN and not (self._is_orphan and session.is_unused()):
                self._step()
                session.check_deadlines()
        finally:
            session.close(State.CLOSED)

    def _step(self) -> None:
        connection = self._session.connection
        if connection is not None:
            self._listen(connection)
        elif self._session.needs_connection or self._greeted is not None:
            self._connect()
        else:
            self._wait(_timing.GRACE)

    def _wait(self, seconds: float, fd: int = -1, events: int = 0) -> None:
        until_due = self._session.next_due - _timing.now()
        self._session.keeper_bell.wait(min(seconds, until_due), fd, events)

    def _listen(self, connection: Connection) -> None:
        session = self._session
        events = WRITE if connection.unsent else 0
        if session.last_id != self._seen_id:
            # Callers are reading their own replies, which must not wake this thread.
            self._seen_id = session.last_id
            self._wait(_timing.IDLE, connection.keeper_fd, events)
            session.receive()
        else:
            self._wait(_timing.GRACE, connection.keeper_fd, events | READ)
            if session.last_id == self._seen_id:
                session.receive()

    def _connect(self) -> None:
        """Makes one attempt, or continues it. The pauses between attempts grow."""
        session = self._session
        if self._missing_since is None:
            self._missing_since = _timing.now()
        missing_for = _timing.now() - self._missing_since
        is_hopeless = missing_for > (_timing.PATIENCE if session.daemon is None else _timing.GRACE)
        try:
            if self._greet():
                self._missing_since = None
                return
        except (OSError, Error) as error:
            if self._greeted is not None:
                session.hang_up(self._greeted)
                self._greeted = None
            session.outage = self._explain(error)
            is_hopeless = is_hopeless or _is_too_old(error)
            if not is_hopeless:
                self._wait(min(0.005 + missing_for / 4, _timing.RETRY_MAX))
        if is_hopeless:
            self._missing_since = None
            session.give_up()

    def _greet(self) -> bool:
        """Returns whether the daemon has answered `hello`. A connection without an answer stays
        open, because closing it would end the session once the daemon has read the `hello`."""
        session = self._session
        if self._greeted is None:
            self._greeted = session.dial()
            self._greeted_at = _timing.now()
            grace_ms = int(_timing.GRACE * 1000)
            self._greeted.send(0, "hello", {"name": session.name, "grace_ms": grace_ms})
        self._wait(_timing.RETRY_MAX, self._greeted.keeper_fd, READ)
        # Other messages can be skipped, because all open requests are sent again.
        for message in self._greeted.receive():
            if "method" in message or message.get("id") not in (0, None):
                continue
            if "error" in message:
                raise error_of(message)
            session.resume(self._greeted, Daemon(message["result"], self._greeted_at))
            self._greeted = None
            return True
        if _timing.now() - self._greeted_at >= _timing.RETRY_MAX:
            session.outage = session.silence()
        return False

    def _explain(self, error: Exception) -> Json:
        path = self._session.path
        if _is_too_old(error):
            needed = f"this library needs rlockd {_VERSION_NEEDED} or later"
            return failure(f"rlockd at {path} is too old: {error}; {needed}", "unavailable")
        if isinstance(error, Error):
            message = f"rlockd at {path} refuses the connection: {error}"
            return failure(message, "unavailable", **error.data)
        return failure(f"no rlockd at {path}: {error}", "unavailable")


def _is_too_old(error: Exception) -> bool:
    return isinstance(error, Error) and error.reason == "invalid_params"
