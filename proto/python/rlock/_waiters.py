# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Waiting for replies. Those who wait read the connection themselves, without a helper thread.

Of the waiting threads, one is the reader and the others sleep until it wakes them. An event loop
reads whenever the connection has input. Whoever reads handles the messages for all others, too.
"""

import asyncio
import contextlib
import threading
from typing import Any, Callable, Dict, Optional

from rlock._connection import READ, Connection
from rlock._event import Event
from rlock._keeper import Keeper
from rlock._requests import Request
from rlock._session import Session


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], None]) -> None:
    """Schedules the callback from any thread."""
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback)


class Waiters:
    def __init__(self, session: Session) -> None:
        self.session = session
        self._reader: Optional[Request] = None  # the request whose thread reads
        self._sleepers: Dict[Request, Event] = {}
        self._reading_loop: Optional[asyncio.AbstractEventLoop] = None  # is in _read_in_loop()

    def perform(self, request: Request) -> Any:
        """Submits the request and returns its result. An exception during the wait withdraws it."""
        try:
            self.session.submit(request)
            self.wait(request)
            return request.result()
        except BaseException:
            self.session.withdraw(request)
            raise

    async def perform_async(self, request: Request) -> Any:
        try:
            self.session.submit(request)
            await self.wait_async(request)
            return request.result()
        except BaseException:
            self.session.withdraw(request)
            raise

    def wait(self, request: Request) -> None:
        """Blocks until the request is finished."""
        if request.reply is not None:
            return
        mutex: Any = self.session.mutex  # with the methods that threading.Condition uses
        if not mutex._is_owned():
            self._wait(request)
            return
        # A signal handler or finalizer has interrupted the library. Other threads need the mutex.
        state = mutex._release_save()
        try:
            self._wait(request)
        finally:
            mutex._acquire_restore(state)

    def can_wait(self) -> bool:
        """False in a finalizer that runs in the keeper, which has to enforce the time limits."""
        return not isinstance(threading.current_thread(), Keeper)

    def _wait(self, request: Request) -> None:
        try:
            while request.reply is None:
                turn = self._line_up(request)
                if turn is None:
                    self._read(request)
                elif request.reply is None:
                    turn.wait()
            self._leave(request)
        except BaseException:  # unlike `finally`, this also covers an exception in _leave()
            self._leave(request)
            raise

    def _line_up(self, request: Request) -> Optional[Event]:
        """Makes the thread the reader, or returns an event on which it can sleep."""
        with self.session.mutex:
            if self._reader is None or self._reader is request:
                self._reader = request
                return None
            turn = self._sleepers[request] = Event()
            request.wake = turn.set
            return turn

    def _read(self, request: Request) -> None:
        session = self.session
        request.wake = session.reader_bell.ring
        connection = session.connection
        if request.reply is not None:
            return
        if connection is None:
            session.reader_bell.wait()
        else:
            session.reader_bell.wait(fd=connection.fd, events=READ)
        request.wake = None
        session.receive()

    def _leave(self, request: Request) -> None:
        with self.session.mutex:
            request.wake = None
            self._sleepers.pop(request, None)
            if self._reader is request:
                self._reader = None
            if self._reader is None and self._sleepers:
                next(iter(self._sleepers.values())).set()

    async def wait_async(self, request: Request) -> None:
        """Suspends the task until the request is finished."""
        loop = asyncio.get_running_loop()
        finished = loop.create_future()

        def resume() -> None:
            if not finished.done():
                finished.set_result(None)

        def wake() -> None:
            # A signal handler runs in the loop's thread, too, but has to wake the loop.
            if self._reading_loop is loop and asyncio._get_running_loop() is loop:
                resume()
            else:
                call_in_loop(loop, resume)

        connection = self.session.connection
        if connection is not None and loop not in connection.loops:
            loop.add_reader(connection.fd, self._read_in_loop, loop, connection)
            connection.loops.add(loop)
        try:
            request.wake = wake
            if request.reply is None:
                await finished
        finally:
            request.wake = None

    def _read_in_loop(self, loop: asyncio.AbstractEventLoop, connection: Connection) -> None:
        self._reading_loop = loop
        try:
            self.session.receive()
        finally:
            self._reading_loop = None
        if connection is not self.session.connection:
            loop.remove_reader(connection.fd)
