# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Follows "Setup" and "Alerts for jobs" in daemon/docs/metrics.md with two hosts and a real
Prometheus. tests/lint/*alerts*.yml test how long each alert waits before it fires."""

import json
import re
import shutil
import socket
import threading
import unittest
from datetime import datetime, timezone
from http.server import BaseHTTPRequestHandler, HTTPServer

from examples import TOP, example
from hosts import Host, Stage, wait_until

FAST = "global: {scrape_interval: 500ms, evaluation_interval: 200ms}\n"


class Alertmanager(BaseHTTPRequestHandler):
    """Keeps the alerts that Prometheus sends in the server's list `alerts`."""

    def do_POST(self):
        self.server.alerts += json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def has_ended(alert):
    """The end of an alert that still fires is a minute ahead. Prometheus writes it in UTC."""
    return alert["endsAt"][:19] <= datetime.now(timezone.utc).isoformat()[:19]


@unittest.skipUnless(shutil.which("prometheus") and shutil.which("promtool"), "no Prometheus")
class TestAlertsForJobs(Stage):
    def reserve_address(self):
        """See tests/lib/port.h."""
        reservation = socket.socket()
        self.addCleanup(reservation.close)
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reservation.getsockname()[1]}"

    def start_alertmanager(self):
        server = HTTPServer(("127.0.0.1", 0), Alertmanager)
        server.alerts = self.alerts = []
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

    def start_prometheus(self, configuration):
        """Its alerts fire without their delay. It drops an alert while it has not yet discovered
        the Alertmanager, so it must soon send the alert again."""
        rules = (TOP / "conf/rlockd.rules.yml").read_text("utf-8")
        (self.directory / "rlockd.rules.yml").write_text(re.sub(r"(?m)^ +for: .*\n", "", rules))
        (self.directory / "prometheus.yml").write_text(FAST + configuration)
        self.prometheus = self.reserve_address()
        self.start(
            "TZ=UTC exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data "
            f"--web.listen-address={self.prometheus} --rules.alert.resend-delay=15s "
            "2>prometheus.log"
        )

    def await_result(self, query, text):
        command = f"promtool query instant http://{self.prometheus} '{query}' || true"
        wait_until(lambda: text in self.finish(self.start(command)))

    def notifications(self, name):
        return [alert for alert in self.alerts if alert["labels"]["alertname"] == name]

    def test_alertmanager_learns_of_a_failed_job_and_of_its_retirement(self):
        _, url = self.start_redis()
        configuration = example("metrics-prometheus")
        configuration = configuration.replace("localhost:9093", self.start_alertmanager())
        hosts = []
        for name in ["web1", "web2"]:
            address = self.reserve_address()
            hosts.append(Host(self, name, url, example("metrics-listen").replace(":9477", address)))
            configuration = configuration.replace(f"{name}:9477", address)
        self.start_prometheus(configuration)
        self.await_result("sum(rlockd_redis_up)", "=> 2 ")

        hosts[0].run(example("metrics-fail"), status=1)
        self.await_result("rlockd_job_overdue_after_seconds", 'key="alert-test"')
        wait_until(lambda: self.notifications("RlockdJobFailed"))
        first = self.notifications("RlockdJobFailed")[0]
        self.assertEqual(first["labels"]["key"], "alert-test")
        self.assertFalse(has_ended(first))

        hosts[1].run(example("metrics-forget"))
        wait_until(lambda: has_ended(self.notifications("RlockdJobFailed")[-1]))


unittest.main()
