# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Sessions that hand their requests to a Broker instead of a daemon. They have no socket and no
keeper. Everything above them, such as lock objects and errors, is the real library."""

import os
import threading
import weakref
from typing import Any, Container, Dict, Optional

from rlock._client import Client
from rlock._connection import Bell
from rlock._errors import Json
from rlock._event import Event
from rlock._owner import Owner
from rlock._params import refusal_of
from rlock._request import Claim, RawCall, Request
from rlock._session import End, Session
from rlock.testing._broker import Broker


class Sessions:
    """The session of each Client, from one enable() to its disable()."""

    def __init__(self) -> None:
        self.is_disabled = False
        self._resetting: Dict[int, Any] = {}  # a mutex for each pid, for the threads of a child
        self._reset()

    def _reset(self) -> None:
        self.broker = Broker()
        self._of_client: "weakref.WeakKeyDictionary[Client, Session]" = weakref.WeakKeyDictionary()
        self._all: "weakref.WeakSet[Session]" = weakref.WeakSet()  # a lock can outlive its Client
        self._pid = os.getpid()  # last, because other threads then use the new members

    def check_fork(self) -> None:
        """Gives a forked child an empty double, unless its parent held a lock at the fork. A real
        daemon would refuse the child that lock, and a test might rely on it."""
        if self._pid == os.getpid():
            return
        with self._resetting.setdefault(os.getpid(), threading.RLock()):
            if self._pid == os.getpid():
                return
            if self.broker.has_holders():
                raise NotImplementedError(
                    "rlock.testing does not share locks with a forked child, and the parent held"
                    " one at the fork: use `rlock sandbox`, or call rlock.testing.enable() in the"
                    " child to give it separate locks"
                )
            self._reset()

    def open(self, client: Client) -> Session:
        self.check_fork()
        with self.broker.mutex:
            session = self._of_client.get(client)
            if session is None or session.end is not None or session.is_closing:
                session = self._of_client[client] = _Session(client.path, self)
                self._all.add(session)
            if self.is_disabled:  # by another thread, just now
                session.close(End.CLOSED)
            return session

    def close(self, client: Client, closers: Container[Owner]) -> None:
        session = self._of_client.get(client)
        if session is not None:
            session.close_after_work(closers)

    def disable(self) -> None:
        if self._pid != os.getpid():  # a thread that the child lacks might hold the mutex
            return
        with self.broker.mutex:
            self.broker.stop()
            for session in list(self._all):
                session.close(End.CLOSED, "rlock.testing was disabled")
            self.is_disabled = True


class _Session(Session):
    def __init__(self, path: str, sessions: Sessions) -> None:
        super().__init__(path, _Bell)
        self._sessions = sessions
        self.mutex = sessions.broker.mutex  # a release in one session is a grant in another
        self.has_grace = False

    def is_inherited(self) -> bool:
        """A lock object that one test has left acquired is as new in the next, as after a fork."""
        return super().is_inherited() or self._sessions.is_disabled

    def submit(self, request: Request) -> None:
        self._sessions.check_fork()
        if isinstance(request, RawCall):
            what = "watch()" if request.method == "watch" else f"call({request.method!r})"
            raise NotImplementedError(f"rlock.testing does not imitate {what}: use `rlock sandbox`")
        super().submit(request)

    def shorten(self, claim: Claim, valid_until: float) -> None:
        """This is not needed, because a refresh has its reply at once."""

    def _send(self, request: Request) -> None:
        request.times_sent += 1
        refusal = refusal_of(request.params)
        if refusal is not None:
            self.reply(request, refusal)
        else:
            self._sessions.broker.handle(self, request)

    def reply(self, request: Request, reply: Json) -> None:
        self._on_reply(request, reply)

    def notify(self, request: Request, method: str, params: Json) -> None:
        self._on_notification(method, {**params, "lock": request.id})


class _Bell(Bell):
    """A Bell without sockets."""

    def __init__(self) -> None:
        self._rung = Event()

    def ring(self) -> None:
        self._rung.set()

    def wait(self, fd: Optional[int], events: int, seconds: float = 3600) -> None:
        self._rung.wait(seconds)
        self._rung.clear()

    def disown(self) -> None:
        pass
