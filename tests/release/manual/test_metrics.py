# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Follows daemon/docs/metrics.md with real hosts and a real Prometheus. Its alerts fire without
their delays, unless $RLOCK_TEST_REAL_TIME is set. tests/lint/*alerts*.yml test these delays.
Also compares the list of metrics in the man page with those of a daemon."""

import itertools
import json
import os
import re
import shutil
import socket
import threading
import time
import unittest
from datetime import datetime, timezone
from http.server import BaseHTTPRequestHandler, HTTPServer

from examples import TOP, example
from hosts import Host, Stage, wait_until

FAST = "global: {scrape_interval: 500ms, evaluation_interval: 200ms}\n"
IS_REAL_TIME = "RLOCK_TEST_REAL_TIME" in os.environ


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
class PrometheusStage(Stage):
    def reserve_address(self):
        """See tests/lib/port.h."""
        reservation = socket.socket()
        self.addCleanup(reservation.close)
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reservation.getsockname()[1]}"

    def start_prometheus(self, configuration):
        """It drops an alert while it has not yet discovered the Alertmanager, so it must soon send
        the alert again."""
        rules = (TOP / "conf/rlockd.rules.yml").read_text("utf-8")
        if not IS_REAL_TIME:
            rules = re.sub(r"(?m)^ +for: .*\n", "", rules)
            rules = rules.replace("daemons[2m]", "daemons[3s]").replace("> 120", "> 0")
            configuration = FAST + configuration
        (self.directory / "rlockd.rules.yml").write_text(rules)
        (self.directory / "prometheus.yml").write_text(configuration)
        self.prometheus = self.reserve_address()
        self.start(
            "TZ=UTC exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data "
            f"--web.listen-address={self.prometheus} --rules.alert.resend-delay=15s "
            "2>prometheus.log"
        )

    def await_result(self, query, text):
        command = f"promtool query instant http://{self.prometheus} '{query}' || true"
        wait_until(lambda: text in self.finish(self.start(command)))


class TestAlertsForJobs(PrometheusStage):
    def start_alertmanager(self):
        server = HTTPServer(("127.0.0.1", 0), Alertmanager)
        server.alerts = self.alerts = []
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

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


class TestAlertsForExclusion(PrometheusStage):
    """Each case is a job of the same Prometheus."""

    NEW_ALERTS = 'ALERTS{alertname=~"RlockdHostsSplit|RlockdRedisUnsafe", alertstate="firing"}'

    def add_hosts(self, job, n_hosts, url, configuration=""):
        hosts = []
        for _ in range(n_hosts):
            address = self.reserve_address()
            self.targets.setdefault(job, []).append(address)
            name = f"host{address.partition(':')[2]}"
            hosts.append(Host(self, name, url, f"{configuration}[metrics]\nlisten = {address}\n"))
        return hosts

    def add_split_hosts(self, cause, n_apart):
        job = f"{cause}-{n_apart}"
        _, url = self.start_redis(job)
        self.add_hosts(job, 4 - n_apart, url)
        if cause == "prefix":
            self.add_hosts(job, n_apart, url, "[lease]\nprefix = locks:\n")
        elif cause == "database":
            self.add_hosts(job, n_apart, f"{url}?db=1")
        else:
            self.add_hosts(job, n_apart, self.start_redis(f"{job}-other")[1])
        return f"RlockdHostsSplit {job}"

    def alerts(self, query):
        command = f"promtool query instant -o json http://{self.prometheus} '{query}' || echo []"
        result = json.loads(self.finish(self.start(command)).splitlines()[-1])
        return {"{alertname} {job}".format(**series["metric"]) for series in result}

    def test_only_split_hosts_and_an_unsafe_redis_raise_an_alert(self):
        self.targets = {}
        splits = itertools.product(["prefix", "database", "server"], [1, 2])
        expected = {self.add_split_hosts(*split) for split in splits}
        _, url = self.start_redis("cache", "--port 0 --maxmemory 1g --maxmemory-policy allkeys-lru")
        self.add_hosts("cache", 1, url)
        _, url = self.start_redis("blind", "--port 0 --rename-command INFO hidden")
        self.add_hosts("blind", 1, url)
        expected.add("RlockdRedisUnsafe blind")

        _, url = self.start_redis("shared")
        rolling = self.add_hosts("rolling", 8, url)
        self.add_hosts("staging", 2, url, "[lease]\nprefix = staging:\n")
        _, url = self.start_redis("recovery")
        dead, *_ = self.add_hosts("recovery", 4, url)
        jobs = [
            {"job_name": job, "static_configs": [{"targets": targets}]}
            for job, targets in self.targets.items()
        ]
        self.start_prometheus(f"rule_files: [rlockd.rules.yml]\nscrape_configs: {json.dumps(jobs)}")

        if not IS_REAL_TIME:
            self.await_result("count(rlockd_sharing_daemons > 0)", "=> 40 ")
            wait_until(lambda: self.alerts(self.NEW_ALERTS) == expected)
            return
        # For ten minutes, one host is always down. Another dies, and then Redis loses its data
        # three times, the second time during a recovery.
        for step, host in zip(range(24), itertools.cycle(rolling)):
            host.daemon.terminate()
            host.daemon.wait()
            if step == 8:
                dead.kill_daemon()
            if step in [8, 12, 18]:
                self.finish(self.start("redis-cli -s recovery.sock flushall"))
            time.sleep(25)
            host.start_daemon()
        self.assertEqual(self.alerts(f"last_over_time({self.NEW_ALERTS}[1h])"), expected)


class TestManPage(Stage):
    """Both functions return a (name, type, labels, help text in lower case) for each metric."""

    def listed_metrics(self):
        self.provide_make("VERSION=1.0")
        self.finish(self.start("make man"))
        roff = (self.directory / "build/man/rlockd-metrics.7").read_text("utf-8")
        text = re.sub(r"\\f[A-Z]|\\&", "", roff)
        text = re.sub(r"(?m)^\..*\n", "", text).replace("\\(aq", "'").replace("\\(cq", "'")
        entries = re.findall(r"(?m)^(rlockd_\w+)(?:\{(.*)\})? \((\w+)\)\n+([^.]*)", text)
        return [(name, kind, labels, words.lower()) for name, labels, kind, words in entries]

    def exported_metrics(self):
        """The gauges of jobs exist only if one job is monitored and one was forgotten."""
        host = Host(self, "one", self.start_redis()[1])
        host.run("rlock jobs --forget retired", status=1)
        host.run("rlock run --overdue 1h backup true")
        host.run("rlock jobs backup")  # waits for the record
        text = host.run("rlock stats --prometheus")
        metrics = []
        for name, words, kind, sample in re.findall(r"HELP (\w+) (.*)\n# TYPE .* (.*)\n(.*)", text):
            labels = [label for label in re.findall(r'(\w+)="', sample) if label != "le"]
            metrics.append((name, kind, ",".join(labels), words.lower()))
        return metrics

    def test_it_lists_exactly_the_metrics_of_a_daemon(self):
        exported = self.exported_metrics()
        self.assertIn(("rlockd_lost_total", "counter", "reason"), [row[:3] for row in exported])
        self.assertCountEqual(self.listed_metrics(), exported)


unittest.main()
