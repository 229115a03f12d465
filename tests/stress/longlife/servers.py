# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Redis and the daemons, as processes with their files."""

import os
import socket
from pathlib import Path
from typing import Any, BinaryIO

from clock import PATIENCE_SECONDS, Clock, Process
from finding import expect

# By "section.key". Durations are integers in milliseconds, and a tuple has several lines.
Options = dict[str, int | str | tuple[str, ...]]

DURATIONS = {
    "lease.ttl",
    "lease.linger",
    "lock.wait",
    "lock.retry_interval",
    "lock.max_hold",
    "lock.rest_after_loss",
    "session.grace_max",
}


def _quote(key: str) -> str:
    return '"' + "".join(f"\\x{byte:02x}" for byte in key.encode()) + '"'


class Redis:
    def __init__(self, clock: Clock, directory: Path) -> None:
        self.path = directory / "redis.sock"
        command = [os.environ.get("RLOCK_TEST_SERVER", "redis-server")]
        command += ["--port", "0", "--unixsocket", str(self.path), "--dir", str(directory)]
        command += ["--save", "", "--jemalloc-bg-thread", "no"]
        command += ["--slowlog-log-slower-than", "0", "--slowlog-max-len", "1000"]
        self.process = Process(clock, command, directory / "redis.log")

    def call(self, command: str) -> Any:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(PATIENCE_SECONDS)
            connection.connect(str(self.path))
            connection.sendall(command.encode() + b"\r\n")
            with connection.makefile("rb") as stream:
                return self._read(stream)

    def locked_ms(self, key: str) -> int:
        """Returns how long the key stays locked if no daemon touches it."""
        return max(self.call(f"PTTL {_quote(key)}"), 0)

    def delete(self, key: str) -> None:
        self.call(f"DEL {_quote(key)}")

    def last_commands(self) -> list[str]:
        return [" ".join(entry[3]) for entry in reversed(self.call("SLOWLOG GET -1"))]

    def _read(self, stream: BinaryIO) -> Any:
        line = stream.readline().decode().rstrip()
        kind, rest = line[0], line[1:]
        expect(kind != "-", f"Redis answers {rest}")
        if kind == "*":
            return [self._read(stream) for _ in range(int(rest))]
        if kind == "$":
            return stream.read(int(rest) + 2)[:-2].decode(errors="replace")
        return int(rest) if kind == ":" else rest


class Daemon:
    def __init__(self, name: str, program: Path, redis: Redis) -> None:
        self.name = name
        self._program = program
        self._redis = redis
        directory = redis.path.parent
        self.socket = directory / f"{name}.sock"
        self.journal = directory / f"{name}.journal"
        self.log = directory / f"{name}.log"
        self._config = directory / f"{name}.conf"
        self._log_offset = 0
        self.options: Options = {}
        self.process: Process | None = None
        self.is_stopping = False

    def __str__(self) -> str:
        return self.name

    @property
    def is_up(self) -> bool:
        return self.process is not None and not self.is_stopping

    def configure(self, options: Options) -> None:
        self.options = options
        fixed = {
            "listen.socket": self.socket,
            "listen.mode": "0666",
            "redis.url": f"unix://{self._redis.path}",
            "session.journal": self.journal,
        }
        lines = []
        for name, value in {**fixed, **options}.items():
            section, key = name.split(".")
            unit = "ms" if name in DURATIONS and isinstance(value, int) else ""
            for each in value if isinstance(value, tuple) else [value]:
                lines.append(f"[{section}]\n{key} = {each}{unit}\n")
        self._config.write_text("".join(lines))

    def start(self, clock: Clock) -> None:
        self.is_stopping = False
        self.process = Process(
            clock,
            [str(self._program), "-c", str(self._config)],
            self.log,
            TZ="UTC",
            ASAN_OPTIONS="verify_asan_link_order=0",  # the clock is preloaded
            UBSAN_OPTIONS="print_stacktrace=1",
        )

    def read_log(self) -> str:
        """Returns what the daemon has logged since the previous call."""
        with self.log.open("rb") as file:
            file.seek(self._log_offset)
            text = file.read()
        self._log_offset += len(text)
        return text.decode(errors="replace")

    def clear_log(self) -> None:
        self.log.write_bytes(b"")
        self._log_offset = 0
