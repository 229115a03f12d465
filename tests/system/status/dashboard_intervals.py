# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: dashboard_intervals.py PORT

Tests the dashboard with promtool, at the usual scrape intervals. The series are those of the real
daemon whose metrics are on that port. It must hold a lock, and know a job with --overdue that has
succeeded. Each scenario continues these series for an hour.
"""

import json
import re
import subprocess
import sys
import tempfile
import unittest
from contextlib import closing
from http.client import HTTPConnection

import grafana

SCRAPE_INTERVALS_S = [15, 60]
PANEL_INTERVALS_S = [15, 30, 600]  # for up to three hours, also in a narrow window, and for a week
HOUR_S = 3600
INSTANCE = "[fd00::1]:9477"
PROBLEMS = "Problems (normally empty)"

# For each query of that panel: the metric that shows the problem, and its value during the problem.
PROBLEM_VALUES = {
    "A": ("rlockd_lost_total", 1),
    "B": ("rlockd_at_risk_total", 1),
    "C": ("rlockd_fences_unusable_total", 1),
    "D": ("rlockd_redis_up", 0),
    "E": ("rlockd_jobs_terminated_total", 1),
    "F": ("rlockd_recovering", 1),
    "G": ("rlockd_stalled", 1),
    "H": ("rlockd_redis_refusing", 1),
    "I": ("up", 0),
}


def scrape(port):
    """Returns the name, labels and value of each series, as Prometheus stores it."""
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode() + "up 1\n"
    return [
        (name, f'{{job="rlockd",instance="{INSTANCE}",{labels}}}', float(value))
        for name, labels, value in re.findall(r"^(\w+)(?:{(.*)})? (\S+)$", text, re.MULTILINE)
    ]


def is_counter(name):
    return name.endswith(("_total", "_bucket", "_count", "_sum"))


def as_scraped(name, value, time_s):
    return value


def expect(query, value, at_s=HOUR_S):
    """The query has one series without labels, or none if the value is None."""
    samples = [] if value is None else [{"labels": "{}", "value": value}]
    return {"expr": query, "eval_time": f"{at_s}s", "exp_samples": samples}


def count_points(target, panel_interval_s):
    """Returns a query for the number of points that the graph has in the last half hour. A subquery
    aligns its steps as Grafana does. Its range ends between two steps."""
    query = grafana.expand(target, [INSTANCE], panel_interval_s)
    step_s = grafana.step_s(target, panel_interval_s)
    return f"count_over_time(group({query})[30m:{step_s}s] offset 1s)"


def panel_named(title):
    (panel,) = (panel for panel in grafana.PANELS if panel["title"] == title)
    return panel


class Dashboard(unittest.TestCase):
    def check(self, value_at, expectations, has_rules=True):
        """value_at(name, scraped value, time) is a series' value, or None if it has none."""
        for interval_s in SCRAPE_INTERVALS_S:
            series = []
            for name, labels, scraped in SERIES:
                values = (value_at(name, scraped, at) for at in range(0, HOUR_S + 1, interval_s))
                text = " ".join("_" if value is None else str(value) for value in values)
                series.append({"series": name + labels, "values": text})
            test = {
                "interval": f"{interval_s}s",
                "input_series": series,
                "promql_expr_test": expectations,
            }
            rules = [str(grafana.CONF / "rlockd.rules.yml")] if has_rules else []
            with tempfile.NamedTemporaryFile("w") as file:
                json.dump({"rule_files": rules, "tests": [test]}, file)
                file.flush()
                command = ["promtool", "test", "rules", file.name]
                result = subprocess.run(command, capture_output=True, text=True)
            with self.subTest(scrape_interval_s=interval_s):
                self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def test_each_graph_of_a_busy_daemon_has_all_its_points(self):
        def busy(name, value, time_s):
            return value + time_s if is_counter(name) else value

        expectations = [
            expect(count_points(target, interval_s), 1800 // grafana.step_s(target, interval_s))
            for panel in grafana.PANELS
            if panel not in grafana.FIRST_ROW and panel["title"] != PROBLEMS
            for target in panel["targets"]
            for interval_s in PANEL_INTERVALS_S
        ]
        self.check(busy, expectations)

    def test_each_problem_shows_even_if_only_one_scrape_sees_it(self):
        for target in panel_named(PROBLEMS)["targets"]:
            metric, bad = PROBLEM_VALUES[target["refId"]]

            def once(name, value, time_s):
                is_bad = time_s >= 2520 if is_counter(name) else time_s == 2520
                return bad if name == metric and is_bad else value

            queries = [count_points(target, interval_s) for interval_s in PANEL_INTERVALS_S]
            expectations = [expect(f"group({query})", 1) for query in queries]
            self.check(once, expectations, has_rules=False)

    def test_healthy_daemon_has_no_problems(self):
        targets = panel_named(PROBLEMS)["targets"]
        self.check(as_scraped, [expect(count_points(target, 15), None) for target in targets])

    def check_first_row(self, value_at, colors, has_rules=True):
        """Checks the color of the worst value in each panel. Without a value, it is orange."""
        expectations = []
        for panel, color in zip(grafana.FIRST_ROW, colors.split(), strict=True):
            value = {"orange": None, "green": 0, "red": 1}[color]
            self.assertEqual(grafana.color(panel, value), color)
            queries = [grafana.expand(target, [INSTANCE]) for target in panel["targets"]]
            worst = " or ".join(f"max({query}) == {n}" for n in [1, 0] for query in queries)
            expectations += [expect(worst, value, HOUR_S - ago_s) for ago_s in [0, 1, 37]]
        self.check(value_at, expectations, has_rules)

    def test_first_row_is_green_if_all_is_well(self):
        def without_jobs(name, value, time_s):
            return None if name.startswith("rlockd_job_") else value

        self.check_first_row(as_scraped, "green green green green")
        self.check_first_row(without_jobs, "green green green green")
        self.check_first_row(without_jobs, "orange orange green red", has_rules=False)

    def test_first_row_names_a_failed_and_overdue_job(self):
        def failed(name, value, time_s):
            times = {"last_success": 1, "first_request": 1, "failure": 2}
            return times.get(re.sub("rlockd_job_|_timestamp_seconds", "", name), value)

        self.check_first_row(failed, "red red green green")

    def test_first_row_is_not_green_without_data(self):
        def never_scraped(name, value, time_s):
            return None

        def no_longer_scraped(name, value, time_s):
            return value if time_s < 1800 else None

        def down(name, value, time_s):
            return 0 if name == "up" else None

        def without_redis(name, value, time_s):
            if name.startswith("rlockd_job_"):
                return None
            return 0 if name == "rlockd_redis_up" else value

        self.check_first_row(never_scraped, "orange orange red orange")
        self.check_first_row(no_longer_scraped, "orange orange red orange")
        self.check_first_row(down, "orange orange red orange")
        self.check_first_row(without_redis, "orange orange green red")
        self.check_first_row(as_scraped, "orange orange green red", has_rules=False)


SERIES = scrape(int(sys.argv.pop(1)))
unittest.main()
