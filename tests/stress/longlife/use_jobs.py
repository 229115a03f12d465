# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps that run, pause and forget scheduled jobs, and compare their records with job_ledger.py.

Only these steps and those of use_schedules.py use these keys. Their records last for the whole
life, so they pass through all reloads, replacements, restarts and crashes.

Both daemons must report each record and its metrics exactly, and only to users who may lock its
key. They must write the records back after the test has deleted them, and drop them in time. A lock
with the parameter `job` keeps its key until the end of its period, and other requests skip the job
until then. `only_cooldown` ends that cooldown, and never a run.
"""

import json
import re

from clock import DAY, HOUR, MINUTE, SECOND
from dice import JOB_KEYS, JOB_USER, PRIVATE_JOB_KEY, Dice
from finding import expect
from job_ledger import FORGOTTEN_KEPT_MS, KEPT_MS, Record, Run
from ledger import RENEWED_PART, REST_TOLERANCE_MS
from model import LEAD_MS, REST_AFTER_LOSS_MAX_MS, Client, Hold, Json, Key, Request
from operate import Operate
from oracle import is_administrator
from servers import Daemon
from steps import Step, Steps, user_ids
from traces import job_tables
from use_sessions import UseSessions
from world import World

TTL_MIN_MS = 20 * SECOND  # the lease survives the time that a daemon needs to stop
OVERDUE_MAX_MS = 399 * DAY  # so a job expires before one that is forgotten later
UNUSED_MAX_MS = 60 * DAY  # less than KEPT_MS by more than a period can last
JOB_WAIT_MS = 3 * MINUTE  # how long a library lets the start of a job wait
LEFTOVER_WAIT_MS = 4 * SECOND  # less than LATE_MS of progress.py
EVENTS_MAX = 3  # during one run
PERIODS_MS = [10 * SECOND, 5 * MINUTE, HOUR, 4 * HOUR]  # a cooldown ends within the idle day


def _finds_key_locked(request: Request) -> bool:
    return request.error == "held" and request.why is None


class UseJobs(Steps):
    def __init__(self, world: World, dice: Dice, operate: Operate) -> None:
        super().__init__(world, dice)
        self._operate = operate
        self._sessions = UseSessions(world, dice)
        self.keys = {name: Key(name, "exclusive", limit=2) for name in JOB_KEYS}
        self.records = {name: Record(name) for name in JOB_KEYS}
        self._used_at: dict[tuple[str, Daemon], int] = {}  # each daemon has its own copy

    def weights(self) -> dict[Step, float]:
        return {
            self.run_job: 2,
            self.list_jobs: 1,
            self.fail_start: 0.5,
            self.forget_job: 0.3,
            self.lose_jobs: 0.2,
            self.pause_job: 0.4,
        }

    @property
    def n_records(self) -> int:
        """The number of records in Redis, including those of forgotten jobs."""
        return len({name for name, _ in self._used_at})

    # Reading.

    def list_jobs(self) -> None:
        self.check(self.any_client())

    def _may_lock(self, client: Client, name: str) -> bool:
        is_private = name == PRIVATE_JOB_KEY and "acl.allow" in client.daemon.options
        return not is_private or client.uid == JOB_USER or is_administrator(client)

    def _compare(self, client: Client, jobs: list[Json], names: list[str]) -> None:
        now = self.world.clock.now
        names = [name for name in sorted(names) if self._may_lock(client, name)]
        for job in jobs:
            job.get("last_run", {}).pop("host", None)
            record = self.records[job["key"]]
            if record.unsure_ms and "learned" in job:
                record.unsure_ms = job["overdue_ms"]
            if now - job["last_request_ms_ago"] in record.earlier_requests:
                job["last_request_ms_ago"] = now - record.requested_at
        records = [self.records[name] for name in names]
        expected = [job for record in records for job in record.describe(now, client.daemon)]
        jobs = sorted(jobs, key=lambda job: job["key"])
        expect(jobs == expected, f"{client} gets the jobs {jobs} instead of {expected}")

    def read(self, client: Client, name: str) -> None:
        """The daemon remembers the record if it has started that job."""
        self._compare(client, self.world.ask(client, "jobs", key=name)["jobs"], [name])

    def check(self, client: Client) -> None:
        world = self.world
        self.read(client, self.dice.choice(JOB_KEYS))
        page = world.ask(client, "jobs", **self.dice.some(0.3, **{"from": 1}))
        expect("next" not in page, f"{len(JOB_KEYS)} jobs need a second page")
        self._compare(client, page["jobs"], JOB_KEYS)

        text = world.ask(client, "jobs", prometheus=True)
        lines = re.findall(r'^rlockd_job_(\w+)\{key=(".*")\} (.*)$', text, re.MULTILINE)
        found = sorted((json.loads(key), metric, float(value)) for metric, key, value in lines)
        expected = sorted(
            (name, metric, value)
            for name, record in self.records.items()
            for metric, value in record.metrics(world.clock.now, world.clock.booted_at).items()
            if self._may_lock(client, name)
        )
        expect(found == expected, f"{client} gets the metrics {found} instead of {expected}")

    def _check_elsewhere(self, daemon: Daemon) -> None:
        (other,) = [each for each in self.world.daemons if each is not daemon]
        client = self.world.new_client(other, self.any_uid())
        self.check(client)
        self.world.hang_up(client)

    # Changing.

    def _call(self, client: Client, method: str, record: Record, **params: object) -> bool:
        """Calls `job` or `forget_job`. Returns false if the user is not allowed to."""
        world = self.world
        world.advance(1)  # the order of two changes in the same millisecond is undefined
        now, is_allowed = world.clock.now, self._may_lock(client, record.key)
        request = world.call(client, method, key=record.key, **params)
        expect(request.error == (None if is_allowed else "denied"), f"{request}: {request.error}")
        if not is_allowed:
            return False
        if method == "job":
            record.request(now, params.get("overdue_ms"))
        else:
            record.forget(now, client.daemon, is_quiet="quiet" in params)
        if "exit_status" in params:
            record.fail_start(now, params["exit_status"], params["elapsed_ms"])
        if method == "job" or not record.is_paused:
            self._used_at[record.key, client.daemon] = now
        self._compare(client, request.result["jobs"], [record.key])
        return True

    def declare(self, client: Client, record: Record) -> bool:
        overdue_ms = self.dice.spread(SECOND + 1, OVERDUE_MAX_MS)
        return self._call(client, "job", record, **self.dice.some(0.4, overdue_ms=overdue_ms))

    def fail_start(self) -> None:
        """The period of the failed start begins after the last run, or just before it."""
        world, dice = self.world, self.dice
        client = world.new_client(self.any_daemon(), self.any_uid())
        record = self.records[dice.choice(JOB_KEYS)]
        elapsed_ms = 0
        if record.run is not None:
            age_ms = world.clock.now - record.run.started_at  # _call() adds a millisecond
            has_run = record.run.fence is not None and dice.chance(0.5)
            elapsed_ms = age_ms + 2 if has_run else dice.randint(0, age_ms)
        self._call(client, "job", record, exit_status=dice.randint(1, 255), elapsed_ms=elapsed_ms)
        world.hang_up(client)

    def _forget(self, client: Client, record: Record) -> None:
        self._call(client, "forget_job", record, **self.dice.some(0.4, quiet=True))

    def forget_job(self) -> None:
        self._forget(self.any_client(), self.records[self.dice.choice(JOB_KEYS)])

    def forget_as_administrator(self, daemon: Daemon, record: Record) -> None:
        client = self.world.new_administrator(daemon)
        if record.is_paused:
            self.set_pause(client, record, is_paused=False)
        self._forget(client, record)
        self.world.hang_up(client)

    def pause_job(self) -> None:
        record = self.records[self.dice.choice(JOB_KEYS)]
        self._operate.start_all()
        self.set_pause(self.any_client(), record, is_paused=self.dice.chance(0.4))

    def set_pause(self, client: Client, record: Record, is_paused: bool) -> None:
        world = self.world
        world.advance(1)
        request = world.call(client, "pause_job", key=record.key, paused=is_paused)
        is_allowed = is_administrator(client)
        expect(request.error == (None if is_allowed else "denied"), f"{request}: {request.error}")
        if is_allowed:
            record.is_paused = is_paused and record.first_at is not None
            for daemon in world.daemons:
                self._note_copy(daemon, record)
            self._compare(client, request.result["jobs"], [record.key])

    def force(self, client: Client, record: Record, only_cooldown: bool) -> Request:
        """Lets the job run again, unless only_cooldown finds a lease."""
        world, now = self.world, self.world.clock.now
        is_free = world.redis.locked_ms(record.key) == 0
        if only_cooldown:
            request = self.end_cooldown(client, self.keys[record.key])
        else:
            request = world.call(client, "force_unlock", key=record.key)
        if is_free and now == world.clock.now:
            error = None if record.done_for_ms(now) else "not_held"
            expect(request.error == error, f"{request} ends with {request.error}: {record}")
        if is_free or request.error is None:
            record.counted = None
            self._note_copy(client.daemon, record)
        return request

    def _note_copy(self, daemon: Daemon, record: Record) -> None:
        """After an administrator's change, the daemon keeps a copy of the record."""
        if record.first_at is not None:
            self._used_at.setdefault((record.key, daemon), record.requested_at)

    def lose_jobs(self) -> None:
        if not self._operate.spared and self._used_at:
            self._operate.start_all()
            self.delete_records()
            self.write_back()

    def delete_records(self) -> None:
        world = self.world
        if self.dice.chance(0.5):
            self._read_everywhere()
        else:
            for record in self.records.values():
                record.lose_gaps()
        world.note("Redis loses the records of all jobs")
        world.redis.call(f"DEL {job_tables(world.redis)[0]}")

    def _read_everywhere(self) -> None:
        for daemon in self.world.daemons:
            client = self.world.new_administrator(daemon)
            for name in JOB_KEYS:
                self.read(client, name)
            self.world.hang_up(client)

    def write_back(self) -> None:
        """Each daemon must write its records back when its program starts."""
        world = self.world
        for daemon in self.dice.sample(world.daemons, len(world.daemons)):
            self.renew_program(daemon)
        client = world.new_administrator(self.any_daemon())
        for job in world.ask(client, "jobs")["jobs"]:
            # A daemon does not know that another one has forgotten a job, so it might not know
            # which of its requests was the first one after that.
            record = self.records[job["key"]]
            first_at = world.clock.now - job["first_request_ms_ago"]
            if record.was_forgotten and record.first_at and first_at > record.first_at:
                record.first_at = min(first_at, record.requested_at)
        self.check(client)
        world.hang_up(client)

    def renew_program(self, daemon: Daemon) -> None:
        if self.dice.chance(0.4):
            self._operate.replace_by_signal(daemon)
        else:
            self._restart(daemon)

    def _restart(self, daemon: Daemon) -> None:
        self.world.settle()
        self.dice.choice([self._operate.stop, self._operate.kill])(daemon)
        self._operate.start(daemon)

    # Runs.

    def run_job(self) -> None:
        world, dice = self.world, self.dice
        self._operate.start_all()
        key = self.keys[dice.choice(JOB_KEYS)]
        world.ledger.keys[key.name] = key
        daemon = self.any_daemon()
        client = world.new_client(daemon, dice.choice([self.any_uid(), *user_ids(JOB_USER, 1)]))
        client.is_reserved = True
        record = self.records[key.name]
        if daemon not in self._operate.spared and dice.chance(0.25):
            self._run_until_crash(client, record)
        else:
            self._run(client, record)
        if client.connection is not None:
            world.hang_up(client)
        world.settle()
        self._check_elsewhere(daemon)
        del world.ledger.keys[key.name]

    def _begin(self, client: Client, record: Record, max_hold_ms: int | None) -> Hold | None:
        world, dice = self.world, self.dice
        if not self.declare(client, record):
            return None
        if client.daemon not in self._operate.spared and dice.chance(0.1):
            self._operate.replace_by_signal(client.daemon)
        terms = dice.choice([{}, {}, {}, {"mode": "shared"}, {"limit": 2}])
        terms |= {"ttl_ms": max(dice.duration(), TTL_MIN_MS), "max_hold_ms": max_hold_ms}
        # The lease of an earlier run might have been left to expire.
        self.judge_start(world.call(client, "try_lock", key=record.key, **terms), record)
        return client.holds.get(record.key)

    def name_session(self, client: Client) -> None:
        self.world.ask(client, "hello", name=client.session_name, grace_ms=TTL_MIN_MS)

    def _run(self, client: Client, record: Record) -> None:
        world, dice = self.world, self.dice
        self.name_session(client)
        max_hold_ms = dice.randint(SECOND, TTL_MIN_MS // 4) if dice.chance(0.1) else None
        hold = dice.choice([self._begin, self._begin_period])(client, record, max_hold_ms)
        if hold is None:
            return
        if max_hold_ms is not None:
            world.advance(hold.hold_until - world.clock.now)
            record.run.ended, record.run.ended_at = "max_hold", world.clock.now
            if dice.chance(0.5):
                self._report_end(hold, stopped=True)
                record.run.stopped = True
            world.call(client, "unlock", **hold.target, exit_status=0)
            return
        for _ in range(dice.randint(0, EVENTS_MAX)):
            self._disturb(hold, record)
            self._check_elsewhere(client.daemon)
        if dice.chance(0.3):
            self._end_cooldown_in_vain(hold)
        if hold.job and "on_success" not in hold.job:
            self._check_cooldown(hold, lease_ms=hold.ttl)
        self._end(hold, record)
        if hold.job:
            self._end_period(hold, record)

    def _disturb(self, hold: Hold, record: Record) -> None:
        """The run must outlast each of these events."""
        world, client, daemon = self.world, hold.client, hold.daemon
        if daemon in self._operate.spared or self.dice.chance(0.6):
            for _ in range(self.dice.randint(1, 4)):
                world.advance(int(hold.ttl * RENEWED_PART) - LEAD_MS - 1)
        elif self.dice.chance(0.5):
            self._operate.replace_by_signal(daemon)
        else:
            self._restart(daemon)
            self._sessions.come_back(client)
            if not hold.job:
                self.declare(client, record)

    def _end_cooldown_in_vain(self, hold: Hold) -> None:
        administrator = self.world.new_administrator(self.any_daemon())
        request = self.end_cooldown(administrator, hold.key)
        expect(request.error == "not_held", f"{request} succeeds during the run of {hold}")
        self.world.hang_up(administrator)

    def _end(self, hold: Hold, record: Record) -> None:
        world, client, run = self.world, hold.client, record.run
        way = self.dice.choice(["status"] * 5 + ["no status", "bye", "close", "killed", "forget"])
        exit_status = self._any_exit_status()
        world.note(f"the run of {client} ends by: {way}")
        run.ended, run.ended_at = "gone", world.clock.now
        if way == "status":
            record.set_result(world.clock.now, exit_status)
            world.call(client, "unlock", **hold.target, exit_status=exit_status)
            if self.dice.chance(0.3):
                self._report_end(hold, exit_status=self._any_exit_status())  # too late to count
        elif way == "no status":
            world.call(client, "unlock", **hold.target)
        elif way == "bye":
            self.say_bye(client)
        elif way == "close":
            name = client.session_name
            world.ask(client, "hello", name=name, grace_ms=SECOND, closes_for_good=True)
            world.hang_up(client)
        elif way == "killed":
            self._report_end(hold)
            world.advance(1)
            self.say_bye(client)
        else:
            self.forget_as_administrator(self.any_daemon(), record)
            world.call(client, "unlock", **hold.target, exit_status=exit_status)

    def _any_exit_status(self) -> int:
        return self.dice.choice([0, self.dice.randint(1, 255)])

    def _report_end(self, hold: Hold, **result: int) -> None:
        client = self.world.new_administrator(hold.daemon)
        self.world.ask(client, "end_job", key=hold.key.name, fence=hold.fence, **result)
        self.world.hang_up(client)

    def _run_until_crash(self, client: Client, record: Record) -> None:
        """The daemon dies, and stays down until the other one has noticed that."""
        hold = self._begin(client, record, max_hold_ms=None)
        if hold is None:
            return
        self._operate.kill(client.daemon)
        self.world.advance(hold.ttl)
        record.run.ended = "gone"
        self._check_elsewhere(client.daemon)
        self._operate.start(client.daemon)
        if self.dice.chance(0.5):
            held_ms, exit_status = self.dice.randint(1, hold.ttl // 2), self._any_exit_status()
            self._report_end(hold, held_ms=held_ms, exit_status=exit_status)
            record.set_result(hold.granted_at + held_ms, exit_status)

    # Runs with the parameter `job`.

    def lock_job(self, client: Client, record: Record, job: Json, **terms: object) -> Request:
        """Starts the job, and judges whether it runs."""
        world = self.world
        # The test's clock would take thousands of rounds to outwait a long leftover.
        wait_ms = LEFTOVER_WAIT_MS if world.redis.locked_ms(record.key) else JOB_WAIT_MS
        request = world.call(client, "lock", key=record.key, job=job, wait_ms=wait_ms, **terms)
        record.request(request.sent_at, job.get("overdue_ms"), is_skip=not request.result)
        record.note_start(client.daemon, job, request.period)
        self._used_at[record.key, client.daemon] = request.sent_at
        self.judge_start(request, record)
        if request.result:
            expect(not world.oracle.has_outlived_period(request), f"{request} is granted too late")
            if "on_success" not in job:
                record.counted = record.run
        else:
            world.ask(client, "jobs", key=record.key)  # or Redis could lack a new limit for seconds
        return request

    def judge_start(self, request: Request, record: Record) -> None:
        """A start that has got the key must run unless the record forbids it."""
        hold = request.client.holds.get(record.key)
        if hold is None and request.why is None:
            return
        why = record.forbids(hold.granted_at if hold else self.world.clock.now, request.period)
        expect(
            request.why == why,
            f"{request} gets {request.why or 'the lock'} instead of {why or 'the lock'}: {record}",
        )
        if hold is not None:
            record.run = Run(hold.fence, hold.granted_at, request.period)

    def _lock_in_utc(self, client: Client, record: Record, job: Json, **terms: object) -> Request:
        """Starts the job as a library does, which leaves the period to the daemon."""
        world = self.world
        world.advance(1)
        if self.dice.chance(0.7):
            age_ms = self.dice.choice([0, 0, self.dice.randint(1, JOB_WAIT_MS)])
            at_ms = world.clock.booted_at + world.clock.now - age_ms
            job = job | {"tick": {"at_ms": at_ms, "utc_offset_ms": 0}}
        return self.lock_job(client, record, job, **terms)

    def _begin_period(self, client: Client, record: Record, max_hold_ms: int | None) -> Hold | None:
        dice = self.dice
        if not self._may_lock(client, record.key):
            return None
        job = {"once_per_ms": dice.choice(PERIODS_MS)}
        job |= dice.some(0.4, overdue_ms=dice.spread(DAY, OVERDUE_MAX_MS), on_success=True)
        terms = {"max_hold_ms": max_hold_ms}
        if client.daemon.options["lease.ttl"] < TTL_MIN_MS or dice.chance(0.2):
            terms["ttl_ms"] = max(dice.duration(), TTL_MIN_MS)
        self._lock_in_utc(client, record, job, **terms)
        return client.holds.get(record.key)

    def _check_cooldown(self, hold: Hold, lease_ms: int) -> None:
        """Redis keeps the key until the cooldown ends, and beyond that only for the lease."""
        left_ms = hold.key.past.rests_until - self.world.clock.now
        most_ms = max(left_ms, lease_ms + REST_AFTER_LOSS_MAX_MS) + REST_TOLERANCE_MS
        locked_ms = self.world.redis.locked_ms(hold.key.name)
        expect(
            left_ms <= locked_ms <= most_ms,
            f"{hold} is locked for {locked_ms} ms, but its cooldown ends in {left_ms} ms",
        )

    def _end_period(self, hold: Hold, record: Record) -> None:
        """Another request skips the job during its cooldown, and runs it afterwards."""
        world, key = self.world, hold.key
        client = world.new_administrator(self.any_daemon())
        client.is_reserved = True
        self.name_session(client)
        if key.past.rests_until > world.clock.now:
            self._check_cooldown(hold, lease_ms=0)
            self._try_failing_run(client, record, hold.job)  # the ledger rejects an early grant
        left_ms = max(key.past.rests_until - world.clock.now, REST_AFTER_LOSS_MAX_MS)
        if left_ms <= 10 * self.dice.pace:
            world.advance(left_ms)
            request = self._try_failing_run(client, record, hold.job)
            expect(not _finds_key_locked(request), f"{request} is skipped after the cooldown")
        elif self.dice.chance(0.5):
            self._rerun(client, record, hold)
        elif self.dice.chance(0.6):
            has_cooldown = key.past.rests_until > world.clock.now
            request = self.force(client, record, only_cooldown=False)
            expect(request.error is None or not has_cooldown, f"{request} fails: {request.error}")
        world.hang_up(client)

    def _rerun(self, client: Client, record: Record, hold: Hold) -> None:
        has_cooldown = hold.key.past.rests_until > self.world.clock.now
        request = self.force(client, record, only_cooldown=True)
        if has_cooldown:
            expect(request.error is None, f"{request} does not end the cooldown of {hold}")
            request = self._try_failing_run(client, record, hold.job)
            expect(not _finds_key_locked(request), f"{request} is skipped after only_cooldown")

    def _try_failing_run(self, client: Client, record: Record, job: Json) -> Request:
        job = {name: job[name] for name in job if name != "tick"} | {"on_success": True}
        request = self._lock_in_utc(client, record, job, ttl_ms=TTL_MIN_MS, max_hold_ms=None)
        if request.result:
            record.set_result(self.world.clock.now, exit_status=1)
            self.world.ask(client, "unlock", lock=request.id, exit_status=1)
        return request

    # Expiry.

    def forget_unused(self) -> None:
        """Keeps all records and their copies from expiring before let_expire()."""
        for (name, daemon), used_at in list(self._used_at.items()):
            if self.world.clock.now - used_at > UNUSED_MAX_MS:
                self.forget_as_administrator(daemon, self.records[name])

    def let_expire(self) -> None:
        """Lets so much time pass that Redis and the daemons must have dropped all records."""
        world, daemon = self.world, self.any_daemon()
        world.note("--- all jobs expire")
        record = Record("scheduled/last")
        self.records[record.key] = record
        client = world.new_administrator(daemon)
        self.declare(client, record)
        expires_at = record.requested_at + record.limit_ms() + KEPT_MS
        self.forget_as_administrator(daemon, self.records[JOB_KEYS[0]])
        all_expire_at = world.clock.now + FORGOTTEN_KEPT_MS

        world.advance(expires_at - 1 - world.clock.now)
        self.read(client, record.key)
        world.advance(1)
        expect(not world.ask(client, "jobs", key=record.key)["jobs"], f"{record.key} is kept")
        world.hang_up(client)

        world.advance(all_expire_at - 1 - world.clock.now)
        expect(job_tables(world.redis), "a forgotten job is dropped before its daemon drops it")
        world.advance(2)
        self._used_at.clear()

        # A daemon that still had a record in its memory or its journal would write it now.
        for each in world.daemons:
            for renew_program in self._operate.replace_by_signal, self._restart:
                world.redis.call("SLOWLOG RESET")
                renew_program(each)
                has_written = any("rlockd:jobs:" in line for line in world.redis.last_commands())
                expect(not has_written, f"{each} still has the record of an expired job")
