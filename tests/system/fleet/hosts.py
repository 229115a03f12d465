# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Daemons with default settings and commands on one Redis, in virtual time, and what Redis gets."""

import json
import os
import secrets
import select
import socket
import time
from pathlib import Path

from clock import MINUTE, PATIENCE_SECONDS, SECOND, Process
from command import Command as WorldCommand
from command import await_still, settle
from finding import expect
from relay import Relay
from world import STEP_MS, World

PRELOADED = {"ASAN_OPTIONS": "verify_asan_link_order=0"}


class Line(Relay):
    """A host's way to Redis. Replies take `delay_ms`; None: nothing passes, and connections that
    were open meanwhile never work again."""

    def __init__(self, clock, name, server):
        super().__init__(clock, name)
        self._server = server
        self._delay_ms = 0
        self.attempts = []  # the times at which connections for commands were opened

    def set_delay(self, delay_ms):
        if self._delay_ms is None:
            self.mark_connections_dead()
        self._delay_ms = delay_ms

    def add_request(self, connection, data):
        if b"persistence" in data:  # only that handshake asks for this section of INFO
            self.attempts.append(connection.opened_at)
        if self._is_alive(connection):
            connection.requests.add(self._clock.now, data)

    def add_reply(self, connection, data):
        if self._is_alive(connection):
            connection.replies.add(self._clock.now + self._delay_ms, data)

    def _is_alive(self, connection):
        return self._delay_ms is not None and not connection.is_dead


class Host:
    """A daemon, and a client of it with a named session."""

    def __init__(self, fleet, redis, settings):
        self._fleet = fleet
        self.socket = fleet.directory / f"{len(fleet.hosts)}.sock"
        self.log = self.socket.with_suffix(".log")
        self._config = self.socket.with_suffix(".conf")
        self._config.write_text(
            f"[listen]\nsocket = {self.socket}\n[redis]\nurl = unix://{redis}\n"
            f"[session]\njournal = {self.socket.with_suffix('.journal')}\n{settings}"
        )
        self.notices = []  # the methods of the client's notifications
        fleet.hosts.append(self)
        self.start()

    def start(self):
        command = [str(self._fleet.build / "rlockd"), "-c", str(self._config)]
        self.process = Process(self._fleet.clock, command, self.log, TZ="UTC", **PRELOADED)
        self.process.has_worked()
        self._client = socket.socket(socket.AF_UNIX)
        self._client.connect(str(self.socket))
        self._input, self._replies, self._last_id = b"", {}, 0
        self.call("hello", name=secrets.token_hex(16))

    def send(self, method, **params):
        self._last_id += 1
        request = {"jsonrpc": "2.0", "id": self._last_id, "method": method, "params": params}
        self._client.sendall(json.dumps(request).encode() + b"\n")
        return self._last_id

    def receive(self):
        while self.process.status is None and select.select([self._client], [], [], 0)[0]:
            data = self._client.recv(1 << 20)
            expect(data, "a daemon has closed its connection")
            *lines, self._input = (self._input + data).split(b"\n")
            for message in map(json.loads, lines):
                if "id" in message:
                    self._replies[message["id"]] = message
                else:
                    self.notices.append(message["method"])

    def reply(self, number):
        self._fleet.until(lambda: number in self._replies, "reply", MINUTE)
        return self._replies.pop(number)

    def call(self, method, **params):
        reply = self.reply(self.send(method, **params))
        expect("result" in reply, f"{method} {params} fails: {reply}")
        return reply["result"]

    def tick(self, keys, **job):
        """Does what a library's job call does, for each key. Returns the number of runs."""
        n_runs = 0
        for at in range(0, len(keys), 100):
            numbers = [self.send("lock", key=key, job=job) for key in keys[at : at + 100]]
            granted = [number for number in numbers if "result" in self.reply(number)]
            for number in [self.send("unlock", lock=lock, exit_status=0) for lock in granted]:
                self.reply(number)
            n_runs += len(granted)
        return n_runs

    def states(self):
        """The state of each job, as soon as the daemon reports any."""
        states, params = {}, {}
        while True:
            page = self.reply(self.send("jobs", **params)).get("result")
            if page is None:
                self._fleet.pass_ms(STEP_MS)
                continue
            states.update({job["key"]: job["state"] for job in page["jobs"]})
            if "next" not in page:
                return states
            params = {"from": page["next"]}


class Command(WorldCommand):
    def __init__(self, fleet, host, words):
        environment = {"RLOCK_SOCKET": str(host.socket), "TZ": fleet.noon_zone}
        super().__init__(fleet, fleet.build / "rlock", words, **environment)
        self._fleet = fleet
        fleet.commands.append(self)

    def settle(self):
        settle(self._fleet, [self])

    def finish(self):
        """Returns the exit status."""
        while self.settle() or not self.has_ended():
            self._fleet.pass_ms(STEP_MS)
        return self.process.returncode


class Monitor:
    """The commands that Redis executes from now on."""

    def __init__(self, redis):
        self._redis = redis
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(PATIENCE_SECONDS)
        self._socket.connect(str(redis.path))
        self._socket.sendall(b"MONITOR\r\n")
        self._socket.recv(16)

    def stop(self):
        """Returns their lines."""
        marker = self._redis.call(f"ECHO {secrets.token_hex(8)}")
        with self._socket, self._socket.makefile(errors="replace") as stream:
            lines = []
            while marker not in (line := stream.readline()):
                lines.append(line)
            return lines


def script_calls(lines):
    """All except the roll calls, which come at any time."""
    return [line for line in lines if '] "EVAL' in line and '"rlockd:history"' not in line]


def n_written(lines):
    """The number of records of jobs that were written."""
    return sum('lua] "ZADD" "rlockd:jobs' in line for line in lines)


class Fleet(World):
    def __init__(self, directory):
        self.build = Path(os.environ.get("RLOCK_BUILD", "build")).resolve()
        super().__init__(directory, self.build, Relay)
        self.hosts, self.commands = [], []
        self.noon_zone = f"UTC{time.gmtime().tm_hour - 12:+}"  # no day ends during a test
        self.redis = self.add_server("port 0")

    def close(self):
        for command in self.commands:
            command.kill()
        super().close()

    def add_hosts(self, n_hosts, settings=""):
        """Returns when all daemons know each other."""
        hosts = [Host(self, self.redis.path, settings) for _ in range(n_hosts)]
        self.pass_ms(15 * SECOND)
        return hosts

    def add_host_with_line(self):
        line = Line(self.clock, self.directory / "line", self.redis.path)
        self._relays.append(line)
        return Host(self, line.address, ""), line

    def run(self, host, line):
        """Runs rlock with these words, and returns its exit status and output."""
        command = Command(self, host, line.split())
        return command.finish(), command.output()

    def await_still(self, condition):
        await_still(self, condition, "progress of a command")

    def pass_with_commands(self, ms, step_ms=250):
        for _ in range(ms // step_ms):
            self.pass_ms(step_ms)
            settle(self, self.commands)

    def _processes(self):
        return super()._processes() + [h.process for h in self.hosts if h.process.status is None]

    def _read_messages(self):
        for host in self.hosts:
            host.receive()
