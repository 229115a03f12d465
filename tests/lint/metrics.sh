#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: metrics.sh [--list]
#
# Checks that the alerts and the dashboard use only metrics that exist, and that each alert has a
# row in rlockd-metrics(7) and a test. If promtool is installed, it tests the alerts with the files
# *alerts*.yml. --list: only prints all metrics, as "name sentence".
set -eu

rows=$(python3 -B daemon/tools/list_metrics.py)
if [ "${1:-}" = --list ]; then
    echo "$rows"
    exit 0
fi
page=daemon/docs/metrics.md
failed=0

complain() {
    echo "metrics: $*" >&2
    failed=1
}

# The alerts and the dashboard name parts of histograms.
for file in conf/rlockd.rules.yml conf/rlockd.dashboard.json; do
    while read -r name; do
        grep -q "^$name " <<<"$rows" ||
            complain "$file uses $name, which is not measured"
    done < <(grep -oP '(?<![\w:])rlockd_\w+' "$file" |
        sed -E 's/(_seconds)_(bucket|sum|count)$/\1/' | sort -u)
    while read -r name; do
        grep -q "record: $name\$" conf/rlockd.rules.yml ||
            complain "$file uses $name, which is not recorded"
    done < <(grep -oE '\w+:rlockd_[a-z_:]+' "$file" | sort -u)
done
while read -r alert; do
    grep -q "^| .$alert. |" "$page" || complain "$page does not explain the alert $alert"
    grep -q "alertname=\"$alert\"" tests/lint/*alerts*.yml ||
        complain "no test for the alert $alert"
done < <(sed -nE 's/^ *- alert: //p' conf/rlockd.rules.yml)
if command -v promtool >/dev/null; then
    promtool check rules conf/rlockd.rules.yml >/dev/null || complain "see promtool"
    promtool test rules tests/lint/*alerts*.yml >/dev/null || complain "an alert fails its test"
fi
exit "$failed"
