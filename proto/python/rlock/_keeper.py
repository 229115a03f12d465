# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The background thread of a session. It connects, checks deadlines, and reads the connection when
no caller does, so that a loss is reported while the program is busy with other things."""

import signal
import threading
from typing import Optional

from rlock import _request
from rlock._connection import READ, WRITE, Connection
from rlock._errors import Error, Json, error_of, failure
from rlock._request import now
from rlock._session import End, Session

IDLE = 0.01  # seconds without a request, after which this thread reads the connection
_RETRY_MAX = 0.5  # the longest pause between two attempts to connect


class Keeper:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._is_orphan = False  # the Client object has been collected
        self._has_connected = False
        # The thread blocks all signals, so that they interrupt the waits of the program.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [])
        try:
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            threading.Thread(target=self._run, name="rlock", daemon=True).start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def orphan(self) -> None:
        """Lets the session end as soon as it has no locks."""
        self._is_orphan = True
        self._session.keeper_bell.ring()

    def _run(self) -> None:
        try:
            self._serve()
        finally:
            self._session.close(End.CLOSED)  # no caller must wait for a thread that has failed

    def _serve(self) -> None:
        session = self._session
        seen_id = 0
        while session.end is None:
            connection = session.connection
            is_used = session.needs_connection and (session.requests or session.held_by_calls)
            if self._is_orphan and not is_used:
                return
            if connection is not None:
                # While callers read their own replies, these must not wake this thread.
                is_idle, seen_id = session.last_id == seen_id, session.last_id
                events = (READ if is_idle else 0) | (WRITE if connection.unsent else 0)
                self._wait(_request.GRACE if is_idle else IDLE, connection, events)
                if not is_idle or session.last_id == seen_id:
                    session.receive()
            elif session.needs_connection:
                self._connect()
            else:
                self._wait(_request.GRACE)

    def _wait(
        self, seconds: float, connection: Optional[Connection] = None, events: int = 0
    ) -> None:
        session = self._session
        fd = connection.keeper_fd if connection is not None and events else None
        session.keeper_bell.wait(fd, events, max(min(seconds, session.next_due - now()), 0))
        session.check_deadlines()

    def _connect(self) -> None:
        """Tries until it succeeds or gives up, with pauses that grow."""
        session = self._session
        began_at = now()
        give_up_at = began_at + (_request.GRACE if self._has_connected else _request.PATIENCE)
        while session.end is None:
            try:
                self._greet(give_up_at)
                return
            except Error as error:
                session.fault = self._explain(error)
                if error.reason == "invalid_params":
                    break
            except OSError as error:
                session.fault = failure(f"no rlockd at {session.path}: {error}", "unavailable")
            if now() > give_up_at:
                break
            self._wait(min(0.005 + (now() - began_at) / 4, _RETRY_MAX))
        session.give_up()

    def _greet(self, give_up_at: float) -> None:
        """A connection without an answer stays open even after `give_up_at`, because closing it
        would end the session once the daemon has read the `hello`."""
        session = self._session
        connection = Connection(session.path)
        session.connections.append(connection)
        asked_at = now()
        connection.send(0, "hello", {"name": session.name, "grace_ms": int(_request.GRACE * 1000)})
        reply = None
        try:
            while reply is None and session.end is None:
                self._wait(_RETRY_MAX, connection, READ)
                # Other messages can be skipped, because all open requests are sent again.
                reply = next((m for m in connection.receive() if m.get("id", 1) in (0, None)), None)
                if reply is None and now() > asked_at + _RETRY_MAX:
                    session.fault = None
                    if now() > give_up_at:
                        session.give_up()
            if reply is not None and "error" in reply:
                raise error_of(reply)
        except (OSError, Error):
            connection.shut_down()
            session.connections = [each for each in session.connections if each is not connection]
            raise
        if reply is not None:
            self._adopt(connection, reply["result"], asked_at)

    def _adopt(self, connection: Connection, hello: Json, asked_at: float) -> None:
        session, defaults = self._session, hello["defaults"]
        # In a container that was restored from an image, the clocks differ. The daemon has read its
        # clock between the request and now, so this is how far that clock is ahead at most.
        read_at = defaults.get("now_ms", asked_at * 1000) / 1000
        session.clock_ahead = 0 if asked_at - 0.001 <= read_at <= now() else read_at - asked_at
        session.default_wait_ms = defaults["wait_ms"]
        session.has_grace = hello.get("session", {}).get("grace_ms") != 0
        session.fault = None
        self._has_connected = True
        session.resume(connection)

    def _explain(self, error: Error) -> Json:
        if error.reason == "invalid_params":
            what = f"is too old: {error}; this library needs rlockd 0.3.0 or later"
        else:
            what = f"refuses the connection: {error}"
        return failure(f"rlockd at {self._session.path} {what}", "unavailable", **error.data)
