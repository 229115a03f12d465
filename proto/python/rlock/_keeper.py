# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The background thread of a session. It connects, checks deadlines, and reads the connection when
no caller does, so that a loss is reported while the program is busy with other things."""

import contextlib
import threading
from typing import Optional, Set

from rlock import _request, _uwsgi
from rlock._connection import READ, WRITE, Connection
from rlock._errors import Error, Json, error_of, failure
from rlock._request import RETRY_MAX, now
from rlock._session import End, Session
from rlock._threads import KEEPER_NAME, start_without_signals

IDLE = 0.01  # seconds without a request, after which this thread reads the connection

_TRANSIENT_REFUSALS = ("limit", "shutting_down")  # after these errors, a later `hello` can succeed

_orphans_on_demand: Set["Keeper"] = set()  # no thread keeps their connections open


class _Dismissed(Exception):
    """The thread has to end, and to leave the session as it is."""


class Keeper:
    """Usually the thread runs for as long as the session. In a process that uWSGI will fork, it
    runs on demand: only while a caller is within this object's context."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._is_orphan = False  # the Client object has been collected
        self._has_connected = False
        self._thread: Optional[threading.Thread] = None  # None tells a running thread to end
        self._n_callers = 0
        self._callers_mutex = threading.RLock()
        if _uwsgi.will_fork():
            session.on_demand = self

    def start(self) -> None:
        self._thread = threading.Thread(target=self._run, name=KEEPER_NAME, daemon=True)
        start_without_signals(self._thread)

    def __enter__(self) -> None:
        with self._callers_mutex:
            if self._thread is None:
                self.start()
            self._n_callers += 1

    def __exit__(self, *_: object) -> None:
        with self._callers_mutex:
            self._n_callers -= 1
            # A uWSGI without a master turns the process into its first worker.
            if self._n_callers == 0 and self._thread is not None and _uwsgi.will_fork():
                thread, self._thread = self._thread, None
                self._session.keeper_bell.ring()
                thread.join(_request.PATIENCE)

    def orphan(self) -> None:
        """Lets the session end as soon as it has no locks."""
        session = self._session
        self._is_orphan = True
        session.keeper_bell.ring()
        if session.on_demand is not None and (session.requests or session.held_by_calls):
            _orphans_on_demand.add(self)

    def _run(self) -> None:
        session = self._session
        session.keeper_id = threading.get_ident()
        with contextlib.suppress(_Dismissed):
            try:
                self._serve()
                session.close(End.CLOSED)
            except _Dismissed:
                raise
            except Exception as error:  # no caller must wait for a thread that has failed
                session.close(End.CLOSED, f"cannot talk to rlockd at {session.path}: {error!r}")
            self._deliver_farewell()
        session.keeper_id = None
        # After a fork, `threading` has forgotten a surviving greenlet, and would fail to remove it.
        threading.current_thread()

    def _deliver_farewell(self) -> None:
        session, farewell = self._session, self._session.farewell
        if farewell is None or session.is_inherited():
            return
        try:
            farewell.deliver(session.path, session.name, session.kept_until(), self._wait)
        except _Dismissed:
            raise
        except Exception:  # whatever listens at the socket is no daemon, and has no locks
            pass
        session.shut_down()
        farewell.ended.set()

    def _serve(self) -> None:
        session = self._session
        seen_id = 0
        while session.end is None:
            connection = session.connection
            is_used = session.needs_connection and (session.requests or session.held_by_calls)
            if self._is_orphan and not is_used:
                return
            if session.is_closing and not session.needs_connection:  # the last unlock was given up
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
        if session.end is None:
            seconds = max(min(seconds, session.next_due - now()), 0)
        session.keeper_bell.wait(fd, events, seconds)
        if session.is_inherited() or self._thread is None:  # a greenlet survives a fork
            raise _Dismissed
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
                message = f"rlockd at {session.path} refuses the connection: {error}"
                session.fault = failure(message, "unavailable", **error.data)
                if self._has_connected:
                    session.daemon_seen_at = now()
                if error.reason not in _TRANSIENT_REFUSALS:
                    session.give_up(is_final=True)
                    if not session.needs_connection:
                        return
            except PermissionError as error:
                # This is retried, too: a daemon that starts sets the socket's group after bind().
                cause = f"{error.strerror} (is the user in group rlockd?)"
                message = f"cannot connect to rlockd at {session.path}: {cause}"
                session.fault = failure(message, "unavailable")
            except OSError as error:
                session.fault = failure(f"no rlockd at {session.path}: {error}", "unavailable")
                session.expects_daemon = True
            session.fail_late_jobs()
            if now() > give_up_at:
                break
            self._wait(min(0.005 + (now() - began_at) / 4, RETRY_MAX))
        session.give_up()

    def _greet(self, give_up_at: float) -> None:
        """A connection without an answer stays open even after `give_up_at`, because closing it
        would end the session once the daemon has read the `hello`."""
        session = self._session
        connection = Connection(session.path)
        session.connections.append(connection)
        session.expects_daemon = True
        params: Json = {"name": session.name, "grace_ms": int(_request.GRACE * 1000)}
        # A session that lasts as long as its process needs a keeper that can deliver late unlocks.
        if not _uwsgi.stops_threads():
            params["until_exit"] = True
        asked_at = now()
        connection.send(0, "hello", params)
        reply = None
        try:
            while reply is None and session.end is None:
                self._wait(RETRY_MAX, connection, READ)
                # The messages after the reply are skipped: all open requests are sent again.
                reply = next(iter(connection.receive()), None)
                if reply is None and now() > asked_at + RETRY_MAX:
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
        read_at = defaults["now_ms"] / 1000
        session.clock_ahead = 0 if asked_at - 0.001 <= read_at <= now() else read_at - asked_at
        session.defaults = defaults
        session.default_wait_ms = defaults["wait_ms"]
        session.note_ttl(defaults["ttl_ms"])
        session.has_grace = hello["session"]["grace_ms"] != 0
        session.fault = None
        self._has_connected = True
        session.resume(connection)
