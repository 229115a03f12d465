# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What use leaves behind in the daemons and in Redis. A day after the last use, all of it must be
as it was before the first, except for the records of jobs. That covers the gauges, the
descriptors, the users' memory, the journal's size and Redis. The records must be gone 490 days
after the end of the run."""

import contextlib
import os
import re
from collections import Counter
from pathlib import Path

from finding import expect
from job_ledger import FORGOTTEN_KEPT_MS
from model import Json
from servers import Daemon, Redis
from world import World

STATS = Path(__file__).parents[3] / "daemon" / "base" / "stats.def"
GAUGES = re.findall(r"^STAT\((\w+), GAUGE,", STATS.read_text(), re.MULTILINE)


def find_traces(world: World) -> Json:
    traces = _of_redis(world.redis)
    for daemon in world.daemons:
        traces |= _of_daemon(world, daemon)
    return traces


def job_tables(redis: Redis) -> list[str]:
    return redis.call("KEYS rlockd:jobs:*")


def expect_as_new(world: World, new: Json, n_job_records: int) -> None:
    for name, value in find_traces(world).items():
        expect(value == new[name], f"{name}: {value}, but {new[name]} when new")
    tables = job_tables(world.redis)
    sizes = [world.redis.call(f"ZCARD {table}") for table in tables]
    expected = [n_job_records] if n_job_records else []
    expect(sizes == expected, f"Redis has {sizes} records of jobs instead of {expected}")
    for table in tables:
        ttl = world.redis.call(f"PTTL {table}")
        expect(0 < ttl <= FORGOTTEN_KEPT_MS, f"the records of jobs expire in {ttl} ms")


def _of_redis(redis: Redis) -> Json:
    return {
        "the keys in Redis": sorted({*redis.call("KEYS *")} - {*job_tables(redis)}),
        "the daemons that Redis lists": redis.call("ZCARD rlockd:hosts"),
        "the channels in Redis": len(redis.call("PUBSUB CHANNELS")),
        "the connections to Redis": len(redis.call("CLIENT LIST").splitlines()),
    }


def _of_daemon(world: World, daemon: Daemon) -> Json:
    world.wait_until(lambda: not _is_reading_proc(daemon), f"{daemon} keeps a file in /proc open")
    traces: Json = {f"the descriptors of {daemon}": _descriptors(daemon)}
    traces[f"the size of the journal of {daemon}"] = daemon.journal.stat().st_size
    client = world.new_administrator(daemon)
    stats = world.ask(client, "stats", users=True)
    traces |= {f"the gauge {name} of {daemon}": stats[name] for name in GAUGES}
    traces[f"the connections and memory of the users of {daemon}"] = {
        user["uid"]: (user["connections"], user["memory"])
        for user in stats["users"]
        if user["connections"] or user["memory"]
    }
    traces[f"the list of {daemon}"] = world.ask(client, "list")["locks"]
    world.hang_up(client)
    world.settle()
    return traces


def _is_reading_proc(daemon: Daemon) -> bool:
    """A thread of the daemon reads the command lines of clients, in real time."""
    return any(re.match(r"/proc/\d+/", target) for target in _descriptors(daemon))


def _descriptors(daemon: Daemon) -> dict[str, int]:
    """Counts the open descriptors by their kind or path."""
    targets = []
    for link in Path(f"/proc/{daemon.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            targets.append(re.sub(r":\[\d+\]", "", os.readlink(link)))
    return dict(sorted(Counter(targets).items()))
