# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks that a daemon connects, reconnects and keeps its locks if Redis is distant or busy.

usage: PYTHONPATH=tests/stress/longlife run.py SETUP distant|busy|trickling
           [CERTIFICATE KEY AUTHORITY]

The suite slow_redis runs it, and issues the certificate for the TLS setups.
"""

import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from clock import MINUTE, SECOND
from finding import Finding, expect
from relay import BusyRelay, DistantRelay, TricklingRelay
from world import Server, World

WAIT_MS = 15 * SECOND  # for a new lock: connecting, the scripts, and a recovery
RECONNECT_BYTES_MAX = 5000  # on all connections to one master
# The three keys are with three different masters of a cluster.
KEYS = ("{b}", "{c}", "{a}")


@dataclass
class Setup:
    masters: list[Server]
    settings: str  # of the daemon
    ttl_ms: int = 30 * SECOND


# --- setups -------------------------------------------------------------------------------------


def unix(world: World) -> Setup:
    master = world.add_server("port 0")
    return Setup([master], f"url = unix://{world.add_relay(master.path)}")


def login(world: World) -> Setup:
    """TCP with a database, and a user that has only the permissions of the manual."""
    rights = subprocess.check_output(["tests/lib/scripts/rights.sh"], text=True).strip()
    port = world.reserve_port()
    master = world.add_server(f"port {port}")
    if "redis_version:6.0." in master.call("INFO server"):  # it has no permissions for channels
        rights = re.sub(r"resetchannels|&\S+", "", rights)
    master.call(f"ACL SETUSER rlockd on >secret {rights}")
    master.call("CONFIG REWRITE")
    return Setup([master], f"url = redis://rlockd:secret@127.0.0.1:{world.add_relay(port)}/3")


def tls(world: World, version: str) -> Setup:
    certificate, key, authority = sys.argv[3:]
    port = world.reserve_port()
    master = world.add_server(
        "port 0",
        f"tls-port {port}",
        f"tls-protocols {version}",
        f"tls-cert-file {certificate}",
        f"tls-key-file {key}",
        "tls-auth-clients no",
    )
    url = f"rediss://127.0.0.1:{world.add_relay(port)}"
    return Setup([master], f"url = {url}\n[tls]\nca_file = {authority}")


def sentinel(world: World) -> Setup:
    port, sentinel_port = world.reserve_port(), world.reserve_port()
    master = world.add_server(f"port {port}")
    watched = world.add_relay(port)
    world.add_server(f"port {sentinel_port}", f"sentinel monitor main 127.0.0.1 {watched} 1")
    url = f"redis://127.0.0.1:{world.add_relay(sentinel_port)}"
    return Setup([master], f"url = {url}\nmode = sentinel\n[sentinel]\nmaster = main")


def cluster(world: World) -> Setup:
    bus_option = subprocess.check_output(["tests/lib/scripts/cluster_bus.sh"], text=True)
    masters = []
    for slots in (range(0, 5461), range(5461, 10923), range(10923, 16384)):
        port, bus_port = world.reserve_cluster_ports()
        announced = world.add_relay(port)
        master = world.add_server(
            f"port {port}",
            "cluster-enabled yes",
            bus_option,
            f"cluster-announce-port {announced}",
            f"cluster-announce-bus-port {bus_port}",
        )
        master.call("CLUSTER ADDSLOTS " + " ".join(map(str, slots)))
        for other in masters:
            other.call(f"CLUSTER MEET 127.0.0.1 {port} {bus_port}")
        masters.append(master)
    world.until(lambda: all("state:ok" in m.call("CLUSTER INFO") for m in masters), "cluster")
    return Setup(masters, f"url = redis://127.0.0.1:{announced}\nmode = cluster")


def replicated(world: World, settings: str, ttl_ms: int) -> Setup:
    port = world.reserve_port()
    # The child process that copies the data works in real time.
    patient = "repl-timeout 1000000"
    master = world.add_server(f"port {port}", "repl-diskless-sync-delay 0", patient)
    followed = world.add_relay(port, is_for_daemon=False)
    world.add_server(f"port {world.reserve_port()}", f"replicaof 127.0.0.1 {followed}", patient)
    return Setup([master], f"url = redis://127.0.0.1:{world.add_relay(port)}\n{settings}", ttl_ms)


SETUPS = {
    "unix": unix,
    "login": login,
    "tls1.2": lambda world: tls(world, "TLSv1.2"),
    "tls1.3": lambda world: tls(world, "TLSv1.3"),
    "sentinel": sentinel,
    "cluster": cluster,
    "replicas": lambda world: replicated(world, "replicas = 1", 30 * SECOND),
    "long_lease": lambda world: replicated(world, "", 3 * MINUTE),
}

# --- the story ----------------------------------------------------------------------------------


class Story:
    def __init__(self, world: World, setup: Setup) -> None:
        self._world = world
        self._setup = setup
        self._held: list[str] = []

    def run(self) -> None:
        self._await_replica()
        self._world.start_daemon(self._setup.settings)
        self._lock("empty")
        self._reconnect()
        for master in self._setup.masters:
            master.call("SCRIPT FLUSH")
        self._lock("flushed")
        self._restart_redis()
        self._lock("restarted")
        self._world.pass_ms(self._setup.ttl_ms + SECOND)
        for key in self._held:
            expect(self._world.call("inspect", key=key)["state"] == "held", f"{key} is not held")
        expect("lost" not in self._world.notices, "a lock was lost")
        self._restart_daemon()

    def _await_replica(self) -> None:
        replica = self._world.servers[-1]
        if "role:slave" in replica.call("INFO"):
            self._world.until(lambda: "link_status:up" in replica.call("INFO"), "replica")

    def _lock(self, name: str) -> None:
        for tag in KEYS:
            self._held.append(tag + name)
            self._world.call("lock", key=tag + name, wait_ms=WAIT_MS, ttl_ms=self._setup.ttl_ms)

    def _reconnect(self) -> None:
        """The count includes the first command for a lock, because TLS hides where that begins."""
        world = self._world
        world.pass_ms(SECOND)
        for master in self._setup.masters:
            master.call("CONFIG RESETSTAT")
        for relay in world.daemon_relays:
            relay.cut()
            relay.n_request_bytes = 0
        world.call("lock", key="counted", wait_ms=WAIT_MS)
        n_bytes = sum(relay.n_request_bytes for relay in world.daemon_relays)
        limit = RECONNECT_BYTES_MAX * len(self._setup.masters)
        expect(n_bytes < limit, f"a reconnect has sent {n_bytes} bytes")
        self._lock("reconnected")
        self._expect_no_upload()

    def _restart_redis(self) -> None:
        for master in self._setup.masters:
            master.process.kill()
            master.start()
        self._await_replica()

    def _restart_daemon(self) -> None:
        for master in self._setup.masters:
            master.call("CONFIG RESETSTAT")
        self._world.start_daemon(self._setup.settings)
        self._lock("second run")
        self._expect_no_upload()

    def _expect_no_upload(self) -> None:
        for master in self._setup.masters:
            expect("cmdstat_script" not in master.call("INFO commandstats"), "scripts were loaded")
            expect("errorstat_" not in master.call("INFO errorstats"), "Redis has counted errors")
            expect(master.call("ACL LOG") == [], "Redis has denied a command")


def give_up_handshake(world: World, setup: Setup) -> None:
    """A handshake ends after 15 times connect_timeout, even if each of its steps is in time."""
    world.start_daemon(setup.settings)
    world.pass_ms(14 * SECOND)
    expect(world.call("stats")["redis_failures"] == 0, "the handshake has ended early")
    world.pass_ms(2 * SECOND)
    expect("took longer than 15 times" in world.daemon_log(), "the handshake goes on")


def main() -> None:
    build = Path(os.environ.get("RLOCK_BUILD", "build")).resolve()
    relays = {"distant": DistantRelay, "busy": BusyRelay, "trickling": TricklingRelay}
    relay_class = relays[sys.argv[2]]
    with tempfile.TemporaryDirectory(prefix="rlock-") as directory:
        world = World(Path(directory), build, relay_class)
        try:
            setup = SETUPS[sys.argv[1]](world)
            if relay_class is TricklingRelay:
                give_up_handshake(world, setup)
            else:
                Story(world, setup).run()
        except Finding as finding:
            sys.exit(f"{world.daemon_log()}{finding}")
        finally:
            world.close()


if __name__ == "__main__":
    main()
