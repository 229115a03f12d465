# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: dashboard.py PORT TITLE

Runs all queries of the dashboard in the Prometheus on that port, and prints the legends of the
series in the panel with that title, sorted, in one line. The title "first row" stands for all
panels at the top, and each of their legends follows its panel's title.
"""

import json
import re
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlencode

DASHBOARD = Path(__file__).resolve().parents[3] / "conf" / "rlockd.dashboard.json"


def query(port: int, expression: str) -> list[dict[str, str]]:
    """Returns the labels of each series."""
    expression = expression.replace("$instance", ".*").replace("$__rate_interval", "1h")
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", "/api/v1/query?" + urlencode({"query": expression}))
        reply = json.load(connection.getresponse())
    if reply["status"] != "success":
        sys.exit(f"{expression}: {reply['error']}")
    return [series["metric"] for series in reply["data"]["result"]]


def format_legend(template: str, labels: dict[str, str]) -> str:
    return re.sub(r"{{(\w+)}}", lambda match: labels.get(match[1], ""), template).strip()


def main(port: int, title: str) -> None:
    shown: dict[str, list[str]] = {"first row": []}
    for panel in json.loads(DASHBOARD.read_text("utf-8"))["panels"]:
        legends = sorted(
            format_legend(target["legendFormat"], labels)
            for target in panel["targets"]
            for labels in query(port, target["expr"])
        )
        shown[panel["title"]] = legends
        if panel["gridPos"]["y"] == 0:
            shown["first row"] += [f"{panel['title']}: {legend}" for legend in legends]
    print("; ".join(shown[title]))


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
