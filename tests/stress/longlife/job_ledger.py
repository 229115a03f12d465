# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What the record of each scheduled job must say. No virtual time passes between an event and its
record, so all times are exact."""

from dataclasses import dataclass

from clock import DAY
from model import Json

KEPT_MS = 90 * DAY  # an unused record is kept this long after it has become overdue
FORGOTTEN_KEPT_MS = 490 * DAY
ANNOUNCED_MS = 7 * DAY  # how long the metrics name a forgotten job


def _without_none(members: Json) -> Json:
    return {name: value for name, value in members.items() if value is not None}


@dataclass
class Run:
    fence: int | None  # None: a failed start
    started_at: int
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


@dataclass
class Record:
    key: str
    first_at: int | None = None  # None: the job is unknown or forgotten
    requested_at: int = 0
    overdue_ms: int | None = None
    success_at: int | None = None
    run: Run | None = None
    was_forgotten: bool = False
    announced_at: int | None = None  # the last forget_job, unless it was quiet

    def request(self, now: int, overdue_ms: int | None) -> None:
        self.first_at = self.first_at or now
        self.requested_at = now
        self.overdue_ms = overdue_ms or self.overdue_ms

    def set_result(self, ended_at: int, exit_status: int) -> None:
        self.run.ended, self.run.ended_at, self.run.exit_status = "released", ended_at, exit_status
        if exit_status == 0:
            self.success_at = ended_at

    def fail_start(self, now: int, exit_status: int, elapsed_ms: int) -> None:
        if self.run is None or self.run.started_at < now - elapsed_ms:
            self.run = Run(None, now, "released", now, exit_status)

    def forget(self, now: int, is_quiet: bool) -> None:
        self.first_at = self.overdue_ms = self.success_at = self.run = None
        self.was_forgotten = True
        self.announced_at = None if is_quiet else now

    def describe(self, now: int) -> list[Json]:
        """Returns what `jobs` lists for the key, without the host."""
        if self.first_at is None:
            return []
        state = self.run.state if self.run else "new"
        if self.overdue_ms and now - (self.success_at or self.first_at) > self.overdue_ms:
            state = "overdue"
        job = {
            "key": self.key,
            "state": state,
            "overdue_ms": self.overdue_ms,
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
        if self.overdue_ms is None:
            return metrics
        state = self.run.state if self.run else "new"
        has_failed = state in ("failed", "unfinished")
        failed_at = (self.run.ended_at or self.run.started_at) if has_failed else None
        return metrics | {
            "last_success_timestamp_seconds": timestamp(self.success_at),
            "first_request_timestamp_seconds": timestamp(self.first_at),
            "overdue_after_seconds": self.overdue_ms / 1000,
            "failure_timestamp_seconds": timestamp(failed_at),
            "running": int(state == "running"),
        }
