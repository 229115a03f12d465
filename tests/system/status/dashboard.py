# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: dashboard.py PORT TITLE

Runs all queries of the dashboard in the Prometheus on that port, and prints the legends of the
series in the panel with that title, sorted, in one line. The title "first row" stands for all that
is not green in the panels at the top, and each of their legends follows its panel's title.
"""

import json
import re
import sys
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlencode

import grafana


def query(port: int, expression: str) -> list[tuple[dict[str, str], float]]:
    """Returns the labels and the value of each series."""
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", "/api/v1/query?" + urlencode({"query": expression}))
        reply = json.load(connection.getresponse())
    if reply["status"] != "success":
        sys.exit(f"{expression}: {reply['error']}")
    return [(series["metric"], float(series["value"][1])) for series in reply["data"]["result"]]


def format_legend(template: str, labels: dict[str, str]) -> str:
    return re.sub(r"{{(\w+)}}", lambda match: labels.get(match[1], ""), template).strip()


def main(port: int, title: str) -> None:
    instances = [labels["instance"] for labels, _ in query(port, 'up{job="rlockd"}')]
    shown: dict[str, list[str]] = {"first row": []}
    for panel in grafana.PANELS:
        series = sorted(
            (format_legend(target["legendFormat"], labels), value)
            for target in panel["targets"]
            for labels, value in query(port, grafana.expand(target, instances))
        )
        shown[panel["title"]] = [legend for legend, _ in series]
        if panel in grafana.FIRST_ROW:
            shown["first row"] += [
                f"{panel['title']}: {legend}"
                for legend, value in series or [("no data", None)]
                if grafana.color(panel, value) != "green"
            ]
    print("; ".join(shown[title]))


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
