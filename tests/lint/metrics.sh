#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: metrics.sh [--list]
#
# Checks that rlockd-metrics(7) has all metrics with their sentences, and no others, and that the
# alerts and the dashboard use only metrics that exist. Each row of daemon/base/stats.def is a
# metric; daemon/clients/status/metrics.h has the rules for its name. If promtool is installed, it
# tests the alerts with the files *alerts*.yml. --list: only prints all metrics, as
# "name sentence".
set -eu

rows=$(sed -nE '
    s/^STAT\((\w+)_ms, TIME, "(.*)"\)$/rlockd_\1_seconds \2/p
    s/^STAT\((\w+), GAUGE, "(.*)"\)$/rlockd_\1 \2/p
    s/^STAT\((\w+_total), COUNTER, "(.*)"\)$/rlockd_\1 \2/p
    s/^STAT\((\w+), COUNTER, "(.*)"\)$/rlockd_\1_total \2/p
    s/^PARTS\((\w+), \w+, "(.*)"\)$/rlockd_\1_total \2/p
    s/^GAUGES\((\w+), \w+, "(.*)"\)$/rlockd_\1 \2/p
    s/^HISTOGRAM\((\w+), "(.*)"\)$/rlockd_\1_seconds \2/p
    s/^OF_USER\((\w+), "(.*)"\)$/rlockd_user_\1 \2/p
    s/^USER_INFO\((\w+), "(.*)"\)$/rlockd_user_\1 \2/p
    s/^OF_JOB\(\w+, (\w+), "(.*)"\)$/rlockd_job_\1 \2/p' daemon/base/stats.def)
if [ "${1:-}" = --list ]; then
    echo "$rows"
    exit 0
fi
failed=0

complain() {
    echo "metrics: $*" >&2
    failed=1
}

[ "$(wc -l <<<"$rows")" = "$(grep -cE '^[A-Z_]+\(' daemon/base/stats.def)" ] ||
    complain "a row of stats.def has another form"

# In the manual, a metric is a row of a table. Its first sentence is the one in stats.def.
page=daemon/docs/metrics.md
explained=$(sed -nE 's/^\| .(rlockd_\w+). \| ([^.]*)\..*/\1 \l\2/p' "$page")
while IFS= read -r row; do
    complain "$page and stats.def disagree: $row"
done < <(sort <(sort -u <<<"$rows") <(sort -u <<<"$explained") | uniq -u)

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
