# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the daemon $DAEMON with the C library's resolver, and with real servers whose names are as
long as DNS allows. Each test needs a network namespace of its own, as test_names.c starts it."""

import os
import re
import sys
import unittest
from pathlib import Path

from network import NameServer, start_loopback

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "release/manual"))

from examples import example  # noqa: E402
from hosts import BUILD, Host, Stage, configure_cluster_node, wait_until  # noqa: E402

PASSWORD = "s3cret"
LONGEST_TIMEOUTS = "options timeout:30 attempts:5"  # a lookup without answers lasts five minutes


def long_name(number):
    """The names have 253 bytes, and differ only near their end."""
    return ("a" * 61 + ".") * 3 + f"{number}.test".rjust(67, "b")


class Server:
    """A Redis or a Sentinel."""

    def __init__(self, stage, port, *options, flags="", address="127.0.0.1"):
        self._stage = stage
        self._cli = f"REDISCLI_AUTH={PASSWORD} redis-cli -h {address} -p {port}"
        directory = stage.directory / f"{address}-{port}"
        directory.mkdir()
        common = [f"bind {address}", f"port {port}", f"requirepass {PASSWORD}"]
        if not flags:
            common += [f"masterauth {PASSWORD}", "repl-diskless-sync-delay 0"]
        (directory / "conf").write_text("\n".join([*common, *options, ""]))
        self.process = stage.start(f"cd {directory}; exec server ./conf {flags} >log")
        self.await_reply("ping", "PONG")

    def call(self, command):
        process = self._stage.start(f"{self._cli} {command} || true")
        return process.communicate()[0]

    def await_reply(self, command, text):
        wait_until(lambda: text in self.call(command))

    def drop_clients(self):
        self.call("client kill type normal")


class Names(Stage):
    def setUp(self):
        super().setUp()
        start_loopback()
        self.first, self.second, reliable = [NameServer(f"127.0.0.{n}") for n in (51, 52, 53)]
        self.password_file = self.directory / "password"
        self.password_file.touch(0o600)
        self.password_file.write_text(PASSWORD)
        self.provide_with_resolver("server", self.directory / "redis-server")
        self.provide_with_resolver("rlockd", BUILD / os.environ["DAEMON"])
        self.configure_resolver("server", [reliable])
        self.configure_resolver("rlockd", [self.first, self.second])
        self.provide_job("backup")

    def provide_with_resolver(self, name, program):
        """The program gets its own resolv.conf, and cannot reach this machine's name service."""
        (self.directory / "nsswitch.conf").write_text("hosts: dns\n")
        script = f"""
            mount --bind {self.directory}/{name}.resolv /etc/resolv.conf
            mount --bind {self.directory}/nsswitch.conf /etc/nsswitch.conf
            [ ! -d /run/nscd ] || mount -t tmpfs none /run/nscd
            exec {program} "$@"
        """
        self.provide(name, f"exec unshare --mount sh -ec '{script}' sh \"$@\"")

    def configure_resolver(self, name, servers, more=""):
        lines = [f"nameserver {server.address}\n" for server in servers]
        (self.directory / f"{name}.resolv").write_text("".join(lines) + more)

    def start_host(self, url, configuration="", name="one"):
        return Host(self, name, url, f"password_file = {self.password_file}\n{configuration}")

    def read_log(self):
        return (self.directory / "one.conf.log").read_text()

    def start_job(self, url, configuration=""):
        self.hosts = [self.start_host(url, configuration, name) for name in ["one", "two"]]
        self.job = self.hosts[0].start("exec rlock run backup backup")
        self.expect_line(self.job, "backup")

    def expect_job_holds(self):
        """Both hosts get new locks from the job's master, but not the job's lock."""
        for host in self.hosts:
            host.run("rlock run -w 60 {backup}next true")
            host.run("rlock run -n -E 9 backup true", 9)
        self.assertIsNone(self.job.poll())

    def reconnect_without_first_name_server(self, servers):
        self.first.answer = None
        for server in servers:
            server.drop_clients()
        self.expect_job_holds()
        self.assertGreater(self.first.n_ignored, 0)

    def start_sentinels(self):
        """Returns the master and the Sentinels, which are set up as by Bitnami's chart."""
        master = Server(self, 6379)
        replica = Server(
            self, 6380, f"replicaof {long_name(0)} 6379", f"replica-announce-ip {long_name(1)}"
        )
        replica.await_reply("info replication", "master_link_status:up")
        options = [
            "sentinel resolve-hostnames yes",
            "sentinel announce-hostnames yes",
            f"sentinel monitor mymaster {long_name(0)} 6379 2",
            f"sentinel auth-pass mymaster {PASSWORD}",
            "sentinel down-after-milliseconds mymaster 5000",
            "sentinel failover-timeout mymaster 10000",
        ]
        sentinels = [Server(self, 26379 + n, *options, flags="--sentinel") for n in range(3)]
        for sentinel in sentinels:
            sentinel.await_reply("info sentinel", "slaves=1,sentinels=3")
        return master, sentinels

    def start_cluster(self, endpoint_type):
        """Returns three masters. The fourth node is a replica of the one with the job's key."""
        options = [
            configure_cluster_node(),
            "cluster-node-timeout 5000",
            f"cluster-preferred-endpoint-type {endpoint_type}",
        ]
        nodes = [
            Server(self, 7000 + n, *options, f"cluster-announce-hostname {long_name(n)}")
            for n in range(4)
        ]
        for n, slots in enumerate(["2 16383", "0 0", "1 1"]):
            nodes[n].call(f"cluster set-config-epoch {n + 1}")
            nodes[n].call(f"cluster addslotsrange {slots}")
            nodes[3].call(f"cluster meet 127.0.0.1 {7000 + n}")
        nodes[3].await_reply("cluster replicate " + nodes[0].call("cluster myid").strip(), "OK")
        nodes[3].await_reply("info replication", "master_link_status:up")
        for node in nodes:
            node.await_reply("cluster info", "cluster_state:ok")
            node.await_reply("cluster nodes", "slave")
        return nodes[:3]

    def test_single(self):
        server = Server(self, 6379)
        self.start_job(f"redis://{long_name(0)}")
        self.reconnect_without_first_name_server([server])
        self.finish(self.job)

    def test_sentinel(self):
        master, sentinels = self.start_sentinels()
        options = re.sub(r"(?m)^password_file.*\n", "", example("bitnami"), count=1)
        options = re.sub(r"(?m)^url.*\n", "", options)
        options = options.replace("/run/secrets/rlockd", str(self.directory))
        url = "redis://" + ",".join(f"{long_name(n)}:{26379 + n}" for n in range(3))
        self.start_job(url, options)
        self.reconnect_without_first_name_server([master, *sentinels])
        master.process.kill()
        master.process.wait()
        self.expect_job_holds()
        self.assertIn(f"connected to {long_name(1)}:6380,", self.read_log())
        self.finish(self.job)

    def test_cluster(self):
        masters = self.start_cluster("hostname")
        self.start_job(f"redis://{long_name(0)}:7000", "mode = cluster")
        self.reconnect_without_first_name_server(masters)
        masters[0].process.kill()
        masters[0].process.wait()
        self.expect_job_holds()
        self.assertIn(f"connected to {long_name(3)}:7003,", self.read_log())
        self.finish(self.job)

    def test_cluster_of_addresses_needs_no_name_server(self):
        self.configure_resolver("rlockd", [self.first, self.second], LONGEST_TIMEOUTS)
        masters = self.start_cluster("ip")
        self.first.answer = self.second.answer = None
        self.start_job("redis://redis.test:7000,127.0.0.1:7000", "mode = cluster")
        masters[0].process.kill()
        masters[0].process.wait()
        self.expect_job_holds()
        self.finish(self.job)

    def test_cluster_failover_needs_only_the_new_masters_name(self):
        self.configure_resolver("rlockd", [self.first, self.second], LONGEST_TIMEOUTS)
        masters = self.start_cluster("hostname")
        self.start_job(f"redis://{long_name(0)}:7000", "mode = cluster")
        self.first.ignored_names = self.second.ignored_names = [long_name(n) for n in range(3)]
        masters[0].process.kill()
        masters[0].process.wait()
        self.expect_job_holds()
        self.finish(self.job)

    def test_search_list(self):
        """As in a pod, each domain of the list costs another timeout."""
        search = "search a.invalid b.invalid\noptions ndots:5"
        self.configure_resolver("rlockd", [self.first, self.second], search)
        self.first.answer = None
        Server(self, 6379)
        self.start_host("redis://redis.test")

    def test_lost_query(self):
        """Another lookup succeeds before the first one turns to the second name server."""
        self.configure_resolver("rlockd", [self.first, self.second], LONGEST_TIMEOUTS)
        server = Server(self, 6379)
        host = self.start_host("redis://redis.test")
        self.first.answer = self.second.answer = None
        server.drop_clients()
        wait_until(lambda: self.first.n_ignored > 0)
        self.first.answer = "127.0.0.1"
        host.await_locks()
        self.assertEqual(self.second.n_ignored, 0)

    def test_old_address_is_not_used(self):
        old, new = Server(self, 6379), Server(self, 6379, address="127.0.0.2")
        host = self.start_host("redis://redis.test")
        self.first.answer, self.second.answer = None, "127.0.0.2"
        old.drop_clients()
        host.run("rlock take -w 60 --for 10m moved")
        self.assertEqual([server.call("exists moved") for server in (old, new)], ["0\n", "1\n"])

    def test_two_addresses(self):
        """A master beside its replica and a dead address is fine, but a second master is not."""
        Server(self, 6379)
        other = Server(self, 6379, "replicaof 127.0.0.1 6379", address="127.0.0.2")
        self.first.answer = "127.0.0.1 127.0.0.3 127.0.0.2"
        host = self.start_host("redis://redis.test")
        other.call("replicaof no one")
        host.kill_daemon()
        host.start_daemon()
        self.assertIn("more than one master", host.run("rlock run -w 3 job true", 69))
        other.process.kill()
        host.await_locks()

    def test_replacement_and_shutdown_wait_for_no_lookup(self):
        self.configure_resolver("rlockd", [self.first, self.second], LONGEST_TIMEOUTS)
        server = Server(self, 6379)
        host = self.start_host("redis://redis.test")
        self.first.answer = self.second.answer = None
        server.drop_clients()
        wait_until(lambda: self.first.n_ignored > 0)
        host.run("rlock admin replace")
        wait_until(lambda: "lookup of the host name" in host.run("rlock ping --redis", 69))
        host.daemon.terminate()
        self.assertEqual(host.daemon.wait(60), 0)

    def test_long_name_hides_no_error(self):
        server = Server(self, 6379, "maxmemory 100mb", "maxmemory-policy volatile-lru")
        host = self.start_host(f"redis://{long_name(0)}")
        self.assertIn(f"-h {long_name(0)} -p 6379 ", host.run("rlock doctor", 1))

        server.call(f"replicaof {long_name(1)} 6380")
        server.drop_clients()
        wait_until(lambda: f"the master is {long_name(1)}:6380)" in self.read_log())

        self.password_file.write_text("wrong")
        wait_until(lambda: f"{long_name(0)}:6379 (WRONGPASS" in self.read_log())
        # That line can come from the connection for messages, which fails independently.
        wait_until(lambda: "0.test:6379 (WRONGPASS" in host.run("rlock run -n job true", 69))


if __name__ == "__main__":
    unittest.main()
