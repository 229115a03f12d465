# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Ticks in the first milliseconds of each period, as those of `30 * * * * *` are for a period of a
minute. The previous cooldown can still be in Redis then, but each period must have its run."""

import time
from concurrent.futures import ThreadPoolExecutor

from hosts import Host, rlock
from outages import Outage

# Times are in seconds.
PERIOD = 10  # it begins half a period early
N_PERIODS = 18
DELAYS = [0, 0.0005, 0.001, 0.002]  # from the beginning of the period to the tick
EARLY = 0.005


def run_replica(host: Host, key: str, ticks: list[float]) -> list[tuple[float, bool]]:
    """Returns how late each call has begun, and whether it has run the job."""
    client = rlock.Client(host.socket)
    client.call("ping")
    job = rlock.job(key, once_per=PERIOD, client=client)(lambda: True)
    calls = []
    for tick in ticks:
        while (left := tick - time.time()) > 0:
            time.sleep(left)
        calls.append((-left, bool(job())))
    return calls


def check(stage: Outage) -> None:
    stage.start_single()
    first = (time.time() // PERIOD + 1.5) * PERIOD
    replicas = {}
    with ThreadPoolExecutor(2 * len(DELAYS) * len(stage.hosts)) as pool:
        for delay in DELAYS:
            ticks = [first + number * PERIOD + delay for number in range(N_PERIODS)]
            for hosts in [stage.hosts[:1], stage.hosts]:
                key = f"{len(hosts)} replicas after {delay} s"
                replicas[key] = [pool.submit(run_replica, host, key, ticks) for host in hosts]
    calls = {key: [replica.result() for replica in replicas[key]] for key in replicas}
    runs = {key: [sum(ran for _, ran in tick) for tick in zip(*calls[key])] for key in calls}
    stage.assertEqual(runs, dict.fromkeys(calls, [1] * N_PERIODS))
    earliest = min(late for job in calls.values() for replica in job for late, _ in replica[1:])
    stage.assertLess(earliest, EARLY, "the machine is too busy for any tick to be early")
