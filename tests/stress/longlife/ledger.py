# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Who holds which key, and the rules for that.

    - Holders that exclude each other never overlap, and fencing tokens grow.
    - A key is not passed on before the validity that a holder was told before its daemon ended,
      unless that holder has returned, its process has ended, or the key was unlocked by force.
    - A key is not granted while it stays locked for at_least_ms, for the period of a job, or for
      the lifetime of a lock that has ended with its session.
    - A lock ends only for a cause, and it does end with its max_hold_ms, ttl and lifetime.

The rules are checked after each round, when all servers are idle and all messages have been read.
"""

from clock import NEVER, Clock
from finding import expect
from model import LEAD_MS, Hold, Json, Key, Kind, Past, Request, State, can_coexist
from servers import Daemon

# An idle daemon has sent all renewals that are due, which is after half of the ttl at the latest.
# With the drift margin, at least this part of the ttl is left.
RENEWED_PART = 0.45

# A rest counts from the command to Redis, which can be this much older than the grant.
REST_TOLERANCE_MS = 5


class Ledger:
    def __init__(self, clock: Clock, keys: list[Key]) -> None:
        self._clock = clock
        self.keys = {key.name: key for key in keys}
        self.round = 0
        self.n_grants = 0
        self._new_grants: list[tuple[Hold, Request]] = []

    def holds(self) -> list[Hold]:
        return [hold for key in self.keys.values() for hold in key.holds]

    def grant(self, request: Request, grant: Json, result: Json) -> Hold:
        key = self.keys[grant["key"]]
        client = request.client
        granted_at = request.sent_at + result["waited_ms"]
        hold = Hold(
            key=key,
            fence=grant["fence"],
            kind=Kind.of(request.params),
            daemon=client.daemon,
            uid=client.uid,
            client=None if "token" in result else client,
            token=result.get("token"),
            granted_at=granted_at,
            round=self.round,
            ttl=request.ttl,
            auto_refresh=request.params.get("auto_refresh", True),
            note=request.params.get("note", ""),
            hold_until=min(granted_at + request.max_hold, NEVER),
            lifetime_until=min(granted_at + request.params.get("lifetime_ms", NEVER), NEVER),
            valid_until=grant["valid_until_ms"],
            renewed_until=grant["valid_until_ms"],
            lock_id=request.id if request.has_lock_id else None,
            job=request.params.get("job"),
            period=request.period,
        )
        if request.ungranted_round < self.round - 1:  # the reply was delayed
            hold.may_be_forced = hold.is_doubtful = key.forced_at >= granted_at
        expect(granted_at <= self._clock.now, f"{hold} is granted in the future")
        expect(hold.valid_until > granted_at, f"{hold} is granted although it is not valid")
        self._check_past(hold, request)
        self._check_promises(hold, request)

        fence = max(hold.fence, key.past.fences.get(hold.kind, 0))
        key.past = Past({**key.past.fences, hold.kind: fence}, key.past.rests_until)
        self.rest(hold, request.params.get("at_least_ms", 0))
        self.rest_job(hold, exit_status=None)
        key.holds.append(hold)
        if hold.client is not None:
            expect(key.name not in client.holds, f"{client} is granted {key.name} twice")
            client.holds[key.name] = hold
        self._new_grants.append((hold, request))
        self.n_grants += 1
        return hold

    def _check_past(self, hold: Hold, request: Request) -> None:
        past = request.pasts[request.keys.index(hold.key)]
        for kind, fence in past.fences.items():
            expect(
                hold.fence > fence or can_coexist([kind, hold.kind]),
                f"{hold} follows a grant with the fencing token {fence}",
            )
        early_ms = past.rests_until - hold.granted_at
        freed_at = max(hold.key.forced_at, hold.key.cooldown_ended_at)
        expect(
            early_ms <= REST_TOLERANCE_MS or freed_at >= request.ungranted_at,
            f"{hold} is granted {early_ms} ms before the end of an at_least_ms",
        )

    def _check_promises(self, hold: Hold, request: Request) -> None:
        """A silent holder receives no `lost`, so its lock counts here even if it has ended."""
        key = hold.key
        silent = [
            other
            for other in [*key.holds, *key.ended]
            if hold.granted_at < other.promised_until
            and other.client.connection is None
            and other.round <= request.ungranted_round
            and key.forced_at < other.granted_at
        ]
        if silent:
            expect(
                can_coexist([hold.kind, *(other.kind for other in silent)]),
                f"{hold} is granted at {hold.granted_at}, although "
                + "; ".join(f"{other} is valid until {other.valid_until}" for other in silent),
            )

    def rest(self, hold: Hold, at_least_ms: int) -> None:
        """The key stays locked for at_least_ms after the grant."""
        key, until = hold.key, hold.granted_at + at_least_ms
        key.may_stay_taken(until)
        if at_least_ms > 0 and not hold.may_be_forced:
            key.past = key.past._replace(rests_until=max(key.past.rests_until, until))

    def rest_job(self, hold: Hold, exit_status: int | None) -> None:
        """The key of a job stays locked until the end of its period."""
        if hold.job and (exit_status == 0 or not hold.job.get("on_success")):
            self.rest(hold, hold.period.end - hold.granted_at)

    def leave(self, hold: Hold, is_certain: bool) -> None:
        """The lock ends with its session. `is_certain`: the daemon has noticed that just now."""
        hold.key.may_run_out(self._clock.now)
        if hold.lifetime_until < NEVER and hold.kind.mode == "exclusive":
            hold.key.may_stay_taken(hold.lifetime_until)
            if is_certain and not hold.is_doubtful:
                self.rest(hold, hold.lifetime_until - hold.granted_at - LEAD_MS)
        self.end(hold)

    def force(self, key: Key) -> None:
        key.forced_at = self._clock.now
        key.past = key.past._replace(rests_until=0)
        key.may_run_out(self._clock.now)
        for hold in key.holds:
            hold.is_forced = hold.may_be_forced = hold.is_doubtful = True
            hold.is_revoked |= hold.daemon.is_up

    def confirm(self, hold: Hold, valid_until: int) -> None:
        """The daemon has told the client until when the lock is valid."""
        expect(
            valid_until >= hold.valid_until,
            f"{hold} was valid until {hold.valid_until}, and now only until {valid_until}",
        )
        hold.valid_until = valid_until
        hold.renewed_until = max(hold.renewed_until, valid_until)
        hold.is_released = False
        hold.is_doubtful = hold.is_forced

    def confirm_lock(self, holds: list[Hold], valid_until: int) -> None:
        """The same for all keys of a lock. The time is that of the key that ends first."""
        first = min(holds, key=lambda hold: hold.valid_until)
        for hold in holds:
            self.confirm(hold, valid_until if hold is first else max(valid_until, hold.valid_until))

    def end(self, hold: Hold, listed_until: int = 0) -> None:
        hold.key.holds.remove(hold)
        hold.key.ended.append(hold)
        hold.key.may_stay_taken(self._clock.now)
        hold.listed_until = listed_until
        if hold.client is not None:
            del hold.client.holds[hold.key.name]

    def lose(self, hold: Hold, reason: str) -> None:
        now = self._clock.now
        has_cause = {
            "max_hold": now >= hold.hold_until,
            "ttl": now >= hold.lifetime_until - LEAD_MS
            or (not hold.auto_refresh and now >= hold.valid_until - LEAD_MS),
            "expired": now >= hold.renewed_until - LEAD_MS,
            "forced": hold.may_be_forced,
            # A daemon that was down during a force_unlock finds only its effect in Redis.
            "deleted": hold.may_be_forced,
            "taken": hold.may_be_forced,
            "shutdown": hold.daemon.is_stopping and not (hold.client and hold.client.is_named),
        }
        expect(has_cause[reason], f"{hold} is lost without a cause; the reason given is {reason}")
        self.run_out(hold)
        if hold.client is not None and hold.client.state is State.CONNECTED:
            hold.client.lost[hold.key.name] = hold
            if reason == "max_hold" and not hold.may_be_forced:
                hold.blocks_until = hold.valid_until - LEAD_MS

    def run_out(self, hold: Hold) -> None:
        """The lock has ended without an unlock. Its holder might still be at work, so the daemon
        can keep the key for it until the lease is over."""
        hold.key.may_run_out(self._clock.now)
        self.end(hold, listed_until=hold.key.free_at)

    def on_daemon_end(self, daemon: Daemon) -> None:
        """A lease that is kept for a holder who has lost the lock is left to expire. Later holders
        that shared the lease can have extended it."""
        now = self._clock.now
        for key in self.keys.values():
            kept = [hold for hold in key.ended if hold.daemon is daemon and hold.listed_until > now]
            if any(hold.kind.mode != "exclusive" for hold in kept):
                key.may_run_out(now)

    def close_round(self) -> None:
        for hold in self.holds():
            self._age(hold)
        for key in self.keys.values():
            certain = [hold for hold in key.holds if not hold.is_doubtful]
            self._check_exclusion(certain + [hold for hold in key.ended if self._is_at_work(hold)])
        # A grant can have ended within the round, for example in a batch.
        for hold, request in self._new_grants:
            if hold not in hold.key.holds:
                older = [
                    other
                    for other in hold.key.holds
                    if other.round <= request.ungranted_round and not other.is_doubtful
                ]
                self._check_exclusion([hold, *older])
        self._new_grants.clear()
        self.round += 1

    def _is_at_work(self, hold: Hold) -> bool:
        """Whether the lock was taken away, and its holder still has time to end its work."""
        if self._clock.now >= hold.blocks_until:
            return False
        return hold.client.lost.get(hold.key.name) is hold and hold.daemon.is_up

    def _check_exclusion(self, holds: list[Hold]) -> None:
        if len(holds) > 1:
            expect(
                can_coexist([hold.kind for hold in holds]),
                "holders overlap: " + "; ".join(map(str, holds)),
            )

    def _age(self, hold: Hold) -> None:
        """Accounts for the time that has passed."""
        now, client = self._clock.now, hold.client
        ends_at = min(hold.hold_until, hold.lifetime_until)
        if not hold.auto_refresh or hold.is_abandoned:
            ends_at = min(ends_at, hold.valid_until)

        if client is not None and client.state is State.CONNECTED:
            # The client would have been notified of a loss.
            expect(now < ends_at, f"{hold} should have ended at {ends_at}, but no `lost` has come")
            expect(not hold.is_revoked, f"{hold} was taken away, but no `lost` has come")
        elif now >= ends_at:
            self.run_out(hold)
            return
        elif now >= hold.renewed_until - LEAD_MS:
            hold.is_doubtful = True
        elif client is not None and now >= max(client.kept_until, hold.promised_until):
            hold.is_doubtful = True  # its session might be over

        is_renewed = hold.auto_refresh and hold.daemon.is_up and not hold.is_abandoned
        if is_renewed and not hold.is_doubtful:
            hold.renewed_until = max(hold.renewed_until, now + int(hold.ttl * RENEWED_PART))
