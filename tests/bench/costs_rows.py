# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors

"""What costs.py measures: groups of rows, each group for one quantity that grows.

A group is a generator. It prepares a stage of size `n`, and yields its rows one after the other. A
row is a name, the number of units among which its cost is divided, and the function to measure. If
the number is None, the function returns it. The name begins with the methods that the row measures;
a question of another daemon begins with "?". The name of a row in which many locks or requests end
begins with "end" or "bye: for each".
"""

import json
import os
import random
import socket
import time
import urllib.request
from collections.abc import Callable, Iterator

from costs_stage import OTHER_USER, Client, Daemon, Stage, request

CALLS = 300
ROW_SECONDS = 1
JOBS_MAX = 5000  # records in Redis
LONG = {"ttl_ms": 3600000}  # no renewal falls into a measurement
DETACHED = {"detached": True, "max_hold_ms": 3600000, **LONG}
RULES = "[acl]\nallow = * seen/* zebra\n"
JOB_USERS = range(OTHER_USER - 10, OTHER_USER)
JOB_RULES = RULES + "".join(f"allow = {uid} job/*\n" for uid in JOB_USERS)

GROUPS = []

Row = tuple[str, int, Callable[[], None]]


def group(quantity, usual, config=lambda n: ""):
    def add(rows):
        GROUPS.append((quantity, usual, config, rows))
        return rows

    return add


def again(name, once):
    """A row that repeats an action, until it has done so CALLS times or its time is over."""

    def run():
        end = time.monotonic() + ROW_SECONDS
        n_done = 0
        while n_done < CALLS and time.monotonic() < end:
            once(n_done)
            n_done += 1
        return n_done

    return name, None, run


def method_of(name):
    return name.split(":")[0].split(",")[0]


def is_end(name: str) -> bool:
    return name.startswith(("end", "bye: for each"))


def repeated(name, client, **params):
    """A row that calls one method, and waits for each reply."""
    return again(name, lambda _: client.call_all(method_of(name), [params]))


def cycles(name, client, **params):
    """A row that acquires and releases a lock; a new key each time, unless `params` has one."""

    def once(i):
        key = params.get("key", f"seen/new/{i}")
        client.call(method_of(name), **{**params, "key": key})
        client.call("unlock", key=key)

    return again(name, once)


def scrapes(daemon):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    url = f"http://127.0.0.1:{daemon.port}/metrics"
    return again("GET /metrics", lambda _: opener.open(url).read())


def new_session(grace_ms: int) -> dict[str, object]:
    """The parameters of `hello` for a session that outlives a closed connection."""
    return {"name": os.urandom(16).hex(), "grace_ms": grace_ms, "closes_for_good": False}


def hold(client, n, prefix="job"):
    for first in range(0, n, 1000):
        numbers = range(first, min(n, first + 1000))
        client.call_all("lock", [{"key": f"{prefix}/{i * 7919 % n}", **LONG} for i in numbers])


def list_all(client, n_expected, **params):
    n_listed, after = 0, ""
    while after is not None:
        page = client.call("list", after=after, limit=1000, **params)
        n_listed += len(page["locks"])
        after = page["next"]
    if n_listed != n_expected:
        raise RuntimeError(f"{n_listed} keys are listed, not {n_expected}")


def connect(daemon, n):
    clients = [daemon.client() for _ in range(n)]
    clients[-1].call("ping")
    return clients


@group("locks of one session", 5000, lambda n: RULES)
def locks(stage, n):
    here, there = stage.here, stage.add_daemon()
    holder, client = here.client(), here.admin
    session = new_session(60000)
    holder.call("hello", **session)
    yield "lock: each of them", n, lambda: hold(holder, n)
    hold(holder, 1, "seen")
    yield cycles("lock, unlock", holder)
    yield cycles("try_lock, unlock", holder)
    yield repeated("refresh", holder, key="job/0")
    yield repeated("inspect", client, key="job/0")
    yield repeated("inspect, ?holder", there.admin, key="job/0")
    yield repeated("watch", client, key="job/0")
    yield again(
        "hello: a new grace", lambda i: holder.call("hello", **session | {"grace_ms": 59000 + i})
    )
    yield repeated("stats", client)
    yield scrapes(here)
    yield "list: all pages, for each key", n, lambda: list_all(client, n + 1)
    yield repeated("list: one page", client, after="job/3")
    yield repeated("list: a prefix with one key", client, prefix="seen/")
    elsewhere = {"instance": here.instance}
    yield "list, ?list: for each key", n, lambda: list_all(there.admin, n + 1, **elsewhere)
    keys = [{"key": f"job/{i}", "now": True} for i in range(CALLS)]
    yield "force_unlock", CALLS, lambda: client.call_all("force_unlock", keys)
    yield "replace: for each lock", n, lambda: client.call("replace")
    holder.socket.shutdown(socket.SHUT_RDWR)
    holder = here.client()
    yield "hello: resume, for each lock", n, lambda: holder.call("hello", **session)
    yield "bye: for each lock", n, lambda: (holder.call("bye"), here.wait_for("keys", 0))


def ending(name: str, n_units: int, daemon: Daemon, end: Callable[[], object]) -> Row:
    """A row that lasts until the daemon has released all keys in Redis."""

    def run() -> None:
        end()
        daemon.wait_for("keys", 0)

    return f"end: {name}", n_units, run


def hang_up(clients: list[Client]) -> Callable[[], None]:
    def run() -> None:
        for client in clients:
            client.socket.shutdown(socket.SHUT_RDWR)

    return run


@group("locks that end together", 5000, lambda n: "[log]\ngrants = yes\n")
def ends(stage: Stage, n: int) -> Iterator[Row]:
    here = stage.here

    def holders(n_sessions: int, grace_ms: int | None = None) -> list[Client]:
        clients = connect(here, n_sessions)
        for i, client in enumerate(clients):
            client.call("hello", **({} if grace_ms is None else new_session(grace_ms)))
            hold(client, n // n_sessions, f"job/{i}")
        return clients

    yield ending("one session", n, here, hang_up(holders(1)))
    yield ending("five sessions", n, here, hang_up(holders(5, grace_ms=1)))
    yield ending("sessions with 50 locks", n, here, hang_up(holders(n // 50)))

    reader = here.client()
    reader.call("hello", name="a-session-with-many-readers")
    shared = [request(i + 1, "lock", key="k", mode="shared", **LONG) for i in range(n)]
    reader.exchange(shared, n)
    yield ending("readers of one key", n, here, hang_up([reader]))

    (holder,), waiters = holders(1), connect(here, 10)
    claims = [request(i, "lock", key=f"job/0/{i}", wait_ms=None) for i in range(n // 10)]
    for client in waiters:
        client.exchange(claims, 0)
    here.wait_for("claims_waiting", n)

    def leave() -> None:
        for client in waiters:
            client.exchange([request(n, "bye")], 0)
        here.wait_for("claims_waiting", 0)

    yield "end: waiting requests", n, leave
    holder.call("bye")
    here.wait_for("keys", 0)

    end = time.monotonic() + 1 + n / 5000  # after the last lock, also on a busy machine
    for first in range(0, n, 25):
        keys = [f"job/{i}" for i in range(first, first + 25)]
        hold_ms = max(int((end - time.monotonic()) * 1000), 1)
        here.admin.call("lock", keys=keys, **{**DETACHED, "max_hold_ms": hold_ms})
    if time.monotonic() > end:
        raise RuntimeError("the machine is too busy: the first locks ended before the last began")
    time.sleep(max(end - time.monotonic() - 0.1, 0))
    yield ending("detached locks, at max_hold_ms", n, here, lambda: None)


@group("keys that the user cannot see", 5000, lambda n: RULES)
def hidden_keys(stage, n):
    here, there = stage.here, stage.add_daemon()
    user, remote_user = here.client(OTHER_USER), there.client(OTHER_USER)
    hold(here.admin, n // 2)
    hold(here.admin, n // 2, "task")
    hold(user, 3, "seen")
    list_all(user, 3)
    yield repeated("list", user)
    params = {"instance": here.instance}
    yield again("list, ?list", lambda _: list_all(remote_user, 3, **params))


@group("records in the history", 10000, lambda n: f"{RULES}[log]\nhistory = {n}\n")
def history(stage, n):
    here = stage.here
    for first in range(0, n, 1000):
        client = here.client()
        hold(client, 1000, f"job/{first}")
        client.call("bye")
    here.wait_for("keys", 0)
    yield cycles("lock, unlock", here.admin, key="other")
    yield repeated("history", here.admin)
    yield repeated("history: one key", here.admin, key="job/5000/1")
    yield repeated("history: an unknown key", here.admin, key="none")
    yield repeated("history, ?history", stage.add_daemon().admin, instance=here.instance)
    yield "replace: for each record", n, lambda: here.admin.call("replace")
    yield repeated("history: the user can see none", here.client(OTHER_USER))


@group("requests of a named session for one key", 1000)
def named_requests(stage, n):
    def send_all(client, method, first_id, params_of):
        messages = [request(first_id + i, method, **params_of(i + 1)) for i in range(n)]
        return lambda: client.exchange(messages, n)

    for kind, terms in ("readers", {"mode": "shared"}), ("permits", {"limit": n}):
        client = stage.here.client()
        client.call("hello", name=f"a-session-with-many-{kind}")
        params = {"key": kind, **terms, **LONG}
        yield f"lock: {kind}", n, send_all(client, "lock", 1, lambda _: params)
        yield f"lock: {kind} again", n, send_all(client, "lock", 1, lambda _: params)
        yield f"refresh: {kind}", n, send_all(client, "refresh", n + 1, lambda i: {"lock": i})
        yield f"unlock: {kind}", n, send_all(client, "unlock", n + 1, lambda i: {"lock": i})

    reader = stage.here.client()
    reader.call("hello", name="a-session-that-names-fences")
    grants = send_all(reader, "lock", 1, lambda _: {"key": "k", "mode": "shared", **LONG})()
    by_fence = [{"key": "k", "fence": json.loads(each)["result"]["fence"]} for each in grants]
    random.Random(1).shuffle(by_fence)
    yield "unlock: readers by their fences", n, lambda: reader.call_all("unlock", by_fence)

    stage.here.admin.call("lock", key="busy", **LONG)
    waits = [request(i + 1, "lock", key="busy", wait_ms=None) for i in range(n)]
    unlocks = [request(n + i + 1, "unlock", lock=n - i) for i in range(n)]
    yield "lock, unlock: a wait that is given up", n, lambda: client.exchange(
        waits + unlocks, 2 * n
    )


@group("readers of one key", 200)
def readers(stage, n):
    here, there = stage.here, stage.add_daemon()
    clients = connect(here, n)
    shared = {"key": "k", "mode": "shared", **LONG}
    fence = [client.call("lock", **shared) for client in clients][-1]["fence"]
    yield cycles("lock, unlock", here.admin, **shared)
    yield repeated("refresh", clients[-1], key="k")
    yield repeated("refresh: the note of another", here.admin, key="k", fence=fence, note="x")
    yield repeated("inspect", here.admin, key="k")
    yield repeated("inspect, ?holder", there.admin, key="k")
    yield repeated("list", here.admin)
    yield repeated("watch", here.admin, key="k")
    refused = [request(i, "try_lock", key="k") for i in range(CALLS)]
    yield "try_lock: refused", CALLS, lambda: here.admin.exchange(refused, CALLS)
    yield "force_unlock: for each reader", n, lambda: here.admin.call(
        "force_unlock", key="k", now=True
    )


@group("waiters for one key", 200)
def waiters(stage, n):
    here = stage.here
    holder, *clients = connect(here, n + 1)
    holder.call("lock", key="k", **LONG)
    for client in clients:
        batch = [request(1, "lock", key="k", wait_ms=None), request(2, "unlock", key="k")]
        client.exchange([batch], 0)
    here.wait_for("claims_waiting", n)
    given_up = [request(1, "lock", key="k", wait_ms=None), request(2, "cancel", id=1)]
    yield again("lock, cancel", lambda _: here.admin.exchange(given_up, 2))
    yield repeated("inspect", here.admin, key="k")
    yield repeated("list", here.admin)

    def hand_over():
        holder.call("unlock", key="k")
        for client in clients:
            client.exchange([], 1)

    yield "unlock: for each hand-over", n, hand_over


@group("waiting requests of one session", 500)
def pending(stage, n):
    here, there = stage.here, stage.add_daemon()
    client = here.client()
    hold(there.admin, n)
    hold(here.admin, n, "local")
    keys = [{"key": f"job/{i}"} for i in range(n)]
    keys += [{"keys": [f"free/{i}", f"local/{i}"]} for i in range(n)]
    claims = [request(f"w{i}", "lock", wait_ms=None, **each) for i, each in enumerate(keys)]

    def wait():
        client.exchange(claims, 0)
        here.wait_for("claims_waiting", 2 * n)

    yield "lock: each of them", 2 * n, wait
    here.admin.call("list", limit=1)  # it sorts the keys
    yield repeated("list: keys held on another host", here.admin, prefix="job/")
    cancels = [request(i, "cancel", id=f"w{i}") for i in range(2 * n)]
    yield "cancel: each of them", 2 * n, lambda: client.exchange(cancels, 4 * n)


@group("keys locked by at_least_ms", 500)
def rests(stage, n):
    client = stage.here.admin
    hold(client, n)
    keys = [{"key": f"job/{i}", "at_least_ms": 3600000} for i in range(n)]
    yield "unlock: each of them", n, lambda: client.call_all("unlock", keys)
    yield cycles("lock, unlock", client)
    yield repeated("list", client)


@group("watches of one key", 500)
def watches(stage, n):
    here, watcher = stage.here, stage.here.client()
    seen = watcher.call("watch", key="k")["seen"]
    messages = [request(i, "watch", key="k", seen=seen) for i in range(n)]

    def watch():
        watcher.exchange([*messages, request(n, "ping")], 1)
        here.admin.call("lock", key="k")
        watcher.exchange([], n)

    yield "watch: for each, until a change", n, watch


@group("connections", 200)
def connections(stage, n):
    here = stage.here
    for i, client in enumerate(connect(here, n)):
        client.call("hello", **new_session(1000))
        client.call("lock", key=f"job/{i}", **LONG)

    def visit(_):
        client = Client(here.path)
        client.call("bye")
        client.socket.close()

    yield repeated("ping", here.admin)
    yield again("bye: with a new connection", visit)
    yield "replace: for each connection", n, lambda: here.admin.call("replace")


@group("users", 20)
def users(stage, n):
    here = stage.here
    for i in range(n):
        here.client(100000 + i).call("lock", key=f"job/{i}", **LONG)
    yield cycles("lock, unlock", here.admin)
    yield repeated("stats: with users", here.admin, users=True)
    yield repeated("stats: for Prometheus", here.admin, prometheus=True)
    yield scrapes(here)


@group("rules of the user", 10, lambda n: RULES + "".join(f"allow = * {i}/*\n" for i in range(n)))
def rules(stage, n):
    user = stage.here.client(OTHER_USER)
    hold(user, 100, "seen")
    yield cycles("lock, unlock", user)
    yield repeated("list", user)
    yield repeated("history", user)


@group("detached locks", 300)
def detached(stage, n):
    here, there = stage.here, stage.add_daemon()
    replies = here.admin.call_all("lock", [{"key": f"job/{i}", **DETACHED} for i in range(n)])
    grants = [json.loads(reply)["result"] for reply in replies]
    tokens = [{"key": grant["key"], "token": grant["token"]} for grant in grants[:CALLS]]
    yield repeated("refresh", here.admin, **tokens[0])
    yield repeated("refresh, ?refresh", there.admin, **tokens[0])
    yield "unlock, ?unlock", CALLS, lambda: [there.admin.call("unlock", **each) for each in tokens]


@group("calls in a batch", 50)
def batches(stage, n):
    def send(keys):
        methods = ("lock", "unlock")
        batch = [request(i, methods[i % 2], key=keys(i // 2)) for i in range(n)]
        for _ in range(10):
            if b'"error"' in stage.here.admin.exchange([batch], 1)[0]:
                raise RuntimeError("a call of the batch has failed")

    yield "lock, unlock: many keys, for each call", 10 * n, lambda: send(str)
    yield "lock, unlock: one key, for each call", 10 * n, lambda: send(lambda i: "k")


@group("keys in a request", 3)
def several_keys(stage, n):
    def run():
        for i in range(100):
            keys = [f"{i}/{j}" for j in range(n)]
            stage.here.admin.call("lock", keys=keys)
            stage.here.admin.call("unlock", keys=keys)

    yield "lock, unlock: for each key", 100 * n, run


def declare_jobs(daemon: Daemon, n: int) -> None:
    """Runs `n` jobs once. One user can have only 900 records, so they belong to ten users."""
    for user, uid in enumerate(JOB_USERS):
        client = daemon.client(uid)
        for i in range(user // 2, n // 2, len(JOB_USERS) // 2):
            run_job(client, f"{'seen' if user % 2 else 'job'}/{i}")


def run_job(client: Client, key: str) -> None:
    client.call("job", key=key, overdue_ms=3600000)
    client.call("try_lock", key=key)
    client.call("unlock", key=key, exit_status=0)


def fail_weekly_job(client: Client, lock_id: int) -> None:
    """An application's job, with the period that takes longest to find. It leaves no cooldown."""
    job = {"once_per_ms": 7 * 86400000, "on_success": True}
    client.exchange([request(lock_id, "lock", key="job/0", job=job)], 1)
    client.call("unlock", lock=lock_id, exit_status=1)


def list_jobs(client: Client, n_expected: int) -> None:
    page = client.call("jobs")
    n_listed = len(page["jobs"])
    while "next" in page:
        page = client.call("jobs", **{"from": page["next"]})
        n_listed += len(page["jobs"])
    if n_listed != n_expected:
        raise RuntimeError(f"{n_listed} jobs are listed, not {n_expected}")


def for_each_job(row: Row, n: int) -> Row:
    """Divides the cost of a row of again() among `n` jobs."""
    name, _, run = row
    return f"{name}{',' if ':' in name else ':'} for each job", None, lambda: n * run()


@group("scheduled jobs", JOBS_MAX // 10, lambda n: JOB_RULES)
def jobs(stage: Stage, n: int) -> Iterator[Row]:
    here, there = stage.here, stage.add_daemon()
    client, user = here.client(), here.client(OTHER_USER)
    yield "job, try_lock, unlock: each of them", n, lambda: declare_jobs(here, n)
    yield again("job, try_lock, unlock: one more run", lambda _: run_job(client, "job/0"))
    fence = client.call("jobs", key="job/0")["jobs"][0]["last_run"]["fence"]
    yield repeated("end_job", client, key="job/0", fence=fence, exit_status=0)
    replica = here.client(JOB_USERS[0])
    replica.call("hello", name="a-replica-with-a-scheduler")
    yield again("lock, unlock: a weekly job", lambda i: fail_weekly_job(replica, i + 1))
    yield cycles("lock, unlock: no job", here.admin)
    yield repeated("stats", client)
    yield repeated("jobs: one key", there.admin, key="job/0")
    yield for_each_job(again("jobs", lambda _: list_jobs(there.admin, n)), n)
    yield for_each_job(again("jobs: half are hidden", lambda _: list_jobs(user, n // 2)), n)
    yield for_each_job(repeated("jobs: for Prometheus", client, prometheus=True), n)
    yield for_each_job(scrapes(here), n)
    many = [{"prometheus": True}] * 20
    yield "jobs: 20 for Prometheus at once, for each job", 20 * n, lambda: client.call_all(
        "jobs", many
    )
    yield "replace: for each job", n, lambda: here.admin.call("replace")
    keys = [{"key": f"job/{i}"} for i in range(n // 2)]
    yield "forget_job: each of them", n // 2, lambda: client.call_all("forget_job", keys)


@group("scheduled jobs beyond the limit", 250)
def refused_jobs(stage: Stage, n: int) -> Iterator[Row]:
    """At the larger size, the daemon must also drop records from its own memory."""
    declare_jobs(stage.here, JOBS_MAX)

    def declare() -> None:
        for i in range(n):
            if "limit_reached" not in stage.here.admin.call("job", key=f"new/{i}"):
                raise RuntimeError(f"more than {JOBS_MAX} jobs are recorded")

    yield "job: each of them", n, declare


@group("other hosts", 2)
def hosts(stage, n):
    for _ in range(n):
        stage.add_daemon()
    yield "doctor, ?doctor: for each host", 50 * n, lambda: [
        stage.here.admin.call("doctor") for _ in range(50)
    ]


@group("calls sent at once", 200)
def floods(stage, n):
    here, there = stage.here, stage.add_daemon()
    hold(here.client(), 500, "here")
    hold(there.client(), 500, "there")
    gone = here.client()
    hold(gone, 500, "ended")
    gone.call("bye")
    here.admin.call("lock", key="k", **LONG)

    def flood(name, client=here.admin, **params):
        return name, n, lambda: client.call_all(method_of(name), [params] * n)

    yield flood("ping")
    yield flood("hello")
    yield flood("stats: for Prometheus", prometheus=True)
    yield flood("history")
    yield flood("list")
    yield flood("inspect", key="k")
    yield flood("refresh", key="k")
    yield flood("watch", key="k")
    yield flood("inspect, ?holder", there.admin, key="k")
    token = there.admin.call("lock", key="detached", **DETACHED)["token"]
    yield flood("refresh, ?refresh", key="detached", token=token)
    yield flood("doctor, ?doctor")
    yield flood("list, ?list", instance=there.instance)
    yield flood("history, ?history", there.admin, instance=here.instance)
