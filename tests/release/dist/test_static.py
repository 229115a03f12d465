# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the archive's daemon in a root that has no libraries and no shell. The file must run in a
network namespace of its own, as tests/release/test_dist.c starts it."""

import re
import shutil
import sys
import unittest
import urllib.request

from roots import DIST, LONG, TOP, RootStage, wait_until

sys.path.insert(0, str(TOP / "tests/system/names"))

from network import NameServer, start_loopback  # noqa: E402

HOST = "redis.example.net"
URL = f"rediss://{HOST}:6380"
BUNDLES = [
    "etc/ssl/certs/ca-certificates.crt",
    "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "etc/pki/tls/certs/ca-bundle.crt",
    "etc/ssl/ca-bundle.pem",
    "etc/ssl/cert.pem",
    "usr/lib/ssl/cert.pem",
]
UNKNOWN_AUTHORITY = "is from an unknown authority"


def setUpModule():
    start_loopback()
    NameServer("127.0.0.53")


class Archive(RootStage):
    def test_checksums_cover_every_file(self):
        checked = self.shell(f"cd {DIST} && LC_ALL=C sha256sum --check --strict SHA256SUMS")
        self.assertEqual(
            sorted(checked.splitlines()), sorted(f"{p.name}: OK" for p in DIST.glob("rlockd*"))
        )

    def test_notices_cover_every_library(self):
        self.unpack(self.root)
        maps = "".join(path.read_text() for path in DIST.parent.glob("static/*.map"))
        libraries = set(re.findall(r"^(/.*\.a)\(", maps, re.MULTILINE))
        self.assertTrue(any(name.endswith("/libssl.a") for name in libraries))
        self.shell(f"cd {TOP} && tests/lint/notices.sh {' '.join(libraries)}")
        licences = self.root / "share/rlockd/licences"
        sources = dict(line.split("=") for line in (licences / "VERSIONS").read_text().split())
        self.assertLessEqual({"glibc", "libmicrohttpd", "ncurses", "openssl"}, set(sources))
        for source in sources:
            self.assertIn("Copyright", (licences / f"{source}.copyright").read_text("utf-8"))
        self.assertIn("Apache License", (licences / "Apache-2.0").read_text())
        self.assertIn("GNU LESSER", (licences / "LGPL-2.1").read_text())

        version = sources["openssl"].partition("-")[0]
        printed = self.finish(self.start_inside("/sbin/rlockd --version"))
        self.assertRegex(printed, rf"^rlockd \S+ \(static, with OpenSSL {re.escape(version)}\)\n$")


class Daemon(RootStage):
    def setUp(self):
        super().setUp()
        self.unpack(self.root)
        (self.root / "run/rlockd").mkdir(parents=True)
        self.write("etc/hosts", f"127.0.0.1 {HOST}\n")
        self.certificate = self.make_certificate("redis")
        self.start_redis(
            options="--bind 127.0.0.1 --port 0 --tls-port 6380 --tls-auth-clients no "
            "--tls-cert-file redis.pem --tls-key-file redis.key"
        )
        self.configure("")

    def make_certificate(self, name):
        self.shell(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
            f"-subj /CN={name} -addext subjectAltName=DNS:{HOST} "
            f"-keyout {name}.key -out {name}.pem"
        )
        return (self.directory / f"{name}.pem").read_text()

    def configure(self, text):
        self.write("etc/rlockd/rlockd.conf.d/a.conf", f"[redis]\nurl = {URL}\n{text}")

    def rlock(self, arguments):
        return self.finish(self.start_inside(f"/bin/rlock {arguments}"))

    def start_daemon(self, variables=""):
        daemon = self.start_inside("/sbin/rlockd", variables)
        self.await_line(daemon, r"rlockd \S+ \(static, with OpenSSL [\d.]+\) serves")
        return daemon

    def await_line(self, daemon, pattern):
        log = ""
        for line in daemon.stdout:
            log += line
            if re.search(pattern, line):
                return line
        self.fail(f"the daemon has ended: {log}")

    def stop_daemon(self, daemon):
        daemon.terminate()
        self.finish(daemon)

    def connect(self, variables=""):
        """Returns the line of the log with the outcome of the first connection."""
        daemon = self.start_daemon(variables)
        line = self.await_line(daemon, "(?i)redis.*(connected|cannot|unknown|failed)")
        if "connected" in line:
            self.assertIn("\njob ", self.rlock("run -q -w 60 job /bin/rlock list"))
        self.stop_daemon(daemon)
        return line

    def test_trusts_the_bundle_of_each_distribution(self):
        self.assertIn(UNKNOWN_AUTHORITY, self.connect())
        for name in BUNDLES:
            with self.subTest(name):
                bundle = self.write(name, self.certificate)
                self.assertIn("connected", self.connect())
                bundle.unlink()

    def test_chosen_authorities_replace_the_bundle(self):
        self.write(BUNDLES[1], self.certificate)
        self.write("other.pem", self.make_certificate("other"))
        self.assertIn(UNKNOWN_AUTHORITY, self.connect("SSL_CERT_FILE=/other.pem"))
        own_default = self.write(BUNDLES[-1], (self.root / "other.pem").read_text())
        self.assertIn(UNKNOWN_AUTHORITY, self.connect())
        own_default.unlink()
        self.configure("[tls]\nca_file = /other.pem\n")
        self.assertIn(UNKNOWN_AUTHORITY, self.connect())

    def test_finds_the_host_in_dns(self):
        self.write(BUNDLES[0], self.certificate)
        self.write("etc/hosts", "")
        self.write("etc/resolv.conf", "nameserver 127.0.0.53\n")
        self.assertIn("connected", self.connect())

    def test_ignores_the_modules_of_the_host(self):
        self.write(BUNDLES[0], self.certificate)
        self.write("etc/nsswitch.conf", "hosts: resolve\npasswd: sss\ngroup: sss\n")
        self.write("etc/passwd", "root:x:0:0::/:\nalice:x:1000:1000::/:\n")
        self.write("etc/group", "root:x:0:\nstaff:x:50:alice\n")
        self.write(
            "usr/lib/ssl/openssl.cnf",
            "config_diagnostics = 1\nopenssl_conf = init\n[init]\nproviders = providers\n"
            "[providers]\nfips = fips\n[fips]\nactivate = 1\n",
        )
        self.configure("[acl]\nadmin = alice @staff\n")
        self.assertIn("connected", self.connect())

    def test_says_where_names_come_from(self):
        for text in ["[acl]\nadmin = bob", "[acl]\nallow = @ldap web/*", "[listen]\ngroup = ldap"]:
            self.configure(text)
            said = self.finish(self.start_inside("/sbin/rlockd -t"), 1)
            self.assertIn("reads names only from /etc/passwd and /etc/group)", said)

    def test_serves_metrics_and_is_replaced(self):
        self.write(BUNDLES[0], self.certificate)
        self.configure("[metrics]\nlisten = localhost:9477\n")
        daemon = self.start_daemon()
        job = self.start_inside("/bin/rlock run -q -w 60 job /bin/rlock watch job")
        self.assertNotEqual(job.stdout.readline(), "")
        program = self.root / "sbin/rlockd"
        shutil.copy(program, self.root / "new")
        (self.root / "new").rename(program)
        self.rlock("admin replace")
        self.assertTrue(program.samefile(f"/proc/{daemon.pid}/exe"))

        def scrape():
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open("http://127.0.0.1:9477/metrics", timeout=LONG) as response:
                return response.read().decode()

        wait_until(lambda: "\nrlockd_redis_up 1\n" in scrape())
        self.assertIn("\nrlockd_leases_held 1\n", scrape())
        self.assertIsNone(job.poll())
        job.terminate()
        job.wait(LONG)
        self.stop_daemon(daemon)


if __name__ == "__main__":
    unittest.main()
