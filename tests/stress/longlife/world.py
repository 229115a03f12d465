# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Redis, two daemons and their clients, driven in rounds.

In a round the test sends requests or moves the clock. Then it waits until all servers are idle,
reads all messages, and lets the oracle judge them. No virtual time passes within a round.
"""

import json
import os
import select
import time
from collections import deque
from pathlib import Path
from typing import Any, Callable

from clock import PATIENCE_SECONDS, Clock
from connection import Connection
from finding import Finding, expect
from model import Client, Json, Key, Request, State
from oracle import Oracle
from progress import Progress
from servers import Daemon, Redis

TRACE_LINES = 20000
STRIDE_MAX_MS = 250  # while a reply is awaited


class World:
    def __init__(self, build: Path, directory: Path, keys: list[Key]) -> None:
        self.clock = Clock(directory, build / "preload" / "clock.so")
        self.redis = Redis(self.clock, directory)
        self.daemons = [Daemon(name, build / "rlockd", self.redis) for name in "AB"]
        self.oracle = Oracle(self.clock, keys)
        self.ledger = self.oracle.ledger
        self.sessions = self.oracle.sessions
        self.progress = Progress(self.clock, self.oracle, self.daemons)
        self.trace: deque[str] = deque(maxlen=TRACE_LINES)
        self.used: set[str] = set()  # "method" and "method.parameter" of all requests
        self.is_settled = True  # nothing was sent since the last round
        self._n_clients = 0
        self._poll = select.poll()
        self._readers: dict[int, Client] = {}

    def close(self) -> None:
        for client in list(self.sessions.clients):
            self.disconnect(client)
            self.sessions.end(client)
        for server in [*self.daemons, self.redis]:
            if server.process is not None:
                server.process.kill()

    def note(self, text: str) -> None:
        self.trace.append(f"{self.clock.now} {text}")

    # Connections.

    def new_client(self, daemon: Daemon, uid: int, has_owner: bool = False) -> Client:
        self._n_clients += 1
        client = Client(f"{daemon.name.lower()}{self._n_clients}", daemon, uid)
        self.sessions.clients.append(client)
        self.connect(client, has_owner)
        return client

    def new_administrator(self, daemon: Daemon) -> Client:
        return self.new_client(daemon, os.getuid())

    def connect(self, client: Client, has_owner: bool) -> None:
        self.note(f"{client} connects as user {client.uid}")
        client.connection = Connection(client.daemon.socket, client.uid, has_owner)
        client.owner = client.connection.owner
        self._readers[client.connection.fileno()] = client
        self._poll.register(client.connection, select.POLLIN)

    def unlisten(self, client: Client) -> Connection:
        """Takes the connection from the client, without closing it."""
        connection, client.connection = client.connection, None
        self._poll.unregister(connection)
        del self._readers[connection.fileno()]
        return connection

    def disconnect(self, client: Client) -> None:
        if client.connection is not None:
            self.unlisten(client).close()
            self.is_settled = False

    def hang_up(self, client: Client) -> None:
        self.note(f"{client} closes its connection")
        self.disconnect(client)
        self.sessions.on_close(client)

    # Requests.

    def send(self, client: Client, method: str, **params: Any) -> Request:
        return self._send(client, [self._message(client, method, params)], in_batch=False)[0]

    def send_batch(self, client: Client, calls: list[tuple[str, Json]]) -> list[Request]:
        messages = [self._message(client, method, params) for method, params in calls]
        return self._send(client, messages, in_batch=True)

    def repeat(self, request: Request) -> Request:
        """Sends a granted lock request again, to ask whether its lock is still held."""
        message = self._repetition(request)
        return self._send(request.client, [message], in_batch=False)[0]

    def repeat_pending(self, request: Request) -> None:
        """The same for a request without a reply. With `had`, the daemon tells whether it has kept
        the request, so the test knows from when its waited_ms counts."""
        request.is_repeated, request.may_get_no_reply = True, False
        self._write(request.client, self._repetition(request))

    def ask_anew(self, request: Request) -> Request:
        """Makes a new request with the id and parameters of one that the daemon has not kept."""
        message = {**self._repetition(request), "params": request.params}
        return self._send(request.client, [message], in_batch=False)[0]

    def _repetition(self, request: Request) -> Json:
        self.used.add(f"{request.method}.had")
        params = {**request.params, "had": True}
        params.pop("job", None)  # as the protocol demands
        return {"jsonrpc": "2.0", "id": request.id, "method": request.method, "params": params}

    def notify(self, client: Client, method: str, **params: Any) -> None:
        message = self._message(client, method, params)
        del message["id"]
        self._send(client, [message], in_batch=False)

    def call(self, client: Client, method: str, **params: Any) -> Request:
        request = self.send(client, method, **params)
        self.finish([request])
        return request

    def ask(self, client: Client, method: str, **params: Any) -> Any:
        """Returns the result of a request that must not fail."""
        request = self.call(client, method, **params)
        expect(request.error is None, f"{request} fails: {request.error}")
        return request.result

    def _message(self, client: Client, method: str, params: Json) -> Json:
        client.n_requests += 1
        number = client.n_requests
        request_id = number if number % 5 or client.is_named else f"r{number}"
        message = {"jsonrpc": "2.0", "id": request_id, "method": method}
        self.used.update([method], (f"{method}.{name}" for name in params))
        return {**message, "params": params} if params else message

    def _send(self, client: Client, messages: list[Json], in_batch: bool) -> list[Request]:
        requests = [self.oracle.on_request(client, message, in_batch) for message in messages]
        self._write(client, messages if in_batch else messages[0])
        return requests

    def _write(self, client: Client, message: Json | list[Json]) -> None:
        self.note(f"{client} > {client.connection.send(message)}")
        self.is_settled = False

    # Rounds.

    def settle(self) -> None:
        """Completes the round."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while self._let_servers_work() | self.read():
            expect(time.monotonic() < deadline, "the servers keep each other busy without an end")
        self.oracle.close_round()
        self.is_settled = True

    def advance(self, ms: int) -> None:
        """Moves all clocks at once, in a round of its own."""
        if not self.is_settled:
            self.settle()
        self.clock.advance(ms)
        self.settle()
        for request in self.progress.after_move():
            self.wait_until(lambda: request.reply is not None, f"{request} gets no reply")

    def finish(self, requests: list[Request]) -> None:
        """Lets as little time pass as the requests need, unless they are meant to wait."""
        self.settle()
        stride = 1
        for request in requests:
            while request.is_awaited:
                self.advance(stride)
                stride = min(2 * stride, STRIDE_MAX_MS)

    def wait_until(self, condition: Callable[[], object], failure: str) -> None:
        """Waits in real time, for something that a thread or a child of a daemon does."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            expect(time.monotonic() < deadline, failure)
            self._poll.poll(5)
            self.settle()

    def _let_servers_work(self) -> bool:
        """Returns false if no server has done anything since the previous call. Then no message is
        in flight either, because a write to a Unix socket arrives before it returns."""
        has_worked = False
        for daemon in self.daemons:
            if daemon.process is not None:
                has_worked |= daemon.process.has_worked()
                status = daemon.process.status
                if status is not None:
                    daemon.process = None
                    expect(
                        daemon.is_stopping and status == 0, f"{daemon} ends with status {status}"
                    )
        has_worked |= self.redis.process.has_worked()
        expect(self.redis.process.status is None, "Redis has ended")
        return has_worked

    def read(self) -> bool:
        """Passes all messages that have arrived to the oracle. Returns whether there were any."""
        has_read = False
        while events := self._poll.poll(0):
            has_read = True
            for fd, _ in events:
                client = self._readers[fd]
                for line in client.connection.receive():
                    self.note(f"{client} < {line}")
                    self.oracle.on_message(client, json.loads(line))
                if client.connection.has_ended:
                    self._on_end_of_stream(client)
        return has_read

    def _on_end_of_stream(self, client: Client) -> None:
        self.note(f"{client} < the end of the connection")
        self.disconnect(client)
        if client.state is State.LEAVING:
            for request in client.pending.values():
                expect(request.may_get_no_reply, f"{request} gets no reply before the end")
            self.sessions.end(client)
        elif client.daemon.is_up:
            self._let_servers_work()  # reports a crash, which is the likely cause
            raise Finding(f"{client.daemon} closes the connection of {client}")
