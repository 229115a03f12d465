# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Lists the metrics of daemon/base/stats.def, without running the daemon.

to_man.py inserts the list into rlockd-metrics(7). Called as a program, this file prints the name
and the help text of each metric. daemon/clients/status/metrics.h has the rules for the names.
"""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass
from pathlib import Path

STATS = Path(__file__).resolve().parents[1] / "base" / "stats.def"
COMMENT_OR_ROW = re.compile(r"^/\*\* ((?s:.*?)) \*/$|^([A-Z_]+\(.*)$", re.MULTILINE)
ROW = re.compile(r'(\w+)\(([\w, ]+), "(.*)"\)')

# By the macro, or by the kind of a STAT: the name, the type and the labels. {0} and {1} are the
# row's first arguments.
FORMS = {
    "COUNTER": ("rlockd_{0}_total", "counter", ""),
    "GAUGE": ("rlockd_{0}", "gauge", ""),
    "TIME": ("rlockd_{0}_seconds", "gauge", ""),
    "PARTS": ("rlockd_{0}_total", "counter", "{1}"),
    "GAUGES": ("rlockd_{0}", "gauge", "{1}"),
    "HISTOGRAM": ("rlockd_{0}_seconds", "histogram", ""),
    "OF_USER": ("rlockd_user_{0}", "gauge", "uid"),
    "USER_INFO": ("rlockd_user_{0}", "gauge", "uid,user"),
    "OF_JOB": ("rlockd_job_{1}", "gauge", "key"),
}


@dataclass
class Metric:
    name: str
    type: str
    labels: str
    help: str


def parse_row(row: str) -> Metric:
    match = ROW.fullmatch(row)
    if match is None:
        sys.exit(f"list_metrics: cannot parse this row of {STATS}: {row}")
    macro, arguments = match[1], match[2].split(", ")
    name, metric_type, labels = FORMS[arguments[1] if macro == "STAT" else macro]
    name = name.format(*arguments)
    name = name.replace("_total_total", "_total").replace("_ms_seconds", "_seconds")
    return Metric(name, metric_type, labels.format(*arguments), match[3])


def as_definition(metric: Metric, note: str) -> str:
    labels = f"{{{metric.labels}}}" if metric.labels else ""
    sentence = metric.help[0].upper() + metric.help[1:].replace("_", r"\_")
    return f"`{metric.name}{labels}` ({metric.type})\n: {sentence}. {note}".rstrip()


def as_markdown() -> str:
    blocks = []
    note = ""
    for comment, row in COMMENT_OR_ROW.findall(STATS.read_text(encoding="utf-8")):
        text = re.sub(r"\n \* ?", "\n", comment)
        if row:
            blocks.append(as_definition(parse_row(row), note))
            note = ""
        elif text.startswith("#"):
            blocks.append(text)
        else:
            note = text.replace("\n", " ")
    return "\n\n".join(blocks)


def main() -> None:
    for _comment, row in COMMENT_OR_ROW.findall(STATS.read_text(encoding="utf-8")):
        if row:
            metric = parse_row(row)
            print(metric.name, metric.help)


if __name__ == "__main__":
    main()
