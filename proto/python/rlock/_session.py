# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A named session with the daemon: the open requests, and the connection that carries them.

There is one way to recover: connect again under the same name, and send all open requests again.
It repairs a broken connection, and also a change that was interrupted. A signal handler can raise
between a system call and the use of its result, and a handler or finalizer can call the library in
the middle of another call. The next change then finds `_is_changing` set, and drops the connection.
"""

import enum
import itertools
import math
import os
import threading
from typing import Any, Callable, Dict, List, Optional, TypeVar

from rlock import _timing
from rlock._calls import CallLocks, undo_detached
from rlock._connection import Bell, Connection
from rlock._errors import Json, UnavailableError, failure
from rlock._requests import Claim, Daemon, LockRequest, Refresh, Request, Unlock

_Result = TypeVar("_Result")


class State(enum.Enum):
    """A session is OPEN, with or without a connection, until it ends in one of three ways."""

    OPEN = enum.auto()
    CLOSED = enum.auto()  # by Client.close(), or because the client was collected
    EXITING = enum.auto()  # the program ends
    INHERITED = enum.auto()  # this process is a child of the one that owns the session


class Session:
    """Any thread can call the public methods. None of them waits for the daemon."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.name = os.urandom(16).hex()
        self.state = State.OPEN
        self.mutex = threading.RLock()
        self.connection: Optional[Connection] = None  # None until the daemon has answered `hello`
        self.daemon: Optional[Daemon] = None  # from the last `hello`
        self.needs_connection = False
        self.outage = self.silence()  # the error for requests that the daemon has not answered
        self.last_id = 0
        self.next_due = math.inf  # no request is due earlier
        self.call_locks = CallLocks()
        self.keeper_bell = Bell()
        self.reader_bell = Bell()
        self._ids = itertools.count(1)
        self._requests: Dict[int, Request] = {}  # in the order of their ids
        # All connections that might carry the session. To close one of those would end it.
        self._connections: List[Connection] = []
        self._is_changing = False

    def _change(self, action: Callable[..., _Result], *args: Any) -> Optional[_Result]:
        """Runs an action under the mutex, unless the session has ended."""
        if self.state is not State.OPEN:  # in a child, the mutex might be locked for ever
            return None
        with self.mutex:
            if self.state is not State.OPEN:
                return None
            if self._is_changing:
                self._disconnect()
            self._is_changing = True
            result = action(*args)
            self._is_changing = False  # deliberately not after an exception
            return result

    # ---- requests ----

    def submit(self, request: Request) -> None:
        self._change(self._add, request)
        if request.id:
            return
        if self.state is State.EXITING and threading.current_thread().daemon:
            threading.Event().wait()  # the thread ends with the process, without a traceback
        raise UnavailableError("the client was closed, or is the parent's", "unavailable")

    def withdraw(self, request: Request) -> Optional[Unlock]:
        """Ends a request in any state. Returns the `unlock` that does so, if one is needed."""
        return self._change(self._withdraw, request)

    def is_unused(self) -> bool:
        has_given_up = self.connection is None and not self.needs_connection
        return has_given_up or not (self._requests or self.call_locks.fences)

    def _add(self, request: Request) -> None:
        request.id = self.last_id = next(self._ids)
        request.needs_undo = True
        self._requests[request.id] = request
        if isinstance(request, Refresh):
            request.claim.expect_ttl(request.params.get("ttl_ms") or 0)
            self._schedule(request.claim)
        if self.connection is not None:
            self._send(request)
        else:
            self._await_connection(request)
        self._schedule(request)

    def _await_connection(self, request: Request) -> None:
        if isinstance(request, Unlock):
            request.finish({})  # release() does not wait for a daemon that is missing
        elif isinstance(request, LockRequest) and self.daemon is not None:
            request.use_default_wait(self.daemon)
        if not self.needs_connection:
            self.keeper_bell.ring()
            self.needs_connection = True

    def _send(self, request: Request) -> None:
        connection = self.connection
        if connection is None or self.daemon is None:
            return
        params = request.params_now(self.daemon)
        was_full = bool(connection.unsent)
        request.times_sent += 1
        connection.send(request.id, request.method, params)
        if connection.unsent and not was_full:
            self.keeper_bell.ring()

    def _withdraw(self, request: Request) -> Optional[Unlock]:
        if not request.needs_undo:
            return None
        if request.reply is None:
            request.finish(failure("the request was withdrawn", "cancelled"))
        self._requests.pop(request.id, None)
        unlock = None
        for unlock in request.undo():
            self._add(unlock)
        request.needs_undo = False
        return unlock

    def _fail(self, request: Request, reply: Json) -> None:
        request.finish(reply)
        self._withdraw(request)

    # ---- messages from the daemon ----

    def receive(self) -> None:
        """Handles all messages that have arrived."""
        self._change(self._receive)

    def _receive(self) -> None:
        connection, daemon = self.connection, self.daemon
        if connection is None or daemon is None:
            return
        if connection.unsent:
            connection.flush()
        try:
            messages = connection.receive()
        except ConnectionError:
            if connection is self.connection:
                self._on_break(daemon)
            return
        for message in messages:
            if connection is not self.connection:  # a nested call has dropped it
                return
            if "method" in message:
                self._on_notification(message["method"], message.get("params", {}), daemon)
            else:
                self._on_reply(message, daemon)

    def _on_reply(self, reply: Json, daemon: Daemon) -> None:
        reply_id = reply.get("id", 0)
        request = self._requests.get(reply_id)
        if request is None:
            for unlock in undo_detached(reply):
                self._add(unlock)
            return
        if isinstance(request, Unlock) and request.needs_retry(reply):
            self._add(request)
            self._requests.pop(reply_id, None)
            return
        request.on_reply(reply, daemon)
        if isinstance(request, Claim) and request.fences:
            self._schedule(request)
        elif isinstance(request, LockRequest) and "error" in reply and request.times_sent > 1:
            # If this error is for an earlier copy, the daemon takes the last one for a new request.
            self._withdraw(request)
        else:
            if isinstance(request, Refresh):
                self._schedule(request.claim)
            self._requests.pop(reply_id, None)
            # The lock of a call() is released if an exception keeps the call from returning it.
            request.needs_undo = isinstance(request, LockRequest) and "result" in reply

    def _on_notification(self, method: str, params: Json, daemon: Daemon) -> None:
        request = self._requests.get(params.get("lock", 0))
        if isinstance(request, Claim) and request.fences:
            request.on_notification(method, params, daemon)
            self._schedule(request)
        elif method == "lost":
            self.call_locks.on_lost(params)

    # ---- deadlines ----

    def check_deadlines(self) -> None:
        self._change(self._check_deadlines)

    def _schedule(self, request: Request) -> None:
        if request.due < self.next_due:
            self.next_due = request.due
            self.keeper_bell.ring()

    def _check_deadlines(self) -> None:
        now = _timing.now()
        if now < self.next_due:
            return
        self._receive()  # after a pause of the program, replies and renewals wait in the socket
        for request in list(self._requests.values()):
            if request.due <= now:
                self._on_due(request, now)
        requests = list(self._requests.values())
        self.next_due = min((request.due for request in requests), default=math.inf)

    def _on_due(self, request: Request, now: float) -> None:
        if isinstance(request, Unlock):
            request.due = math.inf
            request.finish({})
        elif not isinstance(request, Claim) or not request.fences:
            self._fail(request, self.outage)
        elif request.loss is not None:
            self._withdraw(request)
        elif request.is_in_doubt:
            request.lose("expired")
        else:
            request.doubt(now)
            self._send(request)

    # ---- the connection ----

    def silence(self) -> Json:
        return failure(f"no rlockd at {self.path}: it does not answer", "unavailable")

    def dial(self) -> Connection:
        """Opens a connection, which the caller passes to either resume() or hang_up()."""
        connection = Connection(self.path)
        self._connections.append(connection)
        return connection

    def hang_up(self, connection: Connection) -> None:
        connection.shut_down()
        self._connections = [other for other in self._connections if other is not connection]

    def resume(self, connection: Connection, daemon: Daemon) -> None:
        """Continues on a connection on which the daemon has answered `hello`."""
        self._change(self._resume, connection, daemon)

    def _resume(self, connection: Connection, daemon: Daemon) -> None:
        for other in self._connections:
            if other is not connection:
                self.hang_up(other)
        self.outage = self.silence()
        self.daemon = daemon
        self.connection = connection
        for request in list(self._requests.values()):
            self._send(request)
            self._schedule(request)
        self.reader_bell.ring()

    def _on_break(self, daemon: Daemon) -> None:
        self._disconnect()
        if not daemon.keeps_sessions:
            for request in list(self._requests.values()):
                if isinstance(request, Claim) and request.fences:
                    request.lose("disconnected")

    def _disconnect(self) -> None:
        self.connection = None
        self.needs_connection = True
        self.keeper_bell.ring()
        self.reader_bell.ring()
        broken = failure("the connection to the daemon has broken", "disconnected")
        for request in list(self._requests.values()):
            if isinstance(request, Unlock):
                request.finish({})
            elif request.times_sent and not request.is_repeatable:
                self._fail(request, broken)

    def give_up(self) -> None:
        """Fails all requests because the daemon is missing. The next request tries again."""
        self._change(self._give_up, self.outage, "disconnected")

    def _give_up(self, reply: Json, why: str) -> None:
        for request in list(self._requests.values()):
            if isinstance(request, Claim) and request.fences:
                request.lose(why)
            elif isinstance(request, Unlock):
                request.finish({})
            else:
                self._fail(request, reply)
        self.needs_connection = False

    # ---- the end ----

    def close(self, state: State) -> None:
        """Releases all locks. At the program's exit, holders and waiters are not notified: only
        daemon threads are left, and they end with the process."""
        self._change(self._close, state)

    def _close(self, state: State) -> None:
        self._send(Request("bye", {}))
        self.connection = None
        if state is State.CLOSED:
            self._give_up(failure("the client was closed", "unavailable"), "closed")
        for connection in self._connections:
            self.hang_up(connection)
        self.state = state
        self.keeper_bell.ring()
        self._requests.clear()

    def disown(self) -> None:
        """Called in a child after fork(). The child might later close all descriptors and reuse
        their numbers, so no object keeps one."""
        self.state = State.INHERITED
        self.connection = None
        for connection in self._connections:
            connection.close_in_child()
        self.keeper_bell.close_in_child()
        self.reader_bell.close_in_child()
