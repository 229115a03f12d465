# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Relays that make a server slow in virtual time. They never change the bytes, so TLS passes."""

import socket
from collections import deque
from pathlib import Path

from clock import Clock

Address = Path | int  # a Unix socket, or a port of the loopback address

ROUND_TRIP_MS = 300
TURN_MS = 300
TURN_BYTES = 16 * 1024
TLS_HELLO = b"\x16\x03\x01"  # the beginning of a client's first record


def _endpoint(address: Address) -> tuple[socket.AddressFamily, str | tuple[str, int]]:
    if isinstance(address, Path):
        return socket.AF_UNIX, str(address)
    return socket.AF_INET, ("127.0.0.1", address)


class Stream:
    """One direction of a connection."""

    def __init__(self, source: socket.socket, sink: socket.socket) -> None:
        self.source = source
        self.sink = sink
        self.chunks: deque[tuple[int, bytes]] = deque()  # each with its time of delivery
        self.last_due = 0
        source.setblocking(False)
        if source.family == socket.AF_INET:
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def add(self, due: int, data: bytes) -> None:
        self.last_due = max(due, self.last_due)
        self.chunks.append((self.last_due, data))

    def read(self) -> bytes:
        """Raises ConnectionError at the end of the stream, once all its bytes are delivered."""
        try:
            data = self.source.recv(1 << 20)
        except BlockingIOError:
            return b""
        if not data and not self.chunks:
            raise ConnectionResetError
        return data

    def deliver(self, now: int) -> bool:
        """Returns whether anything was delivered."""
        if not self.chunks or self.chunks[0][0] > now:
            return False
        due, data = self.chunks.popleft()
        try:
            rest = data[self.sink.send(data) :]
        except BlockingIOError:
            rest = data
        if rest:
            self.chunks.appendleft((due, rest))
        return True


class Connection:
    def __init__(self, client: socket.socket, server: socket.socket, now: int) -> None:
        self.requests = Stream(client, server)
        self.replies = Stream(server, client)
        self.opened_at = now
        self.is_dead = False  # it stays open, but carries nothing

    def close(self) -> None:
        self.requests.source.close()
        self.replies.source.close()


class Relay:
    """A subclass decides when the bytes arrive."""

    def __init__(self, clock: Clock, server: Address) -> None:
        self._clock = clock
        self._server = server
        self._connections: list[Connection] = []
        self.n_request_bytes = 0
        is_unix = isinstance(server, Path)
        family, name = _endpoint(server.with_suffix(".relay") if is_unix else 0)
        self._listener = socket.create_server(name, family=family)
        self._listener.setblocking(False)
        self.address: Address = Path(name) if is_unix else self._listener.getsockname()[1]

    def add_request(self, connection: Connection, data: bytes) -> None:
        raise NotImplementedError

    def add_reply(self, connection: Connection, data: bytes) -> None:
        raise NotImplementedError

    def has_worked(self) -> bool:
        """Moves the bytes that are due. Returns whether it has done anything."""
        has_worked = self._accept()
        for connection in list(self._connections):
            try:
                has_worked |= self._move(connection)
            except ConnectionError:
                connection.close()
                self._connections.remove(connection)
                has_worked = True
        return has_worked

    def cut(self) -> None:
        while self._connections:
            self._connections.pop().close()

    def mark_connections_dead(self) -> None:
        """A connection that is opened afterwards works, even within the same millisecond."""
        for connection in self._connections:
            connection.is_dead = True

    def _accept(self) -> bool:
        try:
            client, _ = self._listener.accept()
        except BlockingIOError:
            return False
        family, name = _endpoint(self._server)
        server = socket.socket(family)
        if server.connect_ex(name) == 0:
            self._connections.append(Connection(client, server, self._clock.now))
        else:
            client.close()
            server.close()
        return True

    def _move(self, connection: Connection) -> bool:
        if request := connection.requests.read():
            # OpenSSL decides the size of that record: 1.5 kB with a post-quantum key.
            if not request.startswith(TLS_HELLO):
                self.n_request_bytes += len(request)
            self.add_request(connection, request)
        if reply := connection.replies.read():
            self.add_reply(connection, reply)
        has_sent = connection.requests.deliver(self._clock.now)
        has_replied = connection.replies.deliver(self._clock.now)
        return bool(request or reply) or has_sent or has_replied


class DistantRelay(Relay):
    """A long round trip. The first bytes also wait for the handshake of TCP."""

    def add_request(self, connection: Connection, data: bytes) -> None:
        sent_at = max(self._clock.now, connection.opened_at + ROUND_TRIP_MS)
        connection.requests.add(sent_at + ROUND_TRIP_MS // 2, data)

    def add_reply(self, connection: Connection, data: bytes) -> None:
        connection.replies.add(self._clock.now + ROUND_TRIP_MS // 2, data)


class TricklingRelay(Relay):
    """A server that is never silent for long, but needs minutes for a reply."""

    def add_request(self, connection: Connection, data: bytes) -> None:
        connection.requests.add(self._clock.now, data)

    def add_reply(self, connection: Connection, data: bytes) -> None:
        stream = connection.replies
        for byte in data:
            stream.add(max(self._clock.now, stream.last_due) + TURN_MS, bytes([byte]))


class BusyRelay(Relay):
    """A Redis that executes a slow command of another client in each turn of its loop.

    It needs a turn to accept a connection, reads TURN_BYTES of a client at the start of a turn,
    and replies at its end.
    """

    @staticmethod
    def _next_turn(time: int) -> int:
        return (time // TURN_MS + 1) * TURN_MS

    def add_request(self, connection: Connection, data: bytes) -> None:
        stream = connection.requests
        due = self._next_turn(max(self._clock.now, self._next_turn(connection.opened_at)))
        while data:
            due = max(due, stream.last_due)
            room = TURN_BYTES - sum(len(chunk) for at, chunk in stream.chunks if at == due)
            stream.add(due, data[:room])
            data = data[room:]
            due += TURN_MS

    def add_reply(self, connection: Connection, data: bytes) -> None:
        connection.replies.add(self._next_turn(self._clock.now), data)
