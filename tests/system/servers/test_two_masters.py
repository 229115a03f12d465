# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests daemons whose address of Redis is a service in front of two real servers."""

import itertools
import json
import select
import socket
import sys
import threading
import unittest
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "release/manual"))

from hosts import Host, Stage, wait_until  # noqa: E402

REASON = "more than one master"
PATIENT = "timeout = 60s\nconnect_timeout = 60s\n"


class Service:
    """Relays each connection to the Unix socket of a server."""

    def __init__(self, directory: Path, listener: socket.socket) -> None:
        self._directory = directory
        self._listener = listener
        self._connections: list[socket.socket] = []
        self.lead_to("a")
        threading.Thread(target=self._accept, daemon=True).start()

    def lead_to(self, servers: str) -> None:
        """New connections go to these servers in turn. Each has a letter as its name."""
        self._servers = itertools.cycle(servers)

    def drop_connections(self) -> None:
        for connection in self._connections.copy():
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            connection, _ = self._listener.accept()
            self._connections.append(connection)
            path = self._directory / f"{next(self._servers)}.sock"
            threading.Thread(target=self._relay, args=[connection, path], daemon=True).start()

    @staticmethod
    def _relay(connection: socket.socket, path: Path) -> None:
        with connection, socket.socket(socket.AF_UNIX) as redis, suppress(OSError):
            redis.connect(str(path))
            while True:
                source = select.select([connection, redis], [], [])[0][0]
                data = source.recv(1 << 16)
                if not data:
                    return
                (redis if source is connection else connection).sendall(data)


class BehindService(Stage):
    """The service leads to the server "a" at first. The server "b" is an unrelated master."""

    def setUp(self) -> None:
        super().setUp()
        self.servers = {name: self.start_redis(name)[0] for name in "ab"}
        listener = socket.create_server(("127.0.0.1", 0))
        self.service = Service(self.directory, listener)
        self.url = f"redis://127.0.0.1:{listener.getsockname()[1]}"
        self.provide_job("backup")

    def start_host(self, name: str = "one") -> Host:
        return Host(self, name, self.url, PATIENT)

    def read_log(self) -> str:
        return "".join(path.read_text() for path in self.directory.glob("*.conf.log"))

    def restart(self, host: Host, servers: str) -> None:
        host.kill_daemon()
        self.service.lead_to(servers)
        host.start_daemon()

    def expect_refusal(self, host: Host) -> None:
        """No attempt may succeed meanwhile."""
        wait_until(lambda: REASON in host.run("rlock run -n --connect-wait 60 job true", 69))


class Refusal(BehindService):
    def test_the_reason_is_reported_until_one_master_is_left(self) -> None:
        host = self.start_host()
        self.restart(host, "ab")
        self.expect_refusal(host)
        self.assertIn(REASON, self.read_log())
        findings = json.loads(host.run("rlock doctor --json", 1))["findings"]
        self.assertIn("several_masters", [finding["id"] for finding in findings])
        series = 'rlockd_redis_unsafe{reason="several_masters"} 1'
        self.assertIn(series, host.run("rlock stats --prometheus"))

        self.service.lead_to("a")
        host.await_locks()
        self.assertNotIn(series, host.run("rlock stats --prometheus"))

    def test_most_connections_reach_one_master(self) -> None:
        host = self.start_host()
        self.restart(host, "aaaaab")
        self.expect_refusal(host)

    def test_a_service_on_a_unix_socket(self) -> None:
        path = self.directory / "service.sock"
        self.service = Service(
            self.directory, socket.create_server(str(path), family=socket.AF_UNIX)
        )
        self.url = f"unix://{path}"
        host = self.start_host()
        self.restart(host, "ab")
        wait_until(lambda: REASON in self.read_log())
        self.expect_refusal(host)


class Changes(BehindService):
    """A job keeps its lock while the address moves to another master."""

    def setUp(self) -> None:
        super().setUp()
        self.hosts = [self.start_host(name) for name in ["one", "two"]]
        self.job = self.hosts[0].start("exec rlock run backup backup")
        self.expect_line(self.job, "backup")

    def expect_job_holds(self) -> None:
        for host in self.hosts:
            wait_until(lambda host=host: host.start("rlock run -w 5 next true").wait() == 0)
            host.run("rlock run -w 1 -E 9 backup true", 9)
        self.finish(self.job)

    def test_the_old_master_ends(self) -> None:
        self.service.lead_to("b")
        self.servers["a"].kill()
        self.expect_job_holds()
        self.assertNotIn(REASON, self.read_log())

    def test_the_address_moves_while_a_daemon_connects(self) -> None:
        self.service.lead_to("a" + "b" * 1000)
        self.service.drop_connections()
        self.expect_job_holds()
        self.assertNotIn(REASON, self.read_log())

    def test_both_masters_serve_for_a_while(self) -> None:
        self.service.lead_to("ab")
        self.service.drop_connections()
        wait_until(lambda: REASON in self.read_log())
        self.service.lead_to("b")
        self.servers["a"].kill()
        self.expect_job_holds()


unittest.main()
