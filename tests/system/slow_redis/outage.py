# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks that jobs survive an outage of Redis in which their daemon's token is replaced.

usage: PYTHONPATH=tests/stress/longlife outage.py OUTAGE SETTINGS

One host runs ten jobs, and another host waits for their keys. SETTINGS is more configuration for
both daemons. tests/release/manual/test_managed_redis.py runs it.
"""

import json
import os
import re
import secrets
import select
import socket
import subprocess
import sys
import tempfile
from enum import Enum, auto
from pathlib import Path

from clock import SECOND, Clock, Process
from command import Command, await_still, settle
from finding import Finding, expect
from relay import Connection, Relay
from world import Server, World

N_JOBS = 10
OUTAGE_SECONDS = 55
HEAD_START_SECONDS = 5  # Redis is back earlier for the waiting host
TOKEN_BYTES = 4000


class Network(Enum):
    UP = auto()
    REFUSING = auto()  # connections are cut, and new ones are refused
    SILENT = auto()  # nothing arrives, and these connections never work again


class Gate(Relay):
    """The address of the service, as one host sees it."""

    def __init__(self, clock: Clock, name: Path, server: Server) -> None:
        super().__init__(clock, name)
        self._server = server.path
        self._network = Network.UP

    def fail(self, network: Network) -> None:
        self._network = network
        if network is Network.REFUSING:
            self.cut()
            self._listener.close()

    def reopen(self, server: Server) -> None:
        if self._network is Network.REFUSING:
            self.address.unlink()
            self._listener = socket.create_server(str(self.address), family=socket.AF_UNIX)
            self._listener.setblocking(False)
        self.mark_connections_dead()
        self._network = Network.UP
        self._server = server.path

    def add_request(self, connection: Connection, data: bytes) -> None:
        if self._is_alive(connection):
            connection.requests.add(self._clock.now, data)

    def add_reply(self, connection: Connection, data: bytes) -> None:
        if self._is_alive(connection):
            connection.replies.add(self._clock.now, data)

    def _is_alive(self, connection: Connection) -> bool:
        return self._network is Network.UP and not connection.is_dead

    def _accept(self) -> bool:
        return self._network is not Network.REFUSING and super()._accept()


class Host:
    """A daemon behind its gate, and a client of it."""

    def __init__(self, service: "Service", name: str, settings: str) -> None:
        self.socket = service.directory / f"{name}.sock"
        self.log = self.socket.with_suffix(".log")
        self.gate = Gate(service.clock, self.socket, service.master)
        config = self.socket.with_suffix(".conf")
        config.write_text(
            f"[listen]\nsocket = {self.socket}\n[redis]\nurl = unix://{self.gate.address}\n"
            f"username = rlockd\npassword_file = {service.token_file}\n{settings}"
        )
        self.process = Process(
            service.clock,
            [str(service.build / "rlockd"), "-c", str(config)],
            self.log,
            ASAN_OPTIONS="verify_asan_link_order=0",  # the clock is preloaded
        )
        self.process.has_worked()
        self._client = socket.socket(socket.AF_UNIX)
        self._client.connect(str(self.socket))
        self._input = b""

    def request(self, key: str) -> None:
        params = {"key": key, "wait_ms": 3600 * SECOND}
        request = {"jsonrpc": "2.0", "id": key, "method": "lock", "params": params}
        self._client.sendall(json.dumps(request).encode() + b"\n")

    def granted(self) -> set[str]:
        """Returns the keys of all grants so far."""
        if select.select([self._client], [], [], 0)[0]:
            self._input += self._client.recv(1 << 20)
        messages = [json.loads(line) for line in self._input.split(b"\n")[:-1]]
        expect(not any("error" in message for message in messages), f"an error in {messages}")
        return {message["id"] for message in messages if "result" in message}


class Job(Command):
    """`rlock run` with a command that runs until its input ends, or until rlock signals it."""

    def __init__(self, service: "Service", host: Host, key: str) -> None:
        words = ["run", key, "--", "sh", "-c", "echo started; exec cat"]
        super().__init__(service, service.build / "rlock", words, RLOCK_SOCKET=str(host.socket))
        self.key = key

    def is_running(self) -> bool:
        return any(thread[:2] == ["cat", "S"] for thread in self.threads().values())


class Service(World):
    """A master and its replica, with a user that logs in with a token."""

    def __init__(self, directory: Path, build: Path) -> None:
        super().__init__(directory, build, Relay)
        self.build = build
        self.token_file = directory / "token"
        self.hosts: list[Host] = []
        self.jobs: list[Job] = []

    def start(self) -> None:
        port = self.reserve_port()
        patient = "repl-timeout 1000000"  # the child that copies the data works in real time
        self.master = self.add_server(f"port {port}", "repl-diskless-sync-delay 0", patient)
        self.replica = self.add_server(
            f"port {self.reserve_port()}", f"replicaof 127.0.0.1 {port}", patient
        )
        self.until(lambda: "link_status:up" in self.replica.call("INFO"), "replica")
        self.replace_token()

    def close(self) -> None:
        for job in self.jobs:
            job.kill()
        super().close()

    def replace_token(self) -> None:
        """The previous token is no longer accepted."""
        token = secrets.token_hex(TOKEN_BYTES // 2)
        rights = subprocess.check_output(["tests/lib/scripts/rights.sh"], text=True).strip()
        for server in self.servers:
            if "redis_version:6.0." in server.call("INFO server"):  # no permissions for channels
                rights = re.sub(r"resetchannels|&\S+", "", rights)
            server.call(f"ACL SETUSER rlockd on resetpass >{token} {rights}")
            server.call("CONFIG REWRITE")
        written = self.token_file.with_suffix(".new")
        written.touch(0o600)
        written.write_text(token + "\n")
        written.replace(self.token_file)

    def add_host(self, name: str, settings: str) -> Host:
        host = Host(self, name, settings)
        self.hosts.append(host)
        self._relays.append(host.gate)
        host.request(name)
        self.until(host.granted, "first lock", 10 * SECOND)
        return host

    def add_job(self, host: Host, key: str) -> None:
        job = Job(self, host, key)
        self.jobs.append(job)
        await_still(self, job.is_running, f"start of {key}")

    def pass_seconds(self, n_seconds: int) -> None:
        for _ in range(n_seconds):
            self.clock.advance(SECOND)
            self.until(lambda: True, "idle servers")
            settle(self, self.jobs)

    def _processes(self) -> list[Process]:
        daemons = [host.process for host in self.hosts if host.process.status is None]
        return super()._processes() + daemons


# --- outages: each returns the server that has the address afterwards ---------------------------


def same_server(service: Service) -> Server:
    return service.master


def promoted_replica(service: Service) -> Server:
    service.master.process.kill()
    service.replica.call("REPLICAOF NO ONE")
    return service.replica


def empty_server(service: Service) -> Server:
    service.replica.process.kill()
    service.master.process.kill()
    service.master.start()
    expect(service.master.call("DBSIZE") == 0, "the server has kept its data")
    return service.master


OUTAGES = {
    "refused": (Network.REFUSING, same_server),
    "silent": (Network.SILENT, same_server),
    "failover": (Network.SILENT, promoted_replica),
    "empty": (Network.REFUSING, empty_server),
}

# --- the story ----------------------------------------------------------------------------------


def start_jobs(service: Service, holder: Host, rival: Host) -> int:
    """Spreads the jobs over one period of renewals, and returns their ttl in seconds. The first
    job's renewal is almost due at the end."""
    ttl_seconds = round(service.master.call("PTTL holder") / SECOND)
    for i in range(N_JOBS):
        service.add_job(holder, f"job{i}")
        rival.request(f"job{i}")
        service.pass_seconds(ttl_seconds // 3 // N_JOBS - (i == N_JOBS - 1))
    return ttl_seconds


def run(service: Service, outage: str, settings: str) -> None:
    network, find_server = OUTAGES[outage]
    service.start()
    rival = service.add_host("rival", settings)
    holder = service.add_host("holder", settings)
    ttl_seconds = start_jobs(service, holder, rival)

    for host in service.hosts:
        host.gate.fail(network)
    service.replace_token()
    service.pass_seconds(OUTAGE_SECONDS - HEAD_START_SECONDS)
    server = find_server(service)
    rival.gate.reopen(server)
    service.pass_seconds(HEAD_START_SECONDS)
    holder.gate.reopen(server)
    service.pass_seconds(ttl_seconds)  # only a lease that was renewed since lasts that long

    n_running = sum(job.is_running() for job in service.jobs)
    expect(n_running == N_JOBS, f"{n_running} of {N_JOBS} jobs have survived")
    expect(rival.granted() == {"rival"}, f"the other host has got {rival.granted()}")
    for job in service.jobs:
        job.process.stdin.close()
        await_still(service, job.has_ended, f"end of {job.key}")
        expect(job.process.returncode == 0, f"{job.key} has failed: {job.output()}")
        expect(job.output() == "started\n", f"{job.key} has printed {job.output()!r}")
    service.until(lambda: len(rival.granted()) == 1 + N_JOBS, "hand-over", 5 * SECOND)


def main() -> None:
    build = Path(os.environ.get("RLOCK_BUILD", "build")).resolve()
    with tempfile.TemporaryDirectory(prefix="rlock-") as directory:
        service = Service(Path(directory), build)
        try:
            run(service, sys.argv[1], sys.argv[2])
        except Finding as finding:
            sys.exit("".join(host.log.read_text() for host in service.hosts) + str(finding))
        finally:
            service.close()


if __name__ == "__main__":
    main()
