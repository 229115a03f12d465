# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of Configuration, and daemons that get their options from the environment."""

import json
import signal
import socket
import unittest
from urllib.parse import quote

from examples import example
from hosts import Stage, wait_until

PASSWORD_MAX = 16384
ANY_RIGHT = "~* &* +@all"


def token(letter, length):
    """Has the characters of base64 and of the signed URLs that AWS uses as tokens."""
    return (f"s3cret{letter}/+=?&%" * length)[:length]


class Container(Stage):
    """The daemon has its options in variables. Its file only keeps it from other servers."""

    def setUp(self):
        super().setUp()
        self.log = self.directory / "rlockd.log"
        self.socket = str(self.directory / "rlockd.sock")
        self.base = f"[listen]\nsocket = unused\n[redis]\nurl = unix://{self.directory}/unused\n"
        self.write("base.conf", self.base)

    def write(self, name, text, mode=0o600):
        """Replaces the file at once, as Kubernetes does."""
        new = self.directory / "new"
        new.write_text(text)
        new.chmod(mode)
        return str(new.replace(self.directory / name))

    def reserve_port(self):
        """Only a server that sets SO_REUSEADDR can use the port until the test ends."""
        holder = socket.socket()
        self.addCleanup(holder.close)
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def redis(self, *words, server="redis"):
        """Returns the first line of the reply."""
        command = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        with socket.socket(socket.AF_UNIX) as connection:
            path = str(self.directory / f"{server}.sock")
            wait_until(lambda: connection.connect_ex(path) == 0)
            connection.sendall(command.encode())
            with connection.makefile() as replies:
                return replies.readline().strip()

    def set_password(self, password, server="redis"):
        rules = ["on", "resetpass", f">{password}", *ANY_RIGHT.split()]
        self.assertEqual(self.redis("ACL", "SETUSER", "app", *rules, server=server), "+OK")

    def start_daemon(self, script="exec rlockd", **variables):
        script = script.replace("exec rlockd", f"exec rlockd -c base.conf 2>{self.log}")
        self.log.write_text("")
        self.daemon = self.start(script, RLOCKD_LISTEN_SOCKET=self.socket, **variables)

    def await_log(self, text, count=1):
        wait_until(lambda: self.log.read_text().count(text) >= count)

    def client(self, script):
        return self.start(script, RLOCK_SOCKET=self.socket)

    def start_job(self):
        job = self.client("rlock run -q -w 60 --connect-wait 60 job sh -c 'echo up; cat'")
        self.expect_line(job, "up")
        return job

    def expect_locks(self):
        self.finish(self.client("rlock run -q -w 60 --connect-wait 60 other true"))
        self.assertNotIn("s3cret", self.log.read_text())

    def call(self, method):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.socket)
            request = {"jsonrpc": "2.0", "id": 1, "method": method}
            connection.sendall(json.dumps(request).encode() + b"\n")
            with connection.makefile() as replies:
                return json.loads(replies.readline())["result"]

    def reconnect(self):
        count = self.call("stats")["redis_connects"]
        self.assertNotEqual(self.redis("CLIENT", "KILL", "USER", "app"), ":0")
        wait_until(lambda: self.call("stats")["redis_connects"] > count)
        self.expect_locks()

    def refusal(self, **variables):
        return self.finish(self.start("rlockd -t -c base.conf", **variables), 1)


class Variables(Container):
    def test_example(self):
        shown = self.finish(
            self.start(example("variables").replace("rlockd ", "rlockd -c base.conf "))
        )
        self.assertRegex(shown, r"url = rediss://redis\S+ +; environment: RLOCKD_REDIS_URL;")
        self.assertNotIn(":password", shown)

    def test_they_outlast_a_reload_and_a_replacement(self):
        _, url = self.start_redis()
        password = token("a", PASSWORD_MAX)
        self.set_password(password)
        url = url.replace("//", f"//app:{quote(password, safe='')}@")
        self.start_daemon(RLOCKD_REDIS_URL=f"{url}?db=2\n", RLOCKD_LEASE_PREFIX="p:")
        job = self.start_job()
        self.await_log("environment: RLOCKD_LISTEN_SOCKET, RLOCKD_REDIS_URL, RLOCKD_LEASE_PREFIX")

        self.write("base.conf", self.base + "[lease]\nprefix = file:\n")
        self.daemon.send_signal(signal.SIGHUP)
        self.await_log("reloaded: nothing has changed")
        self.finish(self.client("rlock admin replace"))
        self.await_log("options from the environment", count=2)
        self.expect_locks()
        self.reconnect()

        report = self.call("doctor")
        self.assertEqual((report["server"]["prefix"], report["server"]["database"]), ("p:", 2))
        self.assertNotIn("config_file", report["setup"])  # no file can override the variables
        self.finish(job)


class LongPasswords(Container):
    def test_longest_in_files_for_redis_and_sentinels(self):
        port, sentinel_port = self.reserve_port(), self.reserve_port()
        self.start_redis(options=f"--bind 127.0.0.1 --port {port}")
        self.write("sentinel.conf", f"sentinel monitor main 127.0.0.1 {port} 1\n")
        self.start(
            f"exec redis-server sentinel.conf --sentinel --bind 127.0.0.1 --port {sentinel_port} "
            "--unixsocket sentinel.sock --logfile sentinel.log"
        )
        self.set_password(token("a", PASSWORD_MAX))
        self.set_password(token("b", PASSWORD_MAX), server="sentinel")
        self.redis("ACL", "SETUSER", "default", "off", server="sentinel")
        self.start_daemon(
            RLOCKD_REDIS_MODE="sentinel",
            RLOCKD_REDIS_URL=f"valkey://app@127.0.0.1:{sentinel_port}",
            RLOCKD_REDIS_PASSWORD_FILE=self.write("a", token("a", PASSWORD_MAX) + "\r\n"),
            RLOCKD_SENTINEL_MASTER="main",
            RLOCKD_SENTINEL_USERNAME="app",
            RLOCKD_SENTINEL_PASSWORD_FILE=self.write("b", token("b", PASSWORD_MAX)),
        )
        self.expect_locks()

    def test_one_byte_more_is_refused(self):
        password = token("a", PASSWORD_MAX + 1)
        for name, value in {
            "RLOCKD_REDIS_URL": f"redis://:{quote(password, safe='')}@127.0.0.1",
            "RLOCKD_REDIS_PASSWORD_FILE": self.write("password", password),
            "RLOCKD_SENTINEL_PASSWORD_FILE": "password",
        }.items():
            message = self.refusal(**{name: value})
            self.assertRegex(message, f"{name}: .* {PASSWORD_MAX} bytes")
            self.assertNotIn("s3cret", message)


class MountedSecrets(Container):
    def entry_point(self):
        script = example("mounted-secret").replace("sleep 10", "sleep 0.1")
        script = script.replace("/tmp/", f"{self.directory}/copy-")
        return script.replace("/run/secrets/", f"{self.directory}/")

    def test_token_is_replaced_while_a_lock_is_held(self):
        _, url = self.start_redis()
        self.set_password(token("a", 4000))
        secret = self.write("redis-password", token("a", 4000), 0o444)
        self.assertIn("install -m 600", self.refusal(RLOCKD_REDIS_PASSWORD_FILE=secret))
        self.start_daemon(self.entry_point(), RLOCKD_REDIS_URL=url, RLOCKD_REDIS_USERNAME="app")
        job = self.start_job()

        self.set_password(token("b", 4000))
        self.write("redis-password", token("b", 4000), 0o444)
        copy = self.directory / "copy-redis-password"
        self.finish(self.start(f"until grep -qs s3cretb {copy}; do sleep 0.01; done"))
        self.reconnect()
        self.finish(job)


class Certificates(Container):
    def issue(self, name, subject, options=""):
        self.finish(
            self.start(
                "openssl req -x509 -days 1 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
                f"-subj '/CN={subject}' -keyout {name}.key -out {name}.pem {options}"
            )
        )

    def start_tls_redis(self, options="--tls-auth-clients no"):
        port = self.reserve_port()
        self.start_redis(
            options=f"--bind 127.0.0.1 --port 0 --tls-port {port} --tls-cert-file server.pem "
            f"--tls-key-file server.key {options}"
        )
        self.redis("PING")
        return f"127.0.0.1:{port}"

    def follow_the_remedy(self, name):
        address = self.start_tls_redis()
        variables = {"RLOCKD_REDIS_URL": f"valkeys://{address}?ssl_cert_reqs=none"}
        self.assertRegex(self.refusal(**variables), r"\[tls\] ca_file.*\[tls\] server_name")
        script = example("self-signed").replace("redis.example.net:6379", address)
        self.assertIn(name, self.finish(self.start(script)))

        variables = {"RLOCKD_REDIS_URL": f"valkeys://{address}?ssl_cert_reqs=required"}
        for error, variable, value in [
            ("unknown authority", "RLOCKD_TLS_CA_FILE", "redis-ca.pem"),
            ("is not for 127.0.0.1", "RLOCKD_TLS_SERVER_NAME", name),
        ]:
            self.start_daemon(**variables)
            self.await_log(error)
            self.daemon.terminate()
            self.finish(self.daemon)
            variables[variable] = value
        self.start_daemon(**variables)
        self.expect_locks()

    def test_self_signed_with_only_a_common_name(self):
        self.issue("server", "Some Redis")
        self.follow_the_remedy("Some Redis")

    def test_chain_with_a_private_root_and_a_wildcard(self):
        self.issue("root", "Root")
        options = "-CA root.pem -CAkey root.key -addext 'subjectAltName=DNS:*.redis.example'"
        self.issue("server", "Server", options)
        self.finish(self.start("cat root.pem >>server.pem"))
        self.follow_the_remedy("*.redis.example")

    def test_mounted_key(self):
        self.issue("server", "Server", "-addext subjectAltName=IP:127.0.0.1")
        self.issue("client", "Client")
        (self.directory / "client.key").chmod(0o444)
        address = self.start_tls_redis("--tls-ca-cert-file client.pem")
        variables = {
            "RLOCKD_REDIS_URL": f"redis://{address}?ssl=true",
            "RLOCKD_TLS_CA_FILE": "server.pem",
            "RLOCKD_TLS_CERT_FILE": "client.pem",
        }
        self.assertIn("install -m 600", self.refusal(RLOCKD_TLS_KEY_FILE="client.key", **variables))
        script = "install -m 600 client.key copy; RLOCKD_TLS_KEY_FILE=copy exec rlockd"
        self.start_daemon(script, **variables)
        self.expect_locks()


if __name__ == "__main__":
    unittest.main()
