# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Follows "Moving to another Redis" in daemon/docs/redis.md while a job holds a lock."""

import socket
import unittest

from hosts import Host, Stage, wait_until


class TestMove(Stage):
    def reserve_port(self):
        """See tests/lib/port.h."""
        reservation = socket.socket()
        self.addCleanup(reservation.close)
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def ask_new_redis(self, command):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.directory / "new.sock"))
            connection.sendall(f"{command}\r\nQUIT\r\n".encode())
            with connection.makefile() as replies:
                return replies.read()

    def test_the_lock_moves_with_its_holder(self):
        port = self.reserve_port()
        options = f"--bind 127.0.0.1 --port {port} --repl-diskless-sync-delay 0"
        old, old_url = self.start_redis("old", options)
        _, new_url = self.start_redis("new")
        one, two = Host(self, "one", old_url), Host(self, "two", old_url)
        self.provide_job("job")
        job = one.start("rlock run key job")
        self.expect_line(job, "job")

        self.ask_new_redis(f"REPLICAOF 127.0.0.1 {port}")
        wait_until(lambda: "master_link_status:up" in self.ask_new_redis("INFO replication"))
        for host in [one, two]:
            host.configure(new_url)
        old.terminate()
        old.wait()
        self.ask_new_redis("REPLICAOF NO ONE")
        for host in [two, one]:
            host.daemon.terminate()
            host.daemon.wait()
            host.start_daemon()
        for host in [two, one]:
            host.await_locks()

        two.run("rlock run -n key true", status=1)
        self.finish(job)
        two.await_free("key")
        two.run("rlock run -n key true")


unittest.main()
