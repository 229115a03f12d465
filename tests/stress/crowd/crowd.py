# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: crowd.py HOSTS BUILD OLD_BUILD [LOAD...]

`make crowd`: what a large fleet costs Redis, and whether it survives faults while Redis is slow.
Each load of loads.py runs with a new fleet of the old build, and then with one of the present.
OLD_BUILD is "" to leave the first out. The exit status is 1 if a figure exceeds its limit.
All loads take about half an hour, and need an otherwise idle machine.

The daemons share the cores with Redis, at a lower priority. Redis gets a part of a core by being
stopped for the rest of each 50 ms. A failover is a new replication ID with dropped connections.
The figures in Performance include the idle cost. The starts that one core serves are computed from
Redis's processor time in the loads `sizing` and `library`, with 300 hosts. Redis serves all
waiting daemons before it answers any, so other locks wait during a burst of starts.
"""

import os
import resource
import signal
import sys
import tempfile
import time
from pathlib import Path

from fleet import Fleet
from loads import LOADS

ROW = "{:<70}{:>9}{:>9}{:>7}  {}"


def measure(load, n_hosts, builds):
    with tempfile.TemporaryDirectory(prefix="rlock-") as directory:
        fleet = Fleet(Path(directory), builds)
        try:
            return list(load(fleet, n_hosts))
        finally:
            fleet.close()


def show(number):
    return f"{number:,.0f}" if number >= 100 or number == int(number) else f"{number:.2g}"


def compare(name, n_hosts, build, old):
    """Prints the load's figures. Returns whether they are within their limits."""
    before = {}
    if old and name != "mixed":
        try:
            before = {title: show(n) for title, n, *_ in measure(LOADS[name], n_hosts, [old])}
        except RuntimeError as problem:
            print(f"{name}, with the old build: {problem}")
    is_good = True
    builds = [build, old] if old and name == "mixed" else [build]
    for title, figure, *limits in measure(LOADS[name], n_hosts, builds):
        is_over = any(figure > limit for limit in limits)
        cells = before.get(title, ""), show(figure), "".join(map(show, limits))
        print(ROW.format(title, *cells, "no" if is_over else "").rstrip(), flush=True)
        is_good &= not is_over
    return is_good


def main():
    if len(sys.argv) < 4 or not set(sys.argv[4:]) <= set(LOADS):
        sys.exit(f"{__doc__}\nThe loads are: {' '.join(LOADS)}")
    n_hosts, build = int(sys.argv[1]), Path(sys.argv[2]).resolve()
    old = sys.argv[3] and Path(sys.argv[3]).resolve()
    _, n_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (n_files, n_files))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    os.environ["TZ"] = f"UTC{time.gmtime().tm_hour - 12:+}"  # noon, so no day ends meanwhile
    print(ROW.format(f"{n_hosts} hosts", "old", "present", "limit", "").rstrip(), flush=True)
    names = sys.argv[4:] or [name for name in LOADS if old or name != "mixed"]
    results = [compare(name, n_hosts, build, old) for name in names]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
