# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors

"""usage: costs.py RLOCKD [WORD...]

Measures the daemons' processor time for each method, at a usual size and at ten times that size,
and prints a table. With words, it measures only the groups whose quantity has one of them.

It fails if a cost grows too much, if another client has to wait too long, if a run exceeds its
limit of time or memory, or if a method or a question of other daemons has no row in costs_rows.py.
The limits are the constants below. A wait counts in the daemon's processor time, and has no limit
during `replace`.
"""

import contextlib
import os
import re
import resource
import signal
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

from costs_rows import GROUPS, is_end
from costs_stage import Bystander, Skipped, Stage

ROOT = Path(__file__).resolve().parents[2]
GROWTH_MAX = 3  # work that is proportional to the size has up to 10
WAIT_SECONDS_MAX = 0.25  # a quarter of a ttl of one second
END_WAIT_SECONDS_MAX = 0.05  # in the rows in which many locks end
RUN_SECONDS_MAX = 90
GROUP_SECONDS = 20

Results = dict[str, tuple[float, float]]


def required_names():
    """Everything that the daemon answers, as the tables in its source name it."""
    methods = re.findall(r'\.name = "(\w+)"', (ROOT / "proto/wire/params.def").read_text())
    table = (ROOT / "daemon/clients/call.c").read_text().split("call_questions[] = {")[1]
    questions = re.findall(r'\{"(\w+)",', table.split("};")[0])
    if not methods or not questions:
        sys.exit("costs: the tables of methods and questions are not where they were")
    return {*methods, *(f"?{question}" for question in questions), "GET /metrics"}


def on_alarm(*_):
    raise TimeoutError(f"not done after {RUN_SECONDS_MAX} s")


def measure(program, config, rows, n):
    """Returns the cost of a unit and the bystander's longest wait, in seconds, by row."""
    results = {}
    signal.alarm(RUN_SECONDS_MAX)
    try:
        with Stage(program, config(n)) as stage:
            for name, n_units, run in rows(stage, n):
                with contextlib.closing(Bystander(stage.here, is_end(name))) as bystander:
                    before = stage.cpu_seconds()
                    n_done = run()
                    cost = (stage.cpu_seconds() - before) / (n_units or n_done)
                    results[name] = cost, bystander.longest_wait()
    except Skipped as reason:
        print(f"costs: some rows are left out: {reason}", file=sys.stderr)
    finally:
        signal.alarm(0)
    return results


def summarize(runs: list[Results]) -> Results:
    """Returns the mean cost and the longest wait of each row."""
    summary = {}
    for name in runs[0]:
        costs, waits = zip(*(run[name] for run in runs if name in run))
        summary[name] = statistics.mean(costs), max(waits)
    return summary


def measure_sizes(
    program: str, config: Callable, rows: Callable, n: int
) -> tuple[Results, Results]:
    """Measures both sizes in turns for GROUP_SECONDS.

    A row can take only milliseconds, and the speed of a shared processor can halve from one run to
    the next. One run of each size would therefore hide a growth, or show a false one.
    """
    usual, tenfold = [], []
    end = time.monotonic() + GROUP_SECONDS
    while time.monotonic() < end:
        usual.append(measure(program, config, rows, n))
        tenfold.append(measure(program, config, rows, 10 * n))
    return summarize(usual), summarize(tenfold)


def print_group(title, usual, tenfold):
    """Returns the failures."""
    failures = []
    for i, (name, (cost, wait)) in enumerate(tenfold.items()):
        usual_cost = usual[name][0]
        growth = cost / usual_cost
        print(
            f"| {title if i == 0 else ''} | {name} | {usual_cost * 1e6:.1f} | {cost * 1e6:.1f} "
            f"| {growth:.1f} | {wait * 1e3:.0f} |",
            flush=True,
        )
        if growth > GROWTH_MAX:
            failures.append(f"{title}: {name}: the cost grows {growth:.1f} times")
        is_pause = name.startswith("replace")  # an administrator pauses all clients on purpose
        wait_max = END_WAIT_SECONDS_MAX if is_end(name) else WAIT_SECONDS_MAX
        if wait > wait_max and not is_pause:
            failures.append(f"{title}: {name}: another client waits {wait * 1e3:.0f} ms")
    return failures


def main(program, *words):
    signal.signal(signal.SIGALRM, on_alarm)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are ended
    descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    failures, measured = [], set()
    print("| what grows | row | usual, µs | tenfold, µs | ratio | others wait, ms |")
    print("| --- | --- | --: | --: | --: | --: |")
    for quantity, n, config, rows in GROUPS:
        if words and not any(word in quantity for word in words):
            continue
        title = f"{quantity}, {n} to {10 * n}"
        try:
            results = measure_sizes(os.path.abspath(program), config, rows, n)
        except (OSError, EOFError, RuntimeError) as error:
            failures.append(f"{title}: {error!r}")
            continue
        failures += print_group(title, *results)
        measured.update(word for name in results[1] for word in name.split(":")[0].split(", "))
    if not words:
        failures += [f"{name} has no row" for name in sorted(required_names() - measured)]
    for failure in failures:
        print(f"costs: {failure}", file=sys.stderr)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
