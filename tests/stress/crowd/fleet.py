# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Many daemons with default settings on one Redis, in real time, and what they cost that Redis."""

import contextlib
import json
import os
import re
import selectors
import signal
import socket
import subprocess
import threading
import time
from collections import Counter
from pathlib import Path

DAY_MS = 86_400_000
ROLL_CALL_SECONDS = 10
JOB_WAIT_SECONDS = 180  # as in the libraries
SLICE_SECONDS = 0.05  # a slowed Redis runs for a part of each, as under a container's limit


def until(condition, seconds, step=0.05):
    """Returns whether the condition has become true in time."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(step)
    return True


def expect(condition, problem):
    if not condition:
        raise RuntimeError(problem)


class Server:
    """A Redis or a Sentinel on the loopback address."""

    def __init__(self, fleet, *lines):
        self._fleet = fleet
        self._reserved = socket.socket()  # the kernel gives the port to nobody else
        self._reserved.bind(("127.0.0.1", 0))
        self._reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.port = self._reserved.getsockname()[1]
        self._config = fleet.directory / f"redis{self.port}.conf"
        self._flags = ["--sentinel"] if any(line.startswith("sentinel") for line in lines) else []
        common = ["bind 127.0.0.1", f"port {self.port}", 'save ""', f"dbfilename {self.port}.rdb"]
        self._config.write_text("\n".join(common + list(lines)) + "\n")
        self.start()

    def start(self):
        program = os.environ.get("RLOCK_TEST_SERVER") or "redis-server"
        self.process = self._fleet.spawn([program, self._config, *self._flags], "redis.log")
        expect(until(self.connect, 60, 0.01), "a server does not start")

    def connect(self):
        with contextlib.suppress(ConnectionRefusedError):
            self._stream = socket.create_connection(("127.0.0.1", self.port), 120).makefile("rwb")
            return True
        return False

    def call(self, command):
        self._stream.write(command.encode() + b"\r\n")
        self._stream.flush()
        return self._read()

    def _read(self):
        line = self._stream.readline().decode().rstrip()
        kind, rest = line[0], line[1:]
        expect(kind != "-", f"Redis answers {rest}")
        if kind == "*":
            return [self._read() for _ in range(int(rest))]
        if kind == "$":
            return "" if rest == "-1" else self._stream.read(int(rest) + 2)[:-2].decode()
        return int(rest) if kind == ":" else rest

    def processor_ms(self):
        return int(Path(f"/proc/{self.process.pid}/schedstat").read_text().split()[0]) / 1e6

    def counters(self):
        info = self.call("INFO all")

        def total(pattern):
            return sum(map(int, re.findall(pattern + r"(\d+)", info)))

        return Counter(
            ms=self.processor_ms(),
            scripts=total("cmdstat_eval(?:sha)?:calls="),
            messages=total("cmdstat_publish:calls="),
            bytes=total("total_net_input_bytes:"),
            connections=total("total_connections_received:"),
        )

    @contextlib.contextmanager
    def measured(self):
        """Yields a Counter, which afterwards has the growth of counters() during the block."""
        cost, before = Counter(), self.counters()
        yield cost
        cost.update(self.counters() - before)

    @contextlib.contextmanager
    def slowed(self, share):
        """The server gets at most this share of a core during the block, also after a restart."""
        is_done = threading.Event()

        def throttle():
            while share < 1 and not is_done.wait(share * SLICE_SECONDS):
                process = self.process
                process.send_signal(signal.SIGSTOP)
                time.sleep((1 - share) * SLICE_SECONDS)
                process.send_signal(signal.SIGCONT)

        thread = threading.Thread(target=throttle)
        thread.start()
        try:
            yield
        finally:
            is_done.set()
            thread.join()


class Fleet:
    """`builds` are the directories with the programs, which the hosts use in turns."""

    def __init__(self, directory, builds):
        self.directory = directory
        self.hosts = []  # the build of each
        self._builds = builds
        self._processes = []
        self.master = Server(self, "enable-debug-command local")
        self.settings = f"[redis]\nurl = redis://127.0.0.1:{self.master.port}\n"

    def close(self):
        for process in self._processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
        for process in self._processes:
            process.wait()

    def spawn(self, words, log, host=None, stdin=subprocess.DEVNULL):
        """The programs of a host yield to Redis, which has its own machine in a real fleet."""
        environment = dict(os.environ)
        if host is not None:
            words = ["nice", "-n19", *words]
            environment["RLOCK_SOCKET"] = f"{self.directory}/{host}.sock"
            environment["PATH"] = f"{self.hosts[host]}:{os.environ['PATH']}"
        with open(self.directory / log, "a") as output:
            process = subprocess.Popen(
                words,
                stdin=stdin,
                stdout=output,
                stderr=output,
                env=environment,
                cwd=self.directory,
                start_new_session=True,
            )
        self._processes.append(process)
        return process

    def shell(self, host, line, stdin=subprocess.DEVNULL):
        return self.spawn(["sh", "-c", line], "commands.log", host, stdin)

    def output_of(self, host, line):
        self.shell(host, f"{line} >output 2>&1").wait()
        return self.read("output")

    def start_together(self, line):
        """Runs the line on all hosts at the same instant, as cron does, and waits for its end."""
        gate, opener = os.pipe()
        shells = [self.shell(host, f"read x; {line}", gate) for host in range(len(self.hosts))]
        os.close(gate)
        os.close(opener)
        for shell in shells:
            shell.wait()

    def read(self, name):
        path = self.directory / name
        return path.read_text(errors="replace") if path.exists() else ""

    def add_hosts(self, n_hosts, settings=""):
        """Returns when all daemons know each other."""
        for _ in range(n_hosts):
            host = len(self.hosts)
            self.hosts.append(self._builds[host % len(self._builds)])
            config = self.directory / f"{host}.conf"
            config.write_text(
                f"[listen]\nsocket = {config.with_suffix('.sock')}\n"
                f"[session]\njournal = {config.with_suffix('.journal')}\n{self.settings}{settings}"
            )
            self.spawn(["rlockd", "-c", config], "daemons.log", host)
            if host % 20 == 0:
                self._await_hosts()
        self._await_hosts()
        time.sleep(ROLL_CALL_SECONDS + 1)

    def _await_hosts(self):
        is_listed = until(lambda: self.master.call("ZCARD rlockd:hosts") >= len(self.hosts), 90)
        expect(is_listed, "a daemon does not register")

    def n_timeouts(self):
        return self.read("daemons.log").count("no answer from Redis within")

    def n_records(self):
        return sum(
            self.master.call(f"ZCARD {key}") for key in self.master.call("KEYS rlockd:jobs*")
        )

    def call_jobs(self, keys, hosts):
        """Sends what a library's job call sends, for all keys on all of these hosts at once.
        Returns the keys of the runs."""
        selector, runs = selectors.DefaultSelector(), []
        job = {"once_per_ms": DAY_MS}
        calls = [JobCalls(self.directory / f"{host}.sock", keys, runs) for host in hosts if keys]
        requests = b"".join(
            request(i + 1, "lock", key=key, wait_ms=JOB_WAIT_SECONDS * 1000, job=job)
            for i, key in enumerate(keys)
        )
        for call in calls:
            call.socket.sendall(requests)
            selector.register(call.socket, selectors.EVENT_READ, call)
        while selector.get_map():
            events = selector.select(JOB_WAIT_SECONDS + 30)
            expect(events, "a call of a job has no reply")
            for selected, _ in events:
                if selected.data.receive():
                    selector.unregister(selected.fileobj)
                    selected.fileobj.close()
        return runs


def request(number, method, **params):
    call = {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
    return json.dumps(call).encode() + b"\n"


class JobCalls:
    """One host's calls. The lock of a key has the id 1 + its index, and the unlock the negative."""

    def __init__(self, path, keys, runs):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(path))
        self.socket.sendall(request(0, "hello", name=os.urandom(16).hex()))
        self._keys, self._runs = keys, runs
        self._n_open = len(keys)
        self._input = b""

    def receive(self):
        """Returns whether all calls have ended."""
        data = self.socket.recv(1 << 20)
        expect(data, "a daemon has closed its connection")
        *lines, self._input = (self._input + data).split(b"\n")
        for reply in map(json.loads, lines):
            number = reply.get("id", 0)
            if number > 0 and "result" in reply:
                self._runs.append(self._keys[number - 1])
                self.socket.sendall(request(-number, "unlock", lock=number, exit_status=0))
            elif number != 0:
                self._n_open -= 1
        return self._n_open == 0
