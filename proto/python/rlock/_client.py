# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Clients, watches, and what happens to sessions at fork() and at the program's exit."""

import asyncio
import atexit
import contextlib
import os
import sys
import threading
import time
import weakref
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Sequence, Union

from rlock import _request, _warnings
from rlock._arguments import Duration, check, key_params, seconds
from rlock._errors import ArgumentError, Json, UnavailableError, name_keys
from rlock._keeper import Keeper
from rlock._owner import current_owner
from rlock._session import End, Session
from rlock._threads import program_has_other_threads
from rlock._waiting import perform, perform_async, wait_for

if TYPE_CHECKING:
    from rlock.testing._sessions import Sessions

_WATCH_PAUSE = 0.1  # seconds before a watch asks again after a failure

_sessions: "weakref.WeakSet[Session]" = weakref.WeakSet()
# A mutex for each pid, because the parent's might have been held at the fork.
_starting: Dict[int, Any] = {}
_default_clients: Dict[Optional[str], "Client"] = {}  # by the value of $RLOCK_SOCKET

double: Optional["Sessions"] = None  # while rlock.testing is enabled, it gets all new requests


class Client:
    """Talks to the daemon whose socket is at `path`: by default $RLOCK_SOCKET, or the daemon of
    this host. The client connects at its first request. It disconnects at close(), or when it has
    been collected and has no locks.

    `timeout` is how long a request waits for a daemon that is down or does not reply, in addition
    to its `wait`. Until the client has connected once, only the timeout counts. The request then
    raises UnavailableError, and leaves no lock behind. The default is 5 seconds, or a minute for
    refresh() and call(). Jobs and releases always have the default.
    """

    _timeout: Optional[float] = None  # unless __init__() gets a timeout

    def __init__(
        self,
        path: "Union[str, os.PathLike[str], None]" = None,
        timeout: Optional[Duration] = None,
    ) -> None:
        self.path = os.fspath(path or os.environ.get("RLOCK_SOCKET") or "/run/rlockd/rlockd.sock")
        if timeout is not None:
            self._timeout = seconds("timeout", timeout)
            if self._timeout <= 0:
                raise ArgumentError(f"timeout must be more than 0 seconds, not {timeout!r}")
        self._session: Optional[Session] = None
        self._finalizer: Any = None

    def __getstate__(self) -> Json:
        """For pickle and copy. A copy has its own connection, and none of this client's locks."""
        return {**vars(self), "_session": None, "_finalizer": None}

    def call(self, method: str, **params: Any) -> Any:
        """Calls any method of rlock-protocol(7), with its names and units. A lock that is acquired
        in this way survives a restart of the daemon, but nothing reports its loss. A call that
        acquires or releases a detached lock raises UnavailableError if the daemon restarts during
        the call."""
        request = _prepare(method, params)
        return perform(self._open(request.keys), request)

    async def call_async(self, method: str, **params: Any) -> Any:
        """call() for asyncio."""
        request = _prepare(method, params)
        return await perform_async(self._open(request.keys), request)

    def close(self) -> None:
        """Ends this client's waits, and releases its locks except those that are still in use: by
        a block, a decorated function or a job, or by another living thread or task that has called
        acquire(). Such a lock stays valid until its work ends, and its event `lost` is set to ask
        the work to stop. This call neither waits for the work nor cancels a task.

        The client can be used again. If it has locks and the daemon is away, this waits for a few
        seconds, and then goes on in the background."""
        closers = (current_owner(), weakref.ref(threading.current_thread()))
        if (sessions := double) is not None:
            sessions.close(self, closers)
        session = self._session
        if session is not None and session.is_open():
            give_up_at = time.monotonic() + session.patience_for_ending()
            _await_unlocks(session, session.close_after_work(closers))
            _await_farewell(session, give_up_at)

    def _open(self, keys: Sequence[str] = ()) -> Session:
        """Returns the current session. After the exit has begun, daemon threads get no new one.
        An error names the `keys`."""
        if (sessions := double) is not None:
            return sessions.open(self)
        session = self._session
        if session is not None and session.takes_requests():
            return session
        with _starting.setdefault(os.getpid(), threading.RLock()):  # reentrant, for signal handlers
            session = self._session
            if session is not None and not session.is_inherited():
                is_final = session.end is End.EXIT and threading.current_thread().daemon
                if is_final or session.takes_requests():
                    return session
            return self._begin_session(keys)

    def _begin_session(self, keys: Sequence[str]) -> Session:
        if not _request.CAN_HAVE_DAEMON:
            error = UnavailableError(
                "rlockd runs only on Linux: for tests and development, import rlock.testing and"
                " call rlock.testing.enable(), which locks within this process"
            )
            raise name_keys(error, keys)
        session = Session(self.path, timeout=self._timeout)
        keeper = Keeper(session)
        _sessions.add(session)
        if self._finalizer is not None:
            self._finalizer()
        self._finalizer = weakref.finalize(self, keeper.orphan)
        self._finalizer.atexit = False
        try:
            # First, because start() lets other greenlets run, which a native mutex does not stop.
            self._session = session
            if session.on_demand is None:
                keeper.start()
        except BaseException:
            session.close(End.CLOSED)
            raise
        return session


def _await_unlocks(session: Session, unlocks: Sequence[_request.Request]) -> None:
    if session.is_keeper():
        return
    for unlock in unlocks:
        wait_for(session, unlock)
    _warnings.warn_of_unconfirmed(session.path, [each for each in unlocks if each.reply == {}])


def _await_farewell(session: Session, give_up_at: float) -> None:
    farewell = session.farewell
    if farewell is None or session.is_inherited() or session.is_keeper():
        return
    with contextlib.suppress(RuntimeError), session.with_keeper():  # no thread can start at exit
        farewell.ended.wait(give_up_at - time.monotonic())
    if not farewell.is_delivered:
        _warnings.warn_of_unconfirmed(session.path, farewell.unlocks)


def _prepare(method: str, params: Json) -> _request.Request:
    check("a name", [method, *params])
    for name, value in params.items():
        check(name, value)
    if method == "watch":
        params.setdefault("wait_ms", None)
    return _request.RawCall(
        method, params, _request.PATIENCE if method == "lock" else _request.GRACE
    )


def default_client() -> Client:
    """Threads that make their first call at the same time also get the same client."""
    path = os.environ.get("RLOCK_SOCKET")
    return _default_clients.get(path) or _default_clients.setdefault(path, Client(path))


def call(method: str, **params: Any) -> Any:
    """Client.call() for the daemon of this host: call("inspect", key="nightly-backup")["state"]."""
    return default_client().call(method, **params)


async def call_async(method: str, **params: Any) -> Any:
    """call() for asyncio."""
    return await default_client().call_async(method, **params)


def is_held(key: str, client: Optional[Client] = None) -> bool:
    """Whether a process on any host holds the key. This acquires nothing, so the answer can change
    at any moment. A key in its cooldown is not held. An outage raises UnavailableError."""
    request = _prepare_is_held(key)
    return _has_holder(perform((client or default_client())._open([key]), request))


async def is_held_async(key: str, client: Optional[Client] = None) -> bool:
    """is_held() for asyncio."""
    request = _prepare_is_held(key)
    return _has_holder(await perform_async((client or default_client())._open([key]), request))


def _prepare_is_held(key: str) -> _request.Request:
    """Unlike `inspect`, `watch` tells a holder on another host from a lease that only lingers."""
    return _request.Request("watch", {**key_params([key]), "wait_ms": 0}, _request.PATIENCE)


def _has_holder(result: Json) -> bool:
    if "last_error" in result:
        message = f"it is unknown whether the key is held: {result['last_error']}"
        raise name_keys(UnavailableError(message, last_error=result["last_error"]), [result["key"]])
    return result["holder"] is not None


class Watch:
    """Iterates over the holders of a key on any host: the present one, and then each new one.

        for holder in rlock.watch("leader"):           # never ends
        async for holder in rlock.watch("leader"):     # the same in asyncio

    A holder is a dictionary with host, pid, user, fence and note, as far as they are known, or None
    if nobody holds the key. After its first value, the iterator waits through any outage of Redis
    or the daemon. Before that, and if the client is closed, it raises UnavailableError.
    """

    def __init__(self, key: str, client: Optional[Client] = None) -> None:
        self._params: Json = {"key": key, "wait_ms": 60_000}  # then the iterator asks again
        self._client = client
        self._holder: Optional[Json] = None

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Optional[Json]:
        client = self._client or default_client()
        session = client._open(_request.keys_in(self._params))
        while True:
            try:
                if self._update(client.call("watch", **self._params)):
                    return self._holder
            except UnavailableError:
                if self._can_retry(session):
                    time.sleep(_WATCH_PAUSE)
                if not self._can_retry(session):  # the client might have been closed meanwhile
                    raise

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> Optional[Json]:
        client = self._client or default_client()
        session = client._open(_request.keys_in(self._params))
        while True:
            try:
                if self._update(await client.call_async("watch", **self._params)):
                    return self._holder
            except UnavailableError:
                if self._can_retry(session):
                    await asyncio.sleep(_WATCH_PAUSE)
                if not self._can_retry(session):
                    raise

    def _update(self, result: Json) -> bool:
        """Returns whether the holder has changed."""
        has_changed: bool = result["seen"] != self._params.get("seen")
        self._holder = result["holder"]
        self._params["seen"] = result["seen"]
        return has_changed

    def _can_retry(self, session: Session) -> bool:
        return "seen" in self._params and session.takes_requests()


def _list_sessions() -> List[Session]:
    while True:
        with contextlib.suppress(RuntimeError):  # another thread has just added a session
            return list(_sessions)


def _has_crashed() -> bool:
    """Whether an uncaught exception ends the program. Test runners, interactive shells and servers
    that embed Python also set sys.last_traceback, but go on afterwards."""
    traceback = getattr(sys, "last_traceback", None)
    if traceback is None or hasattr(sys, "ps1"):
        return False
    frame = traceback.tb_frame
    return frame.f_back is None and frame.f_globals.get("__name__") in ("__main__", "runpy")


def _at_exit() -> None:
    """Also waits for a client that was closed earlier, if the end of the process is not enough."""
    sessions = [s for s in _list_sessions() if s.is_open() or (s.farewell and s.farewell.unlocks)]
    give_up_at = time.monotonic() + max((s.patience_for_ending() for s in sessions), default=0)
    # Our own warning must not keep keys locked for ever, unless a thread might still use them.
    must_release = _warnings.is_blocked() and not program_has_other_threads()
    for session in sessions:
        if must_release:
            session.close(End.EXIT)
        else:
            session.exit_with_locks(is_orderly=not _has_crashed())
    for session in sessions:
        _await_farewell(session, give_up_at)


class _LastExitHandler:
    """Exit handlers that were registered before the import of this package run after its own, and
    can rely on locks. CPython frees the handlers when all have run, so the sessions end then."""

    _is_exiting = False  # multiprocessing also frees the handlers when it starts a child

    def __call__(self) -> None:
        self._is_exiting = True
        if sys.implementation.name != "cpython":  # the finalizer might never run
            _at_exit()
        _warnings.flush_unless_blocked()

    def __del__(self) -> None:
        if self._is_exiting:
            with _warnings.after_shutdown_of_logging():
                _at_exit()


def _in_child() -> None:
    """Lets go of the parent's sockets at once. After a fork in C, the first use does that."""
    for session in _list_sessions():
        session.is_inherited()


atexit.register(_LastExitHandler())
if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_in_child)
