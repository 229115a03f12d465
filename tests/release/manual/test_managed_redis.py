# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests "Managed services and other servers" of redis.md with imitations of services."""

import os
import random
import re
import socket
import subprocess
import sys
import unittest
from contextlib import suppress

from examples import TOP
from hosts import Host, Stage, wait_until

# The built-in access policies of Azure Cache for Redis, as `az redis access-policy list` has them.
AZURE_POLICIES = {
    "Data Owner": "+@all allkeys",
    "Data Contributor": "+@all -@dangerous +cluster|info +cluster|nodes +cluster|slots allkeys",
}


def run_outage(outage, settings):
    return subprocess.run(
        [sys.executable, "-B", TOP / "tests/system/slow_redis/outage.py", outage, settings],
        env={**os.environ, "PYTHONPATH": str(TOP / "tests/stress/longlife")},
        stderr=subprocess.PIPE,
        text=True,
    )


class TestOutage(unittest.TestCase):
    def check_jobs_survive(self, outage):
        result = run_outage(outage, "")
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_jobs_survive_refused_connections(self):
        self.check_jobs_survive("refused")

    def test_jobs_survive_silence(self):
        self.check_jobs_survive("silent")

    def test_jobs_survive_a_failover(self):
        self.check_jobs_survive("failover")

    def test_jobs_survive_a_data_loss(self):
        self.check_jobs_survive("empty")

    def test_no_job_survives_with_a_short_ttl(self):
        result = run_outage("refused", "[lease]\nttl = 30s\n")
        self.assertIn("\n0 of 10 jobs have survived", result.stderr)


def table_row(product):
    lines = (TOP / "daemon/docs/redis.md").read_text("utf-8").splitlines()
    (row,) = (line for line in lines if line.startswith(f"| {product}"))
    return row


def note_on(product):
    page = (TOP / "daemon/docs/redis.md").read_text("utf-8")
    (note,) = re.findall(rf"^- \*\*{product}:\*\*(.*\n(?:  .*\n)*)", page, re.MULTILINE)
    return " ".join(note.split())


def free_cluster_port():
    """Returns a port outside the ephemeral range. Its cluster bus, 10000 higher, is free too."""
    while True:
        port = random.randrange(10000, 20000)
        with socket.socket() as server, socket.socket() as bus, suppress(OSError):
            server.bind(("127.0.0.1", port))
            bus.bind(("127.0.0.1", port + 10000))
            return port


class TestRows(Stage):
    def redis_cli(self, command):
        return self.finish(self.start(f"redis-cli -s redis.sock {command}"))

    def start_azure_cluster(self):
        """The node announces its IP address, but its certificate is only for the name localhost."""
        self.finish(
            self.start(
                "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "
                "-subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key -out cert"
            )
        )
        port = free_cluster_port()
        self.start_redis(
            options=f"--bind 127.0.0.1 --port 0 --tls-port {port} --tls-auth-clients no "
            "--tls-cert-file cert --tls-key-file key --tls-ca-cert-file cert --tls-cluster yes "
            "--cluster-enabled yes --cluster-announce-ip 127.0.0.1"
        )
        self.assertEqual(self.redis_cli("cluster addslots $(seq 0 16383)"), "OK\n")
        wait_until(lambda: "cluster_state:ok" in self.redis_cli("cluster info"))
        return f"rediss://localhost:{port}"

    def test_azure_cluster_grants_a_lock(self):
        url = self.start_azure_cluster()
        for number, product in enumerate(["Azure Cache", "Azure Managed"]):
            with self.subTest(product):
                settings = f"mode = cluster\n[tls]\nca_file = {self.directory}/cert\n"
                if "`tls.server_name`" in table_row(product):
                    settings += "server_name = localhost\n"
                host = Host(self, f"host{number}", url, settings)
                self.assertEqual(host.run("rlock run -q job echo granted"), "granted\n")

    def test_azure_policy_allows_what_the_daemon_needs(self):
        """The first policy that the note names is its advice, and the second one its warning."""
        advised, unfit = re.findall("|".join(AZURE_POLICIES), note_on("Azure Cache"))
        _, url = self.start_redis()

        def denials(policy):
            user = policy.replace(" ", "")
            rules = " ".join(f"'{rule}'" for rule in AZURE_POLICIES[policy].split())
            self.assertEqual(self.redis_cli(f"acl setuser {user} on '>token' {rules}"), "OK\n")
            self.redis_cli(f"acl setuser {user} allchannels")  # the default of Azure's Redis 6.0
            password = self.directory / "token"
            password.write_text("token")
            password.chmod(0o600)
            Host(self, user, url, f"username = {user}\npassword_file = {password}\n")
            return self.redis_cli("acl log").split()

        self.assertEqual(denials(advised), [])
        self.assertIn("info", denials(unfit))


unittest.main()
