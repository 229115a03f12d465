# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A daemon with default settings, its client, and real servers behind relays, in virtual time."""

import contextlib
import json
import os
import socket
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from clock import NEVER, PATIENCE_SECONDS, SECOND, Clock, Process
from finding import expect
from relay import Address, Relay
from servers import Redis

STEP_MS = 50
CLUSTER_BUS_DISTANCE = 10000


class Server(Redis):
    """A Redis or a Sentinel. The test asks it through its Unix socket, past the relay."""

    def __init__(self, clock: Clock, directory: Path, options: list[str]) -> None:
        directory.mkdir()
        self.path = directory / "redis.sock"
        self._clock = clock
        self._config = directory / "redis.conf"
        common = [f"unixsocket {self.path}", f"dir {directory}", "bind 127.0.0.1", 'save ""']
        self._config.write_text("\n".join(common + ["jemalloc-bg-thread no"] + options) + "\n")
        self._flags = ["--sentinel"] if any(o.startswith("sentinel") for o in options) else []
        self.start()

    def start(self) -> None:
        program = os.environ.get("RLOCK_TEST_SERVER") or "redis-server"
        command = [program, str(self._config), *self._flags]
        self.process = Process(self._clock, command, self.path.with_suffix(".log"))
        self.process.has_worked()
        expect(self.process.status is None, "a server does not start")

    def is_working_aside(self) -> bool:
        """Whether a child or another thread runs, as for a replica's copy. They need real time."""
        pid = self.process.pid
        try:
            tasks = Path(f"/proc/{pid}/task")
            pids = (tasks / f"{pid}/children").read_text().split()
            pids += [task.name for task in tasks.iterdir() if task.name != str(pid)]
            stats = [Path(f"/proc/{other}/stat").read_text() for other in pids]
        except OSError:
            return False
        return any(stat.rpartition(") ")[2][0] in "RD" for stat in stats)


class World:
    def __init__(self, directory: Path, build: Path, relay_class: type[Relay]) -> None:
        self.directory = directory
        self.clock = Clock(directory, build / "preload" / "clock.so")
        self.servers: list[Server] = []
        self.daemon_relays: list[Relay] = []
        self.notices: list[str] = []  # the methods of the client's notifications
        self._program = build / "rlockd"
        self._log = directory / "rlockd.log"
        self._relay_class = relay_class
        self._relays: list[Relay] = []
        self._reserved: list[socket.socket] = []
        self._daemon: Process | None = None
        self._client: socket.socket | None = None
        self._input = b""
        self._reply: dict[str, Any] | None = None

    def close(self) -> None:
        for process in self._processes():
            process.kill()

    def reserve_port(self, port: int = 0) -> int:
        """A server can listen on the port, but the kernel gives it to nobody else. 0: any port."""
        holder = socket.socket()
        holder.bind(("127.0.0.1", port))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reserved.append(holder)
        return int(holder.getsockname()[1])

    def reserve_cluster_ports(self) -> tuple[int, int]:
        """Returns the port for clients, and the one that nodes use among themselves."""
        while True:
            port = self.reserve_port()
            with contextlib.suppress(OSError, OverflowError):
                return port, self.reserve_port(port + CLUSTER_BUS_DISTANCE)

    def add_server(self, *options: str) -> Server:
        directory = self.directory / str(len(self.servers))
        self.servers.append(Server(self.clock, directory, list(options)))
        return self.servers[-1]

    def add_relay(self, server: Address, is_for_daemon: bool = True) -> Address:
        relay = self._relay_class(self.clock, server)
        self._relays.append(relay)
        if is_for_daemon:
            self.daemon_relays.append(relay)
        return relay.address

    def start_daemon(self, settings: str) -> None:
        """`settings` begins in the section [redis]. A running daemon is killed first."""
        if self._daemon is not None:
            self._daemon.kill()
        path = self.directory / "rlockd.sock"
        config = self.directory / "rlockd.conf"
        config.write_text(f"[listen]\nsocket = {path}\n[redis]\n{settings}\n")
        config.chmod(0o600)
        self._daemon = Process(
            self.clock,
            [str(self._program), "-c", str(config)],
            self._log,
            ASAN_OPTIONS="verify_asan_link_order=0",  # the clock is preloaded
        )
        self._daemon.has_worked()
        self._client = socket.socket(socket.AF_UNIX)
        self._client.connect(str(path))
        self._client.setblocking(False)

    def daemon_log(self) -> str:
        return self._log.read_text() if self._log.exists() else ""

    def until(
        self,
        condition: Callable[[], object],
        what: str,
        limit_ms: int = NEVER,
        step_ms: int = STEP_MS,
    ) -> None:
        """Advances the clock, each time when everybody is idle."""
        end = self.clock.now + limit_ms
        hangs_at = time.monotonic() + PATIENCE_SECONDS
        while True:
            while any([part.has_worked() for part in self._processes() + self._relays]):
                self._read_messages()
            if condition():
                return
            expect(self.clock.now < end and time.monotonic() < hangs_at, f"no {what} in time")
            if any(server.is_working_aside() for server in self.servers):
                time.sleep(0.001)
            else:
                self.clock.advance(step_ms)

    def pass_ms(self, ms: int, step_ms: int = STEP_MS) -> None:
        """Waits for each second by itself, so that a long pause on a busy machine is no hang."""
        end = self.clock.now + ms
        while self.clock.now + SECOND < end:
            self.pass_ms(SECOND, step_ms)
        self.until(lambda: self.clock.now >= end, "end of a pause", step_ms=step_ms)

    def call(self, method: str, **params: object) -> Any:
        """Returns the result. An error is a finding."""
        self._reply = None
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        self._client.sendall(json.dumps(request).encode() + b"\n")
        self.until(lambda: self._reply, f"reply to {method}", 60 * SECOND)
        expect("result" in self._reply, f"{method} {params} fails: {self._reply}")
        return self._reply["result"]

    def _processes(self) -> list[Process]:
        processes = [server.process for server in self.servers] + [self._daemon]
        return [process for process in processes if process and process.status is None]

    def _read_messages(self) -> None:
        try:
            self._input += self._client.recv(1 << 20) if self._client else b""
        except BlockingIOError:
            return
        *lines, self._input = self._input.split(b"\n")
        for message in map(json.loads, lines):
            if "id" in message:
                self._reply = message
            else:
                self.notices.append(message["method"])
