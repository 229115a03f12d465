#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A complete client of rlockd that needs only a socket and JSON: no thread, and no CLOCK_BOOTTIME.

It follows proto/README.md, and is meant to be translated into other languages. Programs in Python
use the package `rlock` instead.

usage: bare_client.py KEY
"""

from __future__ import annotations

import json
import math
import os
import secrets
import socket
import sys
import time
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

PATIENCE = 5.0  # seconds that the daemon is allowed to be late, for example while it restarts
PAUSE = 0.05  # seconds between two attempts to connect


class Error(Exception):
    """`reason` is the name of an error in the protocol, such as "held" or "timeout"."""

    def __init__(self, reason: str, message: str, why: str | None = None) -> None:
        super().__init__(message)
        self.reason = reason
        self.why = why


@dataclass
class Request:
    """An entry in the table of open requests."""

    id: int
    method: str
    params: Json
    wait_until: float | None = None  # the end of `wait_ms`, on the monotonic clock
    reply: Json | None = None
    is_lost: bool = False
    is_wanted: bool = False

    def to_line(self) -> bytes:
        params = dict(self.params)
        if self.wait_until is not None:
            params["wait_ms"] = max(1, round((self.wait_until - time.monotonic()) * 1000))
        message = {"jsonrpc": "2.0", "id": self.id, "method": self.method, "params": params}
        return json.dumps(message).encode() + b"\n"


class Session:
    """A named session. It connects on first use, and again whenever the connection has ended.

    The daemon keeps its locks through a restart for as long as this process lives. So if release()
    fails because the daemon is away, the lock ends only with the next call or with the process."""

    def __init__(self) -> None:
        self.path = os.environ.get("RLOCK_SOCKET") or "/run/rlockd/rlockd.sock"
        self.name = secrets.token_hex(16)
        self.pid = os.getpid()
        self.requests: dict[int, Request] = {}
        self.last_id = 0
        self.socket: socket.socket | None = None
        self.input = b""

    def lock(self, wait_ms: int | None = 30000, **params: Any) -> Lock:
        """Waits for a lock. `params` are those of the protocol, such as `key` and `ttl_ms`."""
        request = self.add("lock", {"wait_ms": wait_ms, "renewed": False, **params})
        if wait_ms:
            request.wait_until = time.monotonic() + wait_ms / 1000
        try:
            grant = self.ask(request, math.inf if wait_ms is None else wait_ms / 1000)
        except BaseException:
            self.send(self.add_unlock(request))  # the grant might be on its way
            raise
        return Lock(self, request, grant["fences"])

    def call(self, method: str, **params: Any) -> Any:
        """Calls a method that does not wait for a lock."""
        request = self.add(method, params)
        try:
            return self.ask(request)
        finally:
            self.requests.pop(request.id, None)

    def add(self, method: str, params: Json) -> Request:
        self.last_id += 1
        self.requests[self.last_id] = Request(self.last_id, method, params)
        return self.requests[self.last_id]

    def add_unlock(self, lock: Request) -> Request:
        """The unlock stays in the table until its reply, even if no caller waits for that."""
        self.requests.pop(lock.id, None)
        return self.add("unlock", {"lock": lock.id})

    def ask(self, request: Request, wait: float = 0.0) -> Any:
        """Sends a request of the table, and returns its result."""
        deadline = time.monotonic() + wait + PATIENCE
        request.reply = None
        self.send(request)
        while request.reply is None:
            if time.monotonic() >= deadline:
                raise Error("unavailable", f"rlockd at {self.path} does not reply")
            self.receive()
        if "error" in request.reply:
            error = request.reply["error"]
            raise Error(error["data"]["reason"], error["message"], error["data"].get("why"))
        return request.reply["result"]

    def send(self, request: Request) -> None:
        """Without a connection it does nothing, because connect() sends the whole table."""
        if os.getpid() != self.pid:
            raise Error("unavailable", "a child process needs a session of its own")
        try:
            if self.socket is not None:
                self.socket.sendall(request.to_line())
        except (BrokenPipeError, ConnectionResetError):
            self.disconnect()

    def receive(self) -> None:
        """Waits briefly for messages, and handles them."""
        if self.socket is None:
            self.connect()
            return
        self.socket.settimeout(PAUSE)
        try:
            data = self.socket.recv(65536)
        except socket.timeout:
            return
        except ConnectionResetError:
            data = b""
        finally:
            self.socket.settimeout(None)
        if not data:
            self.disconnect()
        *lines, self.input = (self.input + data).split(b"\n")
        for line in lines:
            self.handle(json.loads(line))

    def handle(self, message: Json) -> None:
        if "method" in message:
            lock = self.requests.get(message["params"].get("lock"))
            if lock is not None and lock.params.get("had"):
                lock.is_lost |= message["method"] == "lost"
                lock.is_wanted |= message["method"] == "wanted"
        elif message["id"] in self.requests:
            request = self.requests[message["id"]]
            request.reply = message
            if request.method != "lock":
                del self.requests[request.id]
            elif "result" in message:
                request.params["had"] = True
            else:
                request.is_lost = True
        elif message["id"] in (0, None) and "error" in message:
            self.disconnect()
            raise Error(message["error"]["data"]["reason"], message["error"]["message"])

    def connect(self) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        try:
            self.socket.connect(self.path)
        except (FileNotFoundError, ConnectionRefusedError):
            self.disconnect()
            time.sleep(PAUSE)
            return
        self.send(Request(0, "hello", {"name": self.name, "until_exit": True}))
        for request in self.requests.values():
            self.send(request)

    def disconnect(self) -> None:
        if self.socket is not None:
            self.socket.close()
        self.socket = None
        self.input = b""


class Lock:
    """A granted lock. The daemon renews it until release(), or until the process ends."""

    def __init__(self, session: Session, request: Request, fences: dict[str, int]) -> None:
        self.session = session
        self.request = request
        self.fences = fences

    def valid_for(self) -> float:
        """Asks the daemon for how many seconds the lock is certain. Returns 0 if it is not."""
        if self.request.is_lost or self.request.id not in self.session.requests:
            return 0.0
        asked_at = time.monotonic()
        try:
            seconds: float = self.session.ask(self.request)["valid_for_ms"] / 1000
        except Error:
            return 0.0
        return max(0.0, asked_at + seconds - time.monotonic())

    def refresh(self, **params: Any) -> None:
        self.session.call("refresh", lock=self.request.id, **params)

    def release(self) -> None:
        """Raises an Error if the lock was lost, because then the work was not protected."""
        was_valid = self.valid_for() > 0
        try:
            self.session.ask(self.session.add_unlock(self.request))
        except Error as error:
            # A restarted daemon does not know that its predecessor has carried out the unlock.
            if not (was_valid and error.why == "unknown"):
                raise


def main() -> None:
    lock = Session().lock(key=sys.argv[1])
    print("locked", lock.fences[sys.argv[1]], flush=True)
    for _ in range(10):  # the work, which would pass the fencing token to its storage
        if not lock.valid_for():
            sys.exit("lost")
        time.sleep(0.1)
    lock.release()
    print("done")


if __name__ == "__main__":
    main()
