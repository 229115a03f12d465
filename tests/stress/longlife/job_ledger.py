# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What the record of each scheduled job must say, and which starts it must forbid. No virtual time
passes between an event and its record, so all times are exact."""

from dataclasses import dataclass, field
from itertools import chain, pairwise
from typing import NamedTuple

from clock import DAY, MINUTE, PROMPT_MS, Period, period_lead_ms
from model import Json
from servers import Daemon

KEPT_MS = 90 * DAY  # an unused record is kept this long after it has become overdue
FORGOTTEN_KEPT_MS = 490 * DAY
ANNOUNCED_MS = 7 * DAY  # how long the metrics name a forgotten job
UNLEARNED_MS = 32 * DAY  # the limit until a window of successes is complete
WINDOW_MS = 8 * DAY


def _without_none(members: Json) -> Json:
    return {name: value for name, value in members.items() if value is not None}


@dataclass
class Run:
    fence: int | None  # None: a failed start
    started_at: int
    period: Period | None = None
    ended: str | None = None
    ended_at: int | None = None  # also None if the run has ended with its daemon
    exit_status: int | None = None
    stopped: bool | None = None

    @property
    def state(self) -> str:
        if self.ended is None:
            return "running"
        if self.ended == "gone":
            return "unfinished"
        return "ok" if self.exit_status == 0 else "failed"

    def describe(self, now: int) -> Json:
        until = now if self.ended is None else self.ended_at
        return _without_none(
            {
                "fence": self.fence,
                "started_ms_ago": now - self.started_at,
                "held_ms": None if until is None else until - self.started_at,
                "ended": self.ended,
                "exit_status": self.exit_status,
                "stopped": self.stopped,
            }
        )


class Start(NamedTuple):
    """The last start with a period and without on_success on one host."""

    tick_at_ms: int | None
    period_end: int
    is_again: bool


@dataclass
class Record:
    key: str
    first_at: int | None = None  # None: the job is unknown or forgotten
    requested_at: int = 0
    earlier_requests: list[int] = field(default_factory=list)  # Redis can lack the skips after them
    overdue_ms: int | None = None
    success_at: int | None = None
    run: Run | None = None
    counted: Run | None = None  # the last run that has used up its period, until a force_unlock
    is_paused: bool = False
    starts: dict[Daemon, Start] = field(default_factory=dict)
    windows: list[list[int]] = field(default_factory=list)  # the times of the successes
    unsure_ms: int | None = None  # see lose_gaps()
    was_forgotten: bool = False
    announced_at: int | None = None  # the last forget_job, unless it was quiet

    def request(self, now: int, overdue_ms: int | None, is_skip: bool = False) -> None:
        might_be_unwritten = is_skip and self.first_at is not None
        self.earlier_requests = (
            [*self.earlier_requests, self.requested_at] if might_be_unwritten else []
        )
        self.first_at = self.first_at or now
        self.requested_at = now
        self.overdue_ms = overdue_ms or self.overdue_ms

    def note_start(self, daemon: Daemon, job: Json, period: Period) -> None:
        last, tick_at_ms = self.starts.get(daemon), job.get("tick", {}).get("at_ms")
        if last is None:
            last = Start(None, 0, False)
        if job.get("on_success"):
            self.starts[daemon] = last._replace(is_again=False)
        elif tick_at_ms is None or tick_at_ms != last.tick_at_ms:
            is_again = abs(period.end - last.period_end) < period_lead_ms(period.once_per_ms)
            self.starts[daemon] = Start(tick_at_ms, period.end, is_again)

    def forbids(self, now: int, period: Period | None) -> str | None:
        """Returns the `why` for a start that finds the key free, or None if it must run."""
        if self.is_paused:
            return "paused"
        run = self.counted
        if period is None or run is None:
            return None
        if run.period.end <= period.begin + period_lead_ms(period.once_per_ms):
            return None  # the periods overlap no more than the clocks of two hosts can differ
        is_in_period_of_run = now + PROMPT_MS < run.period.end
        has_run_in_period = (
            run.started_at >= period.begin and run.period.once_per_ms == period.once_per_ms
        )
        return "has_run" if is_in_period_of_run or has_run_in_period else None

    def done_for_ms(self, now: int) -> int:
        return max(self.counted.period.end - now, 0) if self.counted else 0

    def set_result(self, ended_at: int, exit_status: int) -> None:
        self.run.ended, self.run.ended_at, self.run.exit_status = "released", ended_at, exit_status
        if exit_status == 0:
            self.success_at = ended_at
            self._learn(ended_at)
            if self.run.period is not None:
                self.counted = self.run

    def _learn(self, success_at: int) -> None:
        """The success that completes a window also begins the next one."""
        if not self.windows:
            self.windows.append([])
        self.windows[-1].append(success_at)
        if success_at - self.windows[-1][0] >= WINDOW_MS:
            self.windows = [*self.windows[-2:], [success_at]]

    def lose_gaps(self) -> None:
        """Redis has lost the gaps between the successes, and a daemon might write outdated ones
        back. The learned limit is then unknown until the job is forgotten."""
        if self.windows:
            self.unsure_ms = UNLEARNED_MS

    def limit_ms(self) -> int:
        """How long after its last success the job is overdue."""
        if self.overdue_ms or self.unsure_ms:
            return self.overdue_ms or self.unsure_ms
        if len(self.windows) < 2:
            return UNLEARNED_MS
        gaps_ms = [[end - begin for begin, end in pairwise(window)] for window in self.windows]
        limit_ms = max(chain(*gaps_ms)) * 3 // 2 + 5 * MINUTE
        rests_on_one_gap = len(self.windows) == 2 and max(gaps_ms[0]) >= WINDOW_MS
        return max(limit_ms, UNLEARNED_MS) if rests_on_one_gap else limit_ms

    def fail_start(self, now: int, exit_status: int, elapsed_ms: int) -> None:
        if self.run is None or self.run.started_at < now - elapsed_ms:
            self.run = Run(None, now, ended="released", ended_at=now, exit_status=exit_status)

    def forget(self, now: int, daemon: Daemon, is_quiet: bool) -> None:
        if self.is_paused:
            return
        self.first_at = self.overdue_ms = self.success_at = self.run = None
        self.counted = self.unsure_ms = None
        self.windows = []
        self.starts.pop(daemon, None)
        self.was_forgotten = True
        self.announced_at = None if is_quiet else now

    def describe(self, now: int, daemon: Daemon) -> list[Json]:
        """Returns what `jobs` of that daemon lists for the key, without the host."""
        if self.first_at is None:
            return []
        state = self.run.state if self.run else "new"
        if now - (self.success_at or self.first_at) > self.limit_ms():
            state = "overdue"
        elif self.is_paused and state in ("new", "ok"):
            state = "paused"
        start = self.starts.get(daemon)
        job = {
            "key": self.key,
            "state": state,
            "paused": self.is_paused or None,
            "overdue_ms": self.limit_ms(),
            "learned": self.overdue_ms is None or None,
            "done_for_ms": self.done_for_ms(now) or None,
            "started_again": start and start.is_again and now < start.period_end or None,
            "first_request_ms_ago": now - self.first_at,
            "last_request_ms_ago": now - self.requested_at,
            "last_success_ms_ago": self.success_at and now - self.success_at,
            "last_run": self.run and self.run.describe(now),
        }
        return [_without_none(job)]

    def metrics(self, now: int, booted_at: int) -> dict[str, float]:
        """Returns the values of the key's metrics, by their names after `rlockd_job_`."""

        def timestamp(at: int | None) -> float:
            return (booted_at + at) / 1000 if at else 0

        metrics = {}
        if self.announced_at and now - self.announced_at < ANNOUNCED_MS:
            metrics["forgotten_timestamp_seconds"] = timestamp(self.announced_at)
        if self.first_at is None:
            return metrics
        state = self.run.state if self.run else "new"
        has_failed = state in ("failed", "unfinished")
        failed_at = (self.run.ended_at or self.run.started_at) if has_failed else None
        return metrics | {
            "last_success_timestamp_seconds": timestamp(self.success_at),
            "first_request_timestamp_seconds": timestamp(self.first_at),
            "overdue_after_seconds": self.limit_ms() / 1000,
            "failure_timestamp_seconds": timestamp(failed_at),
            "running": int(state == "running"),
        }
