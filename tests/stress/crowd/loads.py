# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The loads of `make crowd`. Each gets a new fleet without hosts, and yields its figures as
(title, value), or as (title, value, limit) if the present build must stay within a limit."""

import os
import signal
import statistics
import time

from fleet import Server, expect, until

JOB = "rlock run --once-per 1d"
N_COMMANDS = 10
FAULT_SECONDS = 75  # a fleet that has not recovered by then has collapsed
COMMAND = "rlock run --ttl 30s"  # the default ttl would hide a recovery that takes a minute
COMMAND_ENDS_SECONDS = 22  # after its last renewal

# --- steps --------------------------------------------------------------------------------------


def know_jobs(fleet, n_jobs):
    """Each job runs on one host, and all others skip it."""
    keys, n_hosts = [f"job{i}" for i in range(n_jobs)], len(fleet.hosts)
    for host in range(n_hosts):
        fleet.call_jobs(keys[host::n_hosts], [host])
    for host in range(n_hosts):
        fleet.call_jobs(keys, [host])
    time.sleep(3)  # the daemons check their skips


def write_page(fleet, key):
    """A cache's entry of 10 kB. Redis would parse an inline command of that size slowly."""
    words = "SET", key, "x" * 10_000, "EX", "3600"
    fleet.master.call(f"*{len(words)}" + "".join(f"\r\n${len(w)}\r\n{w}" for w in words))


def fail_over(fleet):
    """What the daemons see of a failover: their connections break, and the server is another."""
    fleet.master.call("DEBUG CHANGE-REPL-ID")
    fleet.master.call("CLIENT KILL TYPE normal")


def restart(fleet):
    fleet.master.process.kill()
    fleet.master.process.wait()
    fleet.master.start()


def await_grant(fleet):
    """Returns the seconds until a new lock is granted, or until the wait is given up."""
    began = time.monotonic()
    fleet.shell(0, f"exec rlock run -q -w {FAULT_SECONDS}s new{began} true").wait()
    return time.monotonic() - began


def recovery_cost(fleet):
    """The median of three failovers, each until two seconds after the first grant."""
    costs = []
    for _ in range(3):
        with fleet.master.measured() as cost:
            fail_over(fleet)
            await_grant(fleet)
            time.sleep(2)
        costs.append(cost)
        time.sleep(3)
    return sorted(costs, key=lambda cost: cost["ms"])[1]


def survive(fleet, title, fault, server, share, n_jobs):
    """Commands run on ten hosts during the fault. `server` is the master afterwards."""
    hosts = [i * (len(fleet.hosts) - 1) // (N_COMMANDS - 1) for i in range(N_COMMANDS)]
    commands = [
        fleet.shell(host, f"exec {COMMAND} held{i} sleep 300") for i, host in enumerate(hosts)
    ]
    expect(until(lambda: len(fleet.master.call("KEYS held*")) == N_COMMANDS, 30), "no grants")
    with server.slowed(share):
        began = time.monotonic()
        fault(fleet)
        fleet.master = server
        seconds = await_grant(fleet)
        server.connect()  # a Sentinel disconnects all clients of the server that it promotes
        n_records = fleet.n_records()
        time.sleep(max(began + COMMAND_ENDS_SECONDS - time.monotonic(), 0))
    yield f"{title}: commands ended", sum(c.poll() is not None for c in commands), 0
    yield f"{title}: seconds until a grant", seconds
    if n_jobs > 0:
        yield f"{title}: records missing then", n_jobs - n_records, 0


def slowed_fault(title, fault, share, n_jobs):
    def load(fleet, n_hosts):
        fleet.add_hosts(n_hosts)
        know_jobs(fleet, n_jobs)
        yield from survive(fleet, title, fault, fleet.master, share, n_jobs)

    return load


# --- loads --------------------------------------------------------------------------------------


def recovery(fleet, n_hosts):
    fleet.add_hosts(n_hosts)
    without_jobs = recovery_cost(fleet)["ms"]
    know_jobs(fleet, 400)
    ratio = recovery_cost(fleet)["ms"] / without_jobs
    yield "Redis's time in a recovery with 400 jobs, relative to none", ratio, 1.5


def sentinel(fleet, n_hosts):
    """The master dies under three Sentinels that have the manual's timeout."""
    followed = f"127.0.0.1 {fleet.master.port}"
    replica = Server(fleet, f"replicaof {followed}")
    expect(until(lambda: "link_status:up" in replica.call("INFO"), 60), "no replica")
    lines = f"sentinel monitor main {followed} 2", "sentinel down-after-milliseconds main 5000"
    addresses = ",".join(f"127.0.0.1:{Server(fleet, *lines).port}" for _ in range(3))
    fleet.settings = (
        f"[sentinel]\nmaster = main\n[redis]\nmode = sentinel\nurl = redis://{addresses}\n"
    )
    fleet.add_hosts(n_hosts)
    know_jobs(fleet, 100)
    title = "Sentinel, 100 jobs, 1/5 core"
    yield from survive(fleet, title, lambda _: fleet.master.process.kill(), replica, 1 / 5, 100)


def flush(fleet, n_hosts):
    """Each host holds a lock when Redis loses its data."""
    fleet.add_hosts(n_hosts)
    for host in range(n_hosts):
        fleet.shell(host, f"exec rlock run held{host} sleep 300")
    waits = []
    for _ in range(5):
        expect(until(lambda: len(fleet.master.call("KEYS held*")) == n_hosts, 60), "a lock is gone")
        fleet.master.call("FLUSHALL")
        waits.append(await_grant(fleet))
    yield "FLUSHALL with a lock on each host: seconds until a grant", statistics.median(waits)
    yield "FLUSHALL with a lock on each host: locks lost", fleet.read("daemons.log").count(
        "lost key="
    ), 0


def eviction(fleet, n_hosts):
    """Each host holds five locks, and asks for a new one every two seconds, while a cache writes
    200 pages a second. The policy prefers the locks, because they expire first."""
    n_locks, seconds = 5 * n_hosts, 150
    for setting in "maxmemory 64mb", "maxmemory-policy volatile-ttl":
        fleet.master.call(f"CONFIG SET {setting}")
    fleet.add_hosts(n_hosts)
    holders = [fleet.shell(i % n_hosts, f"exec rlock hold held{i}") for i in range(n_locks)]
    expect(until(lambda: len(fleet.master.call("KEYS held*")) == n_locks, 90), "no grants")
    for host in range(n_hosts):
        wanted = f"held{(host + 1) % n_hosts}"
        fleet.shell(host, f"while sleep 2; do rlock run -n {wanted} echo >>second; done")
    for page in range(8000):
        write_page(fleet, f"old{page}")
    with fleet.master.measured() as cost:
        began = time.monotonic()
        for page in range(200 * seconds):
            time.sleep(max(began + page / 200 - time.monotonic(), 0))
            write_page(fleet, f"new{page}")
    title = "A cache that stays full"
    yield f"{title}: holders lost", sum(holder.poll() is not None for holder in holders), 0
    yield f"{title}: second holders", fleet.read("second").count("\n"), 0
    yield f"{title}: Redis's ms a second", cost["ms"] / (time.monotonic() - began), n_hosts


def standbys(fleet, n_hosts):
    fleet.add_hosts(n_hosts)
    for host in range(n_hosts):
        fleet.shell(
            host, f"exec {JOB} --on-success -w 6h backup -c 'echo $$ >>ran; exec sleep 300'"
        )
    time.sleep(30)
    with fleet.master.measured() as cost:
        time.sleep(30)
    yield "Standbys of one job: script calls a second", cost["scripts"] / 30, n_hosts
    os.kill(int(fleet.read("ran")), signal.SIGTERM)
    began = time.monotonic()
    expect(until(lambda: fleet.read("ran").count("\n") == 2, 90, 0.01), "no standby takes over")
    yield "Standbys of one job: seconds until the takeover", time.monotonic() - began


def skips(fleet, n_hosts):
    """The idle fleet's cost is subtracted."""
    n_jobs = 100
    crontab = f"for i in $(seq {n_jobs}); do {JOB} job$i true; done"
    fleet.add_hosts(n_hosts)
    fleet.shell(0, crontab).wait()
    with fleet.master.measured() as idle:
        time.sleep(10)
    began = time.monotonic()
    with fleet.master.measured() as cost:
        fleet.shell(n_hosts - 1, crontab).wait()
    idle_share = (time.monotonic() - began) / 10
    each = {name: (cost[name] - idle[name] * idle_share) / n_jobs for name in cost}
    yield "One skip of the command: kB sent to Redis", each["bytes"] / 1000, 4
    yield "One skip of the command: script calls", round(each["scripts"]), 4


def library(fleet, n_hosts):
    keys = [f"job{i}" for i in range(60)]
    title = "All hosts start 60 library jobs, 1/2 core"
    fleet.add_hosts(n_hosts)
    with fleet.master.measured() as cost, fleet.master.slowed(1 / 2):
        runs = fleet.call_jobs(keys, range(n_hosts))
        time.sleep(10)
    expect(sorted(runs) == sorted(keys), f"{len(runs)} runs of {len(set(runs))} jobs")
    yield f"{title}: timeouts", fleet.n_timeouts(), 0
    yield f"{title}: Redis's ms", cost["ms"]


def blocked(fleet, n_hosts):
    """A daily job has been made hourly, so every host explains its skip."""
    fleet.add_hosts(n_hosts)
    fleet.shell(0, "rlock run -n --at-least 1d report true").wait()
    with fleet.master.measured() as cost:
        fleet.start_together("exec rlock run --once-per 1h report true")
    yield "An explained skip: messages", cost["messages"] / n_hosts, 4


def strays(fleet, n_hosts):
    """The hosts with wrong prefixes are the last on Redis's list, or nearly so."""
    fleet.add_hosts(n_hosts)
    fleet.add_hosts(10, "[lease]\nprefix = wrong:\n")
    n_found = fleet.output_of(0, "rlock doctor").count('"wrong:"')
    yield "Of 10 hosts with a wrong prefix, doctor misses", 10 - n_found, 0


def sizing(fleet, n_hosts):
    """The table in Performance: 20 lines of cron on each host, and 100 more jobs afterwards."""
    fleet.add_hosts(n_hosts)
    with fleet.master.measured() as cost:
        time.sleep(30)
    yield "Idle: script calls a second", cost["scripts"] / 30
    yield "Idle: Redis's ms a second", cost["ms"] / 30
    with fleet.master.measured() as cost:
        fleet.start_together(f"for i in $(seq 20); do {JOB} cron$i sleep 2 & done; wait")
    yield "20 jobs at the top of the hour: script calls", cost["scripts"]
    yield "20 jobs at the top of the hour: Redis's ms", cost["ms"]
    know_jobs(fleet, 100)
    with fleet.master.measured() as cost:
        fleet.start_together("exec rlock stats --prometheus >/dev/null")
    yield "A scrape of each host, 120 jobs: Redis's ms", cost["ms"]
    cost = recovery_cost(fleet)
    yield "A failover: script calls", cost["scripts"]
    yield "A failover: Redis's ms", cost["ms"]


LOADS = {
    "recovery": recovery,
    "failover": slowed_fault("Failover, 100 jobs, 1/5 core", fail_over, 1 / 5, 100),
    "tenth": slowed_fault("Failover, no jobs, 1/10 core", fail_over, 1 / 10, 0),
    "twentieth": slowed_fault("Failover, no jobs, 1/20 core", fail_over, 1 / 20, 0),
    "restart": slowed_fault("Restart without data, 100 jobs, 1/5 core", restart, 1 / 5, 100),
    "sentinel": sentinel,
    "mixed": slowed_fault("Half of the hosts old, restart, 100 jobs", restart, 1, 100),
    "flush": flush,
    "eviction": eviction,
    "standbys": standbys,
    "skips": skips,
    "library": library,
    "blocked": blocked,
    "strays": strays,
    "sizing": sizing,
}
