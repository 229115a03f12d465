# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Clients, and what happens to their sessions at fork() and at the program's exit."""

import atexit
import functools
import os
import threading
import weakref
from typing import Any, Optional, Union

from rlock._arguments import check
from rlock._errors import Json
from rlock._keeper import Keeper
from rlock._requests import Request
from rlock._session import Session, State
from rlock._waiters import Waiters

_sessions: "weakref.WeakSet[Session]" = weakref.WeakSet()
_starting = threading.RLock()  # reentrant, for signal handlers


class Client:
    """Talks to the daemon whose socket is at `path`: by default $RLOCK_SOCKET, or the daemon of
    this host. The client connects at its first request. It disconnects at close(), or when it has
    been collected and has no locks."""

    def __init__(self, path: "Union[str, os.PathLike[str], None]" = None) -> None:
        self.path = os.fspath(path or os.environ.get("RLOCK_SOCKET") or "/run/rlockd/rlockd.sock")
        self._waiters: Optional[Waiters] = None
        self._finalizer: Any = None

    def call(self, method: str, **params: Any) -> Any:
        """Calls any method of rlock-protocol(7), with its names and units. A lock that is acquired
        in this way survives a restart of the daemon, but nothing reports its loss."""
        waiters = self._open()
        return waiters.perform(_prepare(waiters.session, method, params))

    async def call_async(self, method: str, **params: Any) -> Any:
        """call() for asyncio."""
        waiters = self._open()
        return await waiters.perform_async(_prepare(waiters.session, method, params))

    def close(self) -> None:
        """Releases all locks of this client. The client can be used again."""
        if self._waiters is not None:
            self._waiters.session.close(State.CLOSED)

    def _open(self) -> Waiters:
        """Returns the waiters of the current session, which begins here if necessary."""
        waiters = self._waiters
        if waiters is not None and waiters.session.state is State.OPEN:
            return waiters
        with _starting:
            if self._waiters is None or _needs_successor(self._waiters.session):
                self._waiters = self._start()
            return self._waiters

    def _start(self) -> Waiters:
        session = Session(self.path)
        _sessions.add(session)
        keeper = Keeper(session)
        if self._finalizer is not None:
            self._finalizer()  # that of the previous session
        self._finalizer = weakref.finalize(self, keeper.orphan)
        self._finalizer.atexit = False
        keeper.start()
        return Waiters(session)


def _prepare(session: Session, method: str, params: Json) -> Request:
    check("a name", [method, *params])
    for name, value in params.items():
        check(name, value)
    *preliminaries, request = session.call_locks.prepare(method, params)
    for preliminary in preliminaries:
        session.submit(preliminary)
    return request


def _needs_successor(session: Session) -> bool:
    if session.state is State.EXITING:  # later atexit functions can still use locks
        return not threading.current_thread().daemon
    return session.state is not State.OPEN


@functools.lru_cache(maxsize=None)
def _client_at(path: Optional[str]) -> Client:
    return Client(path)


def default_client() -> Client:
    return _client_at(os.environ.get("RLOCK_SOCKET"))


def call(method: str, **params: Any) -> Any:
    """Client.call() for the daemon of this host: call("inspect", key="nightly-backup")["state"]."""
    return default_client().call(method, **params)


async def call_async(method: str, **params: Any) -> Any:
    """call() for asyncio."""
    return await default_client().call_async(method, **params)


def _at_exit() -> None:
    with _starting:
        sessions = list(_sessions)
    for session in sessions:
        session.close(State.EXITING)


def _in_child() -> None:
    global _starting
    _starting = threading.RLock()
    for session in list(_sessions):
        session.disown()


atexit.register(_at_exit)
os.register_at_fork(after_in_child=_in_child)
