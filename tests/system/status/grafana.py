# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Does with the dashboard what Grafana does, with the default settings of a data source.

The formulas are those of Grafana's data source for Prometheus (pkg/promlib/models/query.go).
"""

import json
import re
from pathlib import Path

CONF = Path(__file__).resolve().parents[3] / "conf"
PANELS = json.loads((CONF / "rlockd.dashboard.json").read_text("utf-8"))["panels"]
FIRST_ROW = [panel for panel in PANELS if panel["gridPos"]["y"] == 0]

# The scrape interval that Grafana assumes, and its step for a short time range.
DEFAULT_INTERVAL_S = 15


def minimum_step_s(target):
    text = target.get("interval", f"{DEFAULT_INTERVAL_S}s")
    return int(text[:-1]) * {"s": 1, "m": 60}[text[-1]]


def step_s(target, panel_interval_s):
    """The panel's interval is the time range divided by the panel's width in pixels."""
    return max(panel_interval_s, minimum_step_s(target))


def expand(target, instances, panel_interval_s=DEFAULT_INTERVAL_S):
    """Returns the target's query while all instances are selected."""
    scrape_s = minimum_step_s(target)
    rate_interval_s = max(panel_interval_s + scrape_s, 4 * scrape_s)
    selected = "|".join(re.escape(name).replace("\\", "\\\\") for name in instances)
    query = target["expr"].replace("$__rate_interval", f"{rate_interval_s}s")
    return query.replace("$instance", f"({selected})")


def color(panel, value):
    """A panel without data, whose value is None, has the color of its lowest threshold."""
    base, *steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
    reached = [step for step in steps if value is not None and value >= step["value"]]
    return [base, *reached][-1]["color"]
