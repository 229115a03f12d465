# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Waiting for replies. Those who wait read the connection themselves, without a helper thread.

The thread that has waited longest reads, and the others sleep. An event loop reads whenever the
connection has input. Whoever reads handles the messages for all others, too.
"""

import asyncio
import contextlib
from typing import Any, Callable

from rlock._connection import READ, Connection
from rlock._event import Event
from rlock._request import Request
from rlock._session import Session


def perform(session: Session, request: Request) -> Any:
    """Submits the request and returns its result. An exception during the wait withdraws it."""
    try:
        session.submit(request)
        wait_for(session, request)
        return request.result()
    except BaseException:
        session.withdraw(request)
        raise


async def perform_async(session: Session, request: Request) -> Any:
    try:
        session.submit(request)
        await wait_async(session, request)
        return request.result()
    except BaseException:
        session.withdraw(request)
        raise


def wait_for(session: Session, request: Request) -> None:
    if session.on_demand is None:
        _wait_in_thread(session, request)
    else:
        with session.with_keeper():
            _wait_in_thread(session, request)


async def wait_async(session: Session, request: Request) -> None:
    if session.on_demand is None:
        await _wait_in_loop(session, request)
    else:
        with session.with_keeper():
            await _wait_in_loop(session, request)


def _wait_in_thread(session: Session, request: Request) -> None:
    is_nested = session.mutex._is_owned()  # a signal handler or finalizer has interrupted a change
    try:
        if is_nested:
            session.mutex.release()
        session.waiting.append(request)
        while request.reply is None:
            if session.waiting[0] is request:
                _read(session, request)
            else:
                turn = Event()
                request.wake = turn.set
                if request.reply is None and session.waiting[0] is not request:
                    turn.wait()
        _leave(session, request, is_nested)
    except BaseException:  # unlike `finally`, this also covers an exception in _leave()
        _leave(session, request, is_nested)
        raise


def _read(session: Session, request: Request) -> None:
    request.wake = session.reader_bell.ring
    connection = session.connection
    if request.reply is None:
        session.reader_bell.wait(None if connection is None else connection.fd, READ)
        request.wake = None
        session.receive()


def _leave(session: Session, request: Request, is_nested: bool) -> None:
    request.wake = None
    try:
        # Without the GIL, remove() locks the list, but `in` can miss an item that is being moved.
        session.waiting.remove(request)
    except ValueError:  # an exception has come before the append(), or after an earlier remove()
        pass
    for successor in session.waiting[:1]:
        wake = successor.wake
        if wake is not None:
            wake()
    if is_nested and not session.mutex._is_owned():
        session.mutex.acquire()


async def _wait_in_loop(session: Session, request: Request) -> None:
    loop = asyncio.get_running_loop()
    finished = loop.create_future()

    def resume() -> None:
        if not finished.done():
            finished.set_result(None)

    def wake() -> None:
        if session.reading_loop is loop and asyncio._get_running_loop() is loop:
            resume()
        else:
            call_in_loop(loop, resume)

    connection = session.connection
    if connection is not None and loop not in connection.loops:
        loop.add_reader(connection.fd, _read_in_loop, session, connection, loop)
        connection.loops.add(loop)
    try:
        request.wake = wake
        if request.reply is None:
            await finished
        elif connection is None:  # rlock.testing replies at once, but other tasks need their turn
            await asyncio.sleep(0)
    finally:
        request.wake = None


def _read_in_loop(
    session: Session, connection: Connection, loop: asyncio.AbstractEventLoop
) -> None:
    session.reading_loop = loop
    session.receive()
    session.reading_loop = None
    if connection is not session.connection:
        loop.remove_reader(connection.fd)


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], None]) -> None:
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback)
