# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps that start one job many times on both hosts, as cron and rlock do. Each start carries the
bounds of its period, and the hosts can be in different time zones.

Runs end at once, so the key and the record decide each start exactly. It runs unless the key has a
cooldown or job_ledger.py forbids it, whatever an administrator or a data loss has done in between.
A forbidden start leaves neither a cooldown nor an entry in the history.
"""

from contextlib import contextmanager
from dataclasses import dataclass
from typing import Iterator

from clock import DAY, HOUR, MINUTE, REJOIN_MS, SECOND, Period
from dice import JOB_KEYS, Dice
from finding import expect
from job_ledger import Record
from ledger import REST_TOLERANCE_MS
from model import Client, Json, Key, Request
from operate import Operate
from servers import Daemon
from steps import Step, Steps
from use_jobs import LEFTOVER_WAIT_MS, TTL_MIN_MS, UseJobs
from world import World

WEEK_MS = 7 * DAY
PERIODS_MS = [2 * HOUR, 4 * HOUR, DAY]  # a cooldown ends within the idle day
UTC_OFFSETS_MS = [0, 0, HOUR, -5 * HOUR, 5 * HOUR + 45 * MINUTE, 13 * HOUR]
LINGER_MAX_MS = SECOND  # for any lease.linger that the test configures
EVENTS = 12  # of one schedule


@dataclass
class Schedule:
    record: Record
    key: Key
    once_per_ms: int
    utc_offsets_ms: dict[Daemon, int]


class UseSchedules(Steps):
    def __init__(self, world: World, dice: Dice, operate: Operate, jobs: UseJobs) -> None:
        super().__init__(world, dice)
        self._operate = operate
        self._jobs = jobs

    def weights(self) -> dict[Step, float]:
        return {self.follow_schedule: 0.6, self.run_in_long_week: 0.15, self.learn_limit: 0.1}

    @contextmanager
    def _schedule(self, once_per_ms: int) -> Iterator[Schedule]:
        """Lends a job whose key is free."""
        world, name = self.world, self.dice.choice(JOB_KEYS)
        self._operate.start_all()
        offsets_ms = {daemon: self.dice.choice(UTC_OFFSETS_MS) for daemon in world.daemons}
        record, key = self._jobs.records[name], self._jobs.keys[name]
        schedule = Schedule(record, key, once_per_ms, offsets_ms)
        world.ledger.keys[name] = key
        world.note(f"a schedule of {name} begins, with the offsets {[*offsets_ms.values()]}")
        self._pass(world.redis.locked_ms(name) + 1)
        key.past = key.past._replace(rests_until=0)
        yield schedule
        world.settle()
        del world.ledger.keys[name]

    @contextmanager
    def _client(self, daemon: Daemon | None = None) -> Iterator[Client]:
        client = self.world.new_administrator(daemon or self.any_daemon())
        client.is_reserved = True
        self._jobs.name_session(client)
        yield client
        self.world.hang_up(client)

    def _pass(self, ms: int) -> None:
        """Afterwards both daemons are on Redis's list again, so no start has to wait for that."""
        world = self.world
        world.advance(max(ms - REJOIN_MS - SECOND, 0))
        for _ in range(REJOIN_MS // SECOND + 1):
            world.advance(SECOND)
        self._jobs.forget_unused()

    # Starts.

    def _job(self, period: Period) -> Json:
        clock = self.world.clock
        tick = {
            "at_ms": clock.booted_at + clock.now,
            "utc_offset_ms": 0,
            "period_past_ms": clock.now - period.begin,
            "period_left_ms": period.end - clock.now,
        }
        job = {"once_per_ms": period.once_per_ms, "tick": tick}
        return job | self.dice.some(0.25, on_success=True)

    def _next_job(self, schedule: Schedule, daemon: Daemon) -> Json:
        """Returns the parameter `job` for a start on that host."""
        clock = self.world.clock
        self.world.advance(1)
        offset_ms = schedule.utc_offsets_ms[daemon]
        return self._job(clock.period_of_tick(schedule.once_per_ms, clock.now, offset_ms))

    def _lock(self, client: Client, schedule: Schedule, job: Json) -> Request:
        terms = {"ttl_ms": TTL_MIN_MS, "max_hold_ms": None}
        return self._jobs.lock_job(client, schedule.record, job, **terms)

    def _start(self, schedule: Schedule, daemon: Daemon | None = None) -> None:
        dice, daemon = self.dice, daemon or self.any_daemon()
        job = self._next_job(schedule, daemon)
        self._run(schedule, daemon, job, exit_status=dice.choice([0, 0, 1]))
        if dice.chance(0.1):  # the same start asks again, as after a restart of its daemon
            self._run(schedule, daemon, job, exit_status=0)

    def _run(self, schedule: Schedule, daemon: Daemon, job: Json, exit_status: int) -> None:
        last_run = schedule.record.counted
        with self._client(daemon) as client:
            history = self._history(client, schedule)
            request = self._lock(client, schedule, job)
            if request.error == "held" and request.why is None and last_run is not None:
                self._judge_leftover(request, last_run.started_at, last_run.period.end)
            self._finish(schedule, request, history, exit_status)

    def _judge_leftover(self, skipped: Request, run_at: int, cooldown_end: int) -> None:
        """A start waits for the cooldown of a run from before its period."""
        period = skipped.period
        latest = min(skipped.sent_at + LEFTOVER_WAIT_MS, period.end - MINUTE) - SECOND
        is_leftover = run_at < period.begin and cooldown_end < latest
        expect(not is_leftover, f"{skipped} is skipped for the cooldown of an earlier period")

    def _test_by_hand(self, schedule: Schedule) -> None:
        """A run without a period neither uses up the period nor allows another run in it."""
        with self._client() as client:
            self._jobs.declare(client, schedule.record)
            history = self._history(client, schedule)
            terms = {"ttl_ms": TTL_MIN_MS, "max_hold_ms": None}
            request = self.world.call(client, "try_lock", key=schedule.key.name, **terms)
            self._jobs.judge_start(request, schedule.record)
            self._finish(schedule, request, history, exit_status=self.dice.choice([0, 1]))

    def _history(self, client: Client, schedule: Schedule) -> set[int]:
        grants = self.world.ask(client, "history", key=schedule.key.name)["grants"]
        return {grant["fence"] for grant in grants}

    def _finish(
        self, schedule: Schedule, start: Request, history: set[int], exit_status: int
    ) -> None:
        """Ends the run, if there is one. `history` is from before the start."""
        world, key, client = self.world, schedule.key, start.client
        if start.result:
            schedule.record.set_result(world.clock.now, exit_status)
            world.ask(client, "unlock", lock=start.id, exit_status=exit_status)
        else:
            expect(self._history(client, schedule) <= history, f"{start} is in the history")
        if start.error == "held" and start.why is None:
            has_cooldown = start.sent_at <= key.past.rests_until + REST_TOLERANCE_MS
            expect(has_cooldown, f"{start} is skipped, although the key has no cooldown")
        world.advance(LINGER_MAX_MS)
        left_ms = max(key.past.rests_until - world.clock.now, 0)
        locked_ms = world.redis.locked_ms(key.name)
        expect(
            abs(locked_ms - left_ms) <= REST_TOLERANCE_MS,
            f"after {start}, the key is locked for {locked_ms} ms instead of {left_ms} ms",
        )
        self._jobs.read(client, key.name)

    # What happens between two starts.

    def _wait(self, schedule: Schedule) -> None:
        self._pass(self.dice.randint(1, schedule.once_per_ms))

    def _await_end_of_cooldown(self, schedule: Schedule) -> None:
        """The next start comes just before or just after that end."""
        left_ms = schedule.key.past.rests_until - self.world.clock.now
        self._pass(left_ms + self.dice.randint(-LEFTOVER_WAIT_MS, SECOND))

    def _change_period(self, schedule: Schedule) -> None:
        schedule.once_per_ms = self.dice.choice(PERIODS_MS)

    def _toggle_pause(self, schedule: Schedule) -> None:
        with self._client() as client:
            self._jobs.set_pause(client, schedule.record, not schedule.record.is_paused)

    def _force(self, schedule: Schedule) -> None:
        has_cooldown = schedule.key.past.rests_until > self.world.clock.now
        with self._client() as client:
            request = self._jobs.force(client, schedule.record, self.dice.chance(0.5))
        expect(request.error is None or not has_cooldown, f"{request} fails: {request.error}")

    def _delete_key(self, schedule: Schedule) -> None:
        self.world.note(f"Redis loses the key {schedule.key.name}")
        self.world.redis.delete(schedule.key.name)
        schedule.key.past = schedule.key.past._replace(rests_until=0)

    def _lose_key(self, schedule: Schedule) -> None:
        """A daemon that starts finds out that its cooldown is gone, and does not restore it."""
        if not self._operate.spared:
            self._delete_key(schedule)
            self._start(schedule)
            for daemon in self.world.daemons:
                self._jobs.renew_program(daemon)

    def _lose_data(self, schedule: Schedule) -> None:
        """A host that has seen the record decides by its memory, whichever host has run the job."""
        if self._operate.spared:
            return
        witness = self.any_daemon()
        self._start(schedule, witness)
        self._jobs.delete_records()
        self._delete_key(schedule)
        if self.dice.chance(0.5):
            self._jobs.renew_program(witness)
        with self._client(witness) as client:
            request = self._lock(client, schedule, self._next_job(schedule, witness))
            if request.result:
                schedule.record.set_result(self.world.clock.now, exit_status=1)
                self.world.ask(client, "unlock", lock=request.id, exit_status=1)
        self._jobs.write_back()

    # Steps.

    def follow_schedule(self) -> None:
        events = {
            self._wait: 5,
            self._await_end_of_cooldown: 3,
            self._test_by_hand: 2,
            self._force: 2,
            self._toggle_pause: 1,
            self._lose_key: 1,
            self._lose_data: 1,
            self._change_period: 1,
        }
        with self._schedule(self.dice.choice(PERIODS_MS)) as schedule:
            for event in self.dice.choices(list(events), events.values(), k=EVENTS):
                self.world.note(f"next in the schedule: {event.__name__}")
                event(schedule)
                self._start(schedule)
                if schedule.record.is_paused and self.dice.chance(0.4):
                    self._toggle_pause(schedule)
                    self._start(schedule)

    def run_in_long_week(self) -> None:
        """The week in which the clocks are set back exceeds the maximum of at_least_ms."""
        with self._schedule(WEEK_MS) as schedule:
            now = self.world.clock.now
            period = Period(WEEK_MS, now, now + WEEK_MS + self.dice.randint(HOUR, 3 * HOUR))
            self._run(schedule, self.any_daemon(), self._job(period), exit_status=0)
            self._force(schedule)

    def learn_limit(self) -> None:
        """A job without overdue_ms succeeds for four windows, after an outage in the first."""
        dice = self.dice
        with self._schedule(DAY) as schedule:
            for daemon in self.world.daemons:
                self._jobs.forget_as_administrator(daemon, schedule.record)
            gaps_ms = [dice.randint(DAY, 3 * DAY) for _ in range(16)]
            gaps_ms[dice.randrange(3)] = dice.randint(5 * DAY, 12 * DAY)
            for gap_ms in gaps_ms:
                self._start(schedule)
                if not self._operate.spared and dice.chance(0.1):
                    self._jobs.lose_jobs()
                self._pass(gap_ms)
                self._jobs.list_jobs()
