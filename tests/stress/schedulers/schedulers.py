# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: schedulers.py [CASE...]

`make schedulers`: the job call of each library, under a real scheduler on three hosts, through a
fault. Time is real, and all servers have their default settings. In each period, exactly one
replica must run the job, `rlock jobs` must report that run on every host, and a later
`rlock run --once-per` must skip it. All cases run at the same time, each with all libraries.
Only the cases of celery_cases.py and early_ticks.py use Python alone.

The schedulers are APScheduler, node-cron, robfig/cron, Quartz, Laravel's scheduler and a timer in
C. The faults are outages and failovers of Redis, restarts of the daemons and a killed replica.

A replica starts the job $KEY, whose period is $PERIOD seconds, every $TICK_MINUTES minutes. It
prints these lines, and anything else is a failure:

    ready     it starts its scheduler when it has read a line
    working   its job has begun, and ends when it has read a line
    ran       the job call has returned after the work
    skipped   the job call has returned without the work
"""

import json
import multiprocessing
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "outages"), str(HERE.parents[1] / "release/manual")]

import celery_cases  # noqa: E402
import early_ticks  # noqa: E402
from examples import TOP  # noqa: E402
from hosts import BUILD, Host, find_python  # noqa: E402
from outages import TAG, Outage  # noqa: E402

# Times are in seconds.
MINUTE = 60
DAY = 86400
TIME_LIMIT = 600  # of a case; it also ends each wait
START_TIME = 15  # at least, from the start of the schedulers to their first tick
RECORD_TIME = 20  # at most, until `rlock jobs` shows a change
LONG_OUTAGE = 60  # a running job survives it with the default ttl

# Laravel's scheduler relies on cron, which this loop replaces.
LARAVEL = f"""
    echo ready; read line
    while sleep $((TICK_MINUTES * 60 - $(date +%s) % (TICK_MINUTES * 60))); do
        php {TOP}/tests/libraries/php/programs/artisan.php schedule:run --quiet
    done"""
LARAVEL_CONFIGURATION = {
    "app": """['env' => 'production', 'providers' => [
        Illuminate\\Cache\\CacheServiceProvider::class,
        Illuminate\\Database\\DatabaseServiceProvider::class,
        Illuminate\\Filesystem\\FilesystemServiceProvider::class,
        Illuminate\\Foundation\\Providers\\ConsoleSupportServiceProvider::class,
        Illuminate\\Queue\\QueueServiceProvider::class]]""",
    "cache": "['default' => 'array', 'stores' => ['array' => ['driver' => 'array']]]",
    "logging": "['default' => 'stderr', 'channels' => ['stderr' => ['driver' => 'errorlog']]]",
}
PYTHON = find_python("apscheduler") or sys.exit("schedulers: please install APScheduler")

# The key of each job, and the script of its replicas.
JOBS = {
    f"{TAG}threads": f"exec {PYTHON} -B {HERE}/replica.py threads",
    f"{TAG}asyncio": f"exec {PYTHON} -B {HERE}/replica.py asyncio",
    f"{TAG}node": f"NODE_PATH={BUILD}/schedulers/node_modules exec node {HERE}/replica.cjs",
    f"{TAG}go": f"exec {BUILD}/schedulers/replica_go",
    f"{TAG}java": f"RLOCK_BUILD={BUILD} exec {TOP}/tests/libraries/java/run.sh Replica",
    f"{TAG}php": LARAVEL,
    f"{TAG}c": f"exec {BUILD}/schedulers/replica_c",
}


class Replica:
    def __init__(self, host: Host, key: str, variables: str) -> None:
        self.key = key
        self.process = host.start(f"export KEY={key} {variables}; {JOBS[key]}")

    def read_line(self) -> str:
        return self.process.stdout.readline().rstrip()

    def resume(self) -> None:
        print(file=self.process.stdin, flush=True)

    def kill(self) -> str:
        """Returns the rest of its output."""
        os.killpg(self.process.pid, signal.SIGKILL)
        return self.process.stdout.read()


class Application(Outage):
    """`tick_at` is the time of the present tick, and `workers` are the replicas that run a job."""

    def setUp(self) -> None:
        super().setUp()
        self.replicas: list[Replica] = []
        (self.directory / "app.php").symlink_to(HERE / "replica.php")
        (self.directory / "Rlock").symlink_to(TOP / "proto/php/src")
        (self.directory / "bootstrap/cache").mkdir(parents=True)
        (self.directory / "config").mkdir()
        for name, value in LARAVEL_CONFIGURATION.items():
            (self.directory / f"config/{name}.php").write_text(f"<?php return {value};")

    def start_replicas(self, period: int) -> None:
        """A daily job has a tick every two minutes, so that its cooldown is tested."""
        self.period = period
        self.interval = min(period, 2 * MINUTE)
        variables = f"PERIOD={period} TICK_MINUTES={self.interval // MINUTE}"
        for host in self.hosts:
            for key in JOBS:
                self.replicas.append(Replica(host, key, variables))
                self.assertEqual(self.replicas[-1].read_line(), "ready", key)
        self.tick_at = (time.time() + START_TIME) // self.interval * self.interval
        self.sleep_until(1)  # no scheduler must see this tick
        for replica in self.replicas:
            replica.resume()

    def sleep_until(self, after_tick: float) -> None:
        time.sleep(max(0, self.tick_at + after_tick - time.time()))

    def await_tick(self, early_by: float = 0) -> None:
        self.tick_at += self.interval
        self.began_at = self.tick_at - early_by
        self.assertLess(time.time(), self.began_at, "the previous tick has taken too long")
        self.sleep_until(-early_by)

    def expect_workers(self, n_per_job: int) -> None:
        """The other replicas must skip the job without waiting for its end."""
        lines = {replica: replica.read_line() for replica in self.replicas}
        self.workers = [replica for replica in lines if lines[replica] == "working"]
        not_skipped = [(r.key, line) for r, line in lines.items() if line != "skipped"]
        self.assertCountEqual(not_skipped, [(key, "working") for key in JOBS] * n_per_job)

    def finish_work(self) -> None:
        for worker in self.workers:
            worker.resume()
        lines = {worker.key: worker.read_line() for worker in self.workers}
        self.assertEqual(lines, dict.fromkeys(JOBS, "ran"))

    def read_states(self, host: Host) -> dict[str, str]:
        """Returns the state of each job whose last run belongs to the present tick."""
        output = host.run("rlock jobs --json 2>/dev/null || true")  # it fails during a recovery
        longest_ms = (time.time() - self.began_at + 1) * 1000
        return {
            job["key"]: job["state"]
            for job in json.loads(output or "{}").get("jobs", [])
            if "last_run" in job and job["last_run"]["started_ms_ago"] <= longest_ms
        }

    def expect_state(self, state: str) -> None:
        expected = dict.fromkeys(JOBS, state)
        end = time.monotonic() + RECORD_TIME
        for host in self.hosts:
            while (states := self.read_states(host)) != expected and time.monotonic() < end:
                time.sleep(0.2)
            self.assertEqual(states, expected, f"rlock jobs at {host.socket}")

    def run_commands(self) -> list[str]:
        """Starts each job with the command. Returns what it prints, and the keys that it runs."""
        lines = [f"rlock run --once-per {self.period}s {key} -- echo {key}" for key in JOBS]
        return self.hosts[0].run("\n".join(lines)).splitlines()

    def expect_result(self, state: str) -> None:
        self.assertEqual(self.run_commands(), [], "the command must skip each job silently")
        self.expect_state(state)

    def expect_run(self) -> None:
        self.expect_workers(1)
        self.expect_state("running")
        self.finish_work()
        self.expect_result("ok")

    def begin_work(self) -> None:
        self.await_tick()
        self.expect_workers(1)

    def pass_tick(self) -> None:
        self.await_tick()
        self.expect_run()

    def stop_daemons(self, signal_number: int) -> None:
        for host in self.hosts:
            host.daemon.send_signal(signal_number)
        for host in self.hosts:
            self.assertIn(host.daemon.wait(), [0, -signal.SIGKILL])
            host.daemon.returncode = 0  # otherwise, Host reports a crash

    def restart_daemons(self) -> None:
        for host in self.hosts:
            host.start_daemon()

    def check(self, start_servers: "Step", period: int, scenario: "Step") -> None:
        start_servers(self)
        self.start_replicas(period)
        scenario(self)
        # The fault must neither cost the next period its run, nor repeat the run of this period.
        if period == self.interval:
            self.pass_tick()
        else:
            self.await_tick()
            self.expect_workers(0)
        self.assertNotIn("skipped key=", self.read_logs(), "a run explains each skip")

    def read_logs(self) -> str:
        logs = sorted(self.directory.glob("*.log"))
        return "".join(f"--- {log.name}\n{log.read_text()}" for log in logs)


Step = Callable[[Application], None]


def command_first(app: Application) -> None:
    app.await_tick(early_by=10)  # the period has begun
    app.assertEqual(app.run_commands(), list(JOBS))
    app.expect_workers(0)
    app.expect_result("ok")


def redis_down_at_tick(app: Application) -> None:
    """Redis also loses its data."""
    app.pass_tick()
    app.await_tick(early_by=2)
    app.kill_master()
    app.sleep_until(10)
    app.master.start()
    app.expect_run()


def failover_at_tick(app: Application) -> None:
    app.await_tick(early_by=2)
    app.kill_master()
    app.expect_run()


def daemons_down_at_tick(app: Application) -> None:
    app.pass_tick()
    app.await_tick(early_by=2)
    app.stop_daemons(signal.SIGTERM)
    app.sleep_until(3)  # Laravel's process is new, so it waits only five seconds
    app.restart_daemons()
    app.expect_run()


def daemons_restarted_in_job(app: Application) -> None:
    for signal_number in [signal.SIGTERM, signal.SIGKILL]:
        app.begin_work()
        app.stop_daemons(signal_number)
        app.restart_daemons()
        app.finish_work()
        app.expect_result("ok")


def workers_killed(app: Application) -> None:
    app.begin_work()
    for worker in app.workers:
        worker.kill()
        app.replicas.remove(worker)
    app.expect_result("unfinished")


def in_job(outage: Step) -> Step:
    """Returns a scenario in which the running jobs must survive the outage."""

    def scenario(app: Application) -> None:
        app.begin_work()
        app.expect_state("running")
        outage(app)
        app.expect_state("running")
        app.finish_work()
        app.expect_result("ok")

    return scenario


def failover(app: Application) -> None:
    app.kill_master()
    app.await_successor()


def redis_down(app: Application) -> None:
    app.restart(downtime=LONG_OUTAGE)


def daemons_down(app: Application) -> None:
    app.stop_daemons(signal.SIGKILL)
    time.sleep(LONG_OUTAGE)
    app.restart_daemons()


def redis_down_at_end(app: Application) -> None:
    """Redis also loses its data."""
    app.begin_work()
    app.kill_master()
    app.finish_work()
    app.master.start()
    app.expect_result("ok")


# The arguments of Application.check(). A request waits for at most half a period, which must
# outlast a failover.
REPLICA_CASES: dict[str, tuple[Step, int, Step]] = {
    "command-first": (Outage.start_single, MINUTE, command_first),
    "replica-killed": (Outage.start_single, MINUTE, workers_killed),
    "redis-at-tick": (Outage.start_single, MINUTE, redis_down_at_tick),
    "redis-at-end": (Outage.start_single, DAY, redis_down_at_end),
    "redis-60s-in-job": (Outage.start_single, DAY, in_job(redis_down)),
    "daemon-at-tick": (Outage.start_single, MINUTE, daemons_down_at_tick),
    "daemon-in-job": (Outage.start_single, MINUTE, daemons_restarted_in_job),
    "daemon-60s-in-job": (Outage.start_single, DAY, in_job(daemons_down)),
    "sentinel-at-tick": (Outage.start_sentinels, 2 * MINUTE, failover_at_tick),
    "sentinel-in-job": (Outage.start_sentinels, DAY, in_job(failover)),
    "cluster-at-tick": (Outage.start_cluster, 2 * MINUTE, failover_at_tick),
    "cluster-in-job": (Outage.start_cluster, DAY, in_job(failover)),
}
# The arguments of celery_cases.check().
CELERY_CASES: dict[str, tuple[Callable[[Outage], None], celery_cases.Fault, int]] = {
    "celery-retry": (Outage.start_single, celery_cases.attempt_fails, 2),
    "celery-process": (Outage.start_single, celery_cases.process_killed, 2),
    "celery-worker": (Outage.start_single, celery_cases.worker_killed, 2),
    "celery-host": (Outage.start_single, celery_cases.host_dies, 2),
    "celery-sentinel": (Outage.start_sentinels, celery_cases.failover, 1),
}
CASES = [*REPLICA_CASES, *CELERY_CASES, "early-ticks"]


def check_case(app: Application, name: str) -> None:
    if name in REPLICA_CASES:
        app.check(*REPLICA_CASES[name])
    elif name in CELERY_CASES:
        celery_cases.check(app, *CELERY_CASES[name])
    else:
        early_ticks.check(app)


def run_case(name: str) -> None:
    """Runs in a process of its own, which the servers do not outlive."""
    app = Application()
    app.maxDiff = None
    signal.signal(signal.SIGALRM, lambda *_: app.fail(f"not finished after {TIME_LIMIT} s"))
    signal.alarm(TIME_LIMIT)
    app.setUp()
    failure = ""
    try:
        check_case(app, name)
    except Exception:
        failure = traceback.format_exc() + app.read_logs()
    finally:
        for replica in app.replicas:
            if output := replica.kill():
                failure += f"--- {replica.key}\n{output}"
        has_passed = app.doCleanups() and not failure
    print(f"{name:<20}", "passed" if has_passed else "FAILED\n" + failure)
    sys.exit(0 if has_passed else 1)


def main(names: list[str]) -> int:
    if not set(names) <= set(CASES):
        sys.exit(f"schedulers: the cases are: {' '.join(CASES)}")
    os.environ["TZ"] = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during the test
    processes = [multiprocessing.Process(target=run_case, args=[name]) for name in names]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    return 1 if any(process.exitcode for process in processes) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or CASES))
