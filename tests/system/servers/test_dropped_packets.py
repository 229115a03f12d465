# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests what reaches Redis after the network has dropped a daemon's packets for a while. A socket
filter drops them in the kernel, so the daemon's kernel retransmits them as on a real network."""

import ctypes
import json
import select
import signal
import socket
import struct
import sys
import threading
import unittest
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "release/manual"))

from hosts import Host, Stage, wait_until  # noqa: E402

SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0))  # BPF: return 0
PATIENT = "timeout = 60s\n"


class Network:
    """Relays the connections from a TCP port to the Unix socket of Redis."""

    def __init__(self, redis_path):
        self._redis_path = redis_path
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._connections = []
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            connection, _ = self._listener.accept()
            self._connections.append(connection)
            threading.Thread(target=self._relay, args=[connection], daemon=True).start()

    def _relay(self, connection):
        with socket.socket(socket.AF_UNIX) as redis, suppress(OSError):
            redis.connect(self._redis_path)
            while True:
                source = select.select([connection, redis], [], [])[0][0]
                data = source.recv(1 << 16)
                if not data:
                    return
                (redis if source is connection else connection).sendall(data)

    def cut(self):
        program = struct.pack("HP", 1, ctypes.addressof(DROP_ALL))
        for end in [self._listener, *self._connections]:
            end.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)

    def mend(self):
        """Returns when the daemon's kernel has nothing left to retransmit. New connections stay
        cut off, so that the daemon cannot undo a late command."""
        for end in self._connections:
            with suppress(FileNotFoundError):  # it was accepted during cut()
                end.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
        wait_until(lambda: not self.has_unacknowledged_data())

    def has_unacknowledged_data(self):
        syn_sent = "02"
        rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        return any(
            remote.endswith(f":{self.port:04X}")
            and state != syn_sent
            and not queues.startswith("00000000:")
            for _, _, remote, state, queues, *_ in rows
        )


class DroppedPackets(Stage):
    """The daemon waits long for Redis, so that only the test closes its connection."""

    def setUp(self):
        super().setUp()
        _, url = self.start_redis()
        self.network = Network(url.removeprefix("unix://"))
        self.url = f"redis://127.0.0.1:{self.network.port}"
        self.other = Host(self, "other", url, PATIENT)
        self.host = Host(self, "host", self.url, PATIENT)

    def stat(self, name):
        return json.loads(self.host.run("rlock stats --json"))[name]

    def send_attempt_in_vain(self):
        n_attempts = self.stat("attempts")
        self.network.cut()
        self.host.start("exec rlock run -w 60 --at-least 1h backup true")
        wait_until(lambda: self.stat("attempts") > n_attempts)

    def expect_no_attempt_arrives(self):
        self.network.mend()
        self.other.run("rlock run -n backup true")

    def stop_daemon(self):
        self.host.daemon.terminate()
        self.assertEqual(self.host.daemon.wait(), 0)

    def test_no_attempt_arrives_after_a_timeout(self):
        self.send_attempt_in_vain()
        self.host.configure(self.url)
        self.host.daemon.send_signal(signal.SIGHUP)
        wait_until(lambda: self.stat("redis_up") == 0)
        self.expect_no_attempt_arrives()

    def test_no_attempt_arrives_after_a_stop(self):
        self.send_attempt_in_vain()
        self.stop_daemon()
        self.expect_no_attempt_arrives()

    def test_no_attempt_arrives_after_a_crash(self):
        self.send_attempt_in_vain()
        self.host.kill_daemon()
        self.expect_no_attempt_arrives()

    def test_a_release_arrives_after_a_stop(self):
        holder = self.host.start("exec rlock run --ttl 1h deploy -c 'echo holding; cat'")
        self.expect_line(holder, "holding")
        wait_until(lambda: self.stat("keys") == 1)  # the lease of an earlier lock can linger
        n_releases = self.stat("releases")
        self.network.cut()
        holder.stdin.close()
        wait_until(lambda: self.stat("releases") > n_releases)
        self.stop_daemon()
        self.network.mend()
        self.other.run("rlock run -w 60 deploy true")


unittest.main()
