# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The last messages of a session that was closed while the daemon might have locks of it.

A daemon that restarts keeps those locks for as long as this process lives. So `bye` is sent again
until it has a reply, or until no daemon can have the locks any more. If the locks are to end only
with the process, `ping` takes the place of `bye`, after announce_exit() if the exit is orderly.
"""

import contextlib
from typing import Callable, List, Optional

from rlock._connection import READ, WRITE, Connection
from rlock._event import Event
from rlock._request import RETRY_MAX, Request, now

Wait = Callable[[float, Optional[Connection], int], None]  # seconds, connection, events


def announce_exit(connection: Connection) -> None:
    """Keeps lock.rest_after_loss from applying."""
    connection.send(None, "hello", {"exiting": True})


class Farewell:
    def __init__(
        self,
        unlocks: List[Request],
        last: Request,
        sent_on: Optional[Connection],
        announces_exit: bool,
    ) -> None:
        self.unlocks = unlocks  # those that do more than `bye` does
        self.is_delivered = False
        self.ended = Event()
        self._last = last
        self._connection = sent_on
        self._announces_exit = announces_exit

    def deliver(self, path: str, name: str, give_up_at: float, wait: Wait) -> None:
        while not self.is_delivered and (self._connection is not None or now() < give_up_at):
            with contextlib.suppress(OSError):
                self._await_reply(self._connection or self._send(path, name), wait)
            self._connection = None
            if not self.is_delivered and now() < give_up_at:
                wait(min(0.005 + (now() - self._last.created_at) / 4, RETRY_MAX), None, 0)

    def _send(self, path: str, name: str) -> Connection:
        connection = self._connection = Connection(path)
        if self._last.method != "bye":
            connection.keep_open()
        connection.send(0, "hello", {"name": name})
        if self._announces_exit:
            announce_exit(connection)
        for request in (*self.unlocks, self._last):
            connection.send(request.id, request.method, request.params)
        return connection

    def _await_reply(self, connection: Connection, wait: Wait) -> None:
        """A daemon that hangs either reads the messages later, or ends the connection."""
        while True:
            if not connection.unsent:
                connection.stop_sending()
            wait(RETRY_MAX, connection, READ | (WRITE if connection.unsent else 0))
            for message in connection.receive():
                if message.get("id") == 0 and "error" in message:
                    return
                if message.get("id") == self._last.id:
                    self.is_delivered = "result" in message
                    return
