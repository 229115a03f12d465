# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors

"""The servers and clients of costs.py. They use Unix sockets or loopback only."""

import contextlib
import itertools
import json
import multiprocessing
import os
import resource
import select
import socket
import subprocess
import tempfile
import time
from pathlib import Path

MEMORY_MAX = 512 * 1024 * 1024  # of each daemon
OTHER_USER = 65534
BYSTANDER = 65533

CONFIG = """\
[listen]
socket = {dir}/{name}.sock
mode = 0666
[redis]
url = unix://{dir}/redis.sock
[session]
journal = {dir}/{name}.journal
[metrics]
listen = 127.0.0.1:{port}
[limits]
connections_per_user = 5000
held_per_connection = 200000
locks_per_user = 200000
memory_per_user = 256m
output_buffer = 64m
"""


class Skipped(Exception):
    """The row needs something that this machine lacks."""


def request(number, method, **params):
    return {"jsonrpc": "2.0", "id": number, "method": method, "params": params}


def wait_until(condition):
    """The run's time limit ends the wait."""
    while not condition():
        time.sleep(0.005)


class Client:
    def __init__(self, path, uid=None):
        self.socket = socket.socket(socket.AF_UNIX)
        self.rest = b""
        self.ids = itertools.count(1)  # in a named session, each lock needs an id of its own
        own = os.geteuid()
        if uid is not None and own != 0:
            raise Skipped("needs root")
        os.seteuid(own if uid is None else uid)
        try:
            self.socket.connect(path)
        finally:
            os.seteuid(own)

    def exchange(self, messages, n_replies):
        """Sends the messages without a pause, and returns the replies, unparsed."""
        unsent = memoryview("".join(json.dumps(each) + "\n" for each in messages).encode())
        replies = []
        poll = select.poll()
        while unsent or len(replies) < n_replies:
            poll.register(self.socket, select.POLLIN | (select.POLLOUT if unsent else 0))
            events = poll.poll()[0][1]
            if events & select.POLLOUT:
                unsent = unsent[self.socket.send(unsent, socket.MSG_DONTWAIT) :]
            if events & ~select.POLLOUT:
                replies += self.read_replies()
        return replies

    def read_replies(self):
        received = self.socket.recv(1 << 20)
        if not received:
            raise ConnectionError("the daemon has closed the connection")
        *lines, self.rest = (self.rest + received).split(b"\n")
        return [line for line in lines if not line.startswith(b'{"jsonrpc":"2.0","method"')]

    def call_all(self, method, all_params):
        """Sends one request for each set of parameters, all at once. Each must succeed."""
        messages = [request(next(self.ids), method, **params) for params in all_params]
        replies = self.exchange(messages, len(messages))
        for reply in replies:
            if b'"error":{"code"' in reply[:100]:
                raise RuntimeError(f"{method}: {reply[:300].decode()}")
        return replies

    def call(self, method, **params):
        return json.loads(self.call_all(method, [params])[0])["result"]


class Daemon:
    def __init__(self, stage, name, config):
        with socket.create_server(("127.0.0.1", 0)) as unused:
            self.port = unused.getsockname()[1]
        self.stage = stage
        self.path = f"{stage.dir}/{name}.sock"
        file = Path(stage.dir, f"{name}.conf")
        file.write_text(CONFIG.format(dir=stage.dir, name=name, port=self.port) + config)
        file.chmod(0o600)
        self.process = stage.spawn([stage.program, "-c", file], MEMORY_MAX)
        wait_until(self.is_up)
        self.admin = self.client()
        self.instance = self.admin.call("hello")["instance"]
        self.admin.call("lock", key=f"ready/{name}")
        self.admin.call("unlock", key=f"ready/{name}")

    def is_up(self):
        if self.process.poll() is not None:
            raise RuntimeError(Path(self.stage.dir, "log").read_text())
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(self.path) == 0

    def client(self, uid=None):
        client = Client(self.path, uid)
        self.stage.cleanup.callback(client.socket.close)
        return client

    def wait_for(self, stat, value):
        wait_until(lambda: self.admin.call("stats")[stat] == value)

    def is_asleep(self):
        return Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")")[-1].split()[0] == "S"

    def cpu_seconds(self):
        return int(Path(f"/proc/{self.process.pid}/schedstat").read_text().split()[0]) / 1e9


class Stage:
    """A Redis with a daemon, `here`. Rows add other daemons and keep their clients here."""

    def __init__(self, program, config):
        self.program = program
        self.config = config
        self.cleanup = contextlib.ExitStack()
        self.daemons = []

    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.enter_context(self.cleanup)
            self.dir = self.cleanup.enter_context(tempfile.TemporaryDirectory("", "rlockd-costs."))
            os.chmod(self.dir, 0o755)
            server = os.environ.get("RLOCK_TEST_SERVER", "redis-server")
            redis = Path(self.dir, "redis.sock")
            self.spawn([server, "--port", "0", "--unixsocket", redis, "--save", ""], None)
            wait_until(redis.exists)
            self.here = self.add_daemon()
            on_failure.pop_all()
        return self

    def __exit__(self, *exception):
        self.cleanup.close()

    def spawn(self, command, memory_max):
        def cap_memory():
            if memory_max is not None:
                resource.setrlimit(resource.RLIMIT_DATA, (memory_max, memory_max))

        with open(Path(self.dir, "log"), "ab") as log:
            process = subprocess.Popen(
                command, stdout=log, stderr=log, cwd=self.dir, preexec_fn=cap_memory
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def add_daemon(self):
        self.daemons.append(Daemon(self, f"host{len(self.daemons)}", self.config))
        return self.daemons[-1]

    def cpu_seconds(self):
        """The kernel adds up a process's time when it sleeps, so each daemon finishes its turn."""
        for daemon in self.daemons:
            daemon.admin.call("ping")
            wait_until(daemon.is_asleep)
        return sum(daemon.cpu_seconds() for daemon in self.daemons)


class Bystander:
    """Another user's process, which pings a daemon while a row is measured.

    With `uses_locks`, it also acquires and releases new keys, both as that user and as the user
    of the row's clients.

    It reports the most processor time that the daemon used between one request and its reply.
    Unlike the wait itself, that hardly depends on what else the machine does.
    """

    def __init__(self, daemon, uses_locks):
        self.pipe, other_end = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(
            target=self.run, args=(daemon, other_end, uses_locks), daemon=True
        )
        self.process.start()
        other_end.close()
        self.pipe.recv()

    @staticmethod
    def run(daemon, pipe, uses_locks):
        client = Client(daemon.path, BYSTANDER if os.geteuid() == 0 else None)
        client.call("ping")
        lockers = [client, Client(daemon.path)] if uses_locks else []
        pipe.send("ready")
        longest = 0
        while not pipe.poll(0.01):
            calls = [(client, "ping", {})]
            for i, locker in enumerate(lockers):
                params = {"key": f"seen/bystander/{i}/{time.monotonic_ns()}"}
                calls += [(locker, "lock", params), (locker, "unlock", params)]
            for caller, method, params in calls:
                before = daemon.cpu_seconds()
                caller.call(method, **params)
                longest = max(longest, daemon.cpu_seconds() - before)
        pipe.send(longest)

    def longest_wait(self):
        self.pipe.send("stop")
        return self.pipe.recv()

    def close(self):
        self.process.kill()
        self.process.join()
