# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Judges each message of a daemon: every request gets exactly one reply, in time, and every error
has a cause. Passes grants and losses on to the ledger."""

import os
from typing import Any, Callable

from clock import NEVER, SECOND, Clock
from finding import Finding, expect
from ledger import Ledger
from model import Client, Hold, Json, Key, Request, State
from sessions import Sessions

VALID_PART = 0.9  # a renewal is valid for the ttl less the drift margin, so at least for this part
JOB_METHODS = ("job", "end_job", "jobs", "forget_job", "pause_job")


def is_administrator(client: Client) -> bool:
    return client.uid == os.getuid()


def or_never(ms: int | str | None) -> int:
    return ms if isinstance(ms, int) else NEVER


def least_validity(hold: Hold, refresh: Request) -> float:
    if refresh.params.keys() - {"lock", "key", "fence"} == {"lifetime_ms"}:
        return refresh.sent_at  # the lease is not renewed
    return min(refresh.sent_at + hold.ttl * VALID_PART, hold.lifetime_until)


class Oracle:
    def __init__(self, clock: Clock, keys: list[Key]) -> None:
        self._clock = clock
        self.ledger = Ledger(clock, keys)
        self.sessions = Sessions(clock, self.ledger)
        self.crashed_at = NEVER  # when a daemon was last killed
        self._judges: dict[str, Callable[[Request], None]] = {
            "lock": self._judge_lock,
            "try_lock": self._judge_lock,
            "unlock": self._judge_unlock,
            "refresh": self._judge_refresh,
            "hello": self._judge_hello,
        }

    def pending(self) -> list[Request]:
        return [request for client in self.sessions.clients for request in client.pending.values()]

    # Requests.

    def on_request(self, client: Client, message: Json, in_batch: bool) -> Request:
        params, now = message.get("params", {}), self._clock.now
        names = params.get("keys", [params["key"]] if "key" in params else [])
        if params.get("lock") in client.locks:
            names = [key.name for key in client.locks[params["lock"]].keys]
        if message["method"] in JOB_METHODS:
            names = []  # they affect no lock, and use_jobs.py judges their replies
        request = Request(
            client=client,
            id=message.get("id"),
            method=message["method"],
            params=params,
            sent_at=now,
            sent_round=self.ledger.round,
            due_at=now,
            in_batch=in_batch,
            keys=[self.ledger.keys[name] for name in names],
        )
        is_unlock = request.method == "unlock" and "token" not in params
        if is_unlock or (request.is_lock and not request.has_lock_id):
            for key in request.keys:  # the client shows that it knows of the loss
                client.lost.pop(key.name, None)
        if request.is_lock:
            self._on_lock(request)
        elif request.method == "unlock":
            self._on_unlock(request)
        elif request.method == "refresh":
            self._on_refresh(request)
        elif request.method == "hello":
            client.until_exit |= params.get("until_exit", False)
        elif request.method == "watch" and "seen" in params:
            request.due_at += or_never(params.get("wait_ms"))
        elif params.get("only_cooldown"):
            pass  # no holder is affected; see Steps.end_cooldown()
        elif request.method == "force_unlock" and is_administrator(client):
            self.ledger.force(request.keys[0])
            for other in self.sessions.clients:
                other.lost.pop(request.keys[0].name, None)
        if request.id is not None:
            client.pending[request.id] = request
        return request

    def _on_lock(self, request: Request) -> None:
        params, options = request.params, request.client.daemon.options
        request.ttl = params.get("ttl_ms", options["lease.ttl"])
        request.max_hold = or_never(params.get("max_hold_ms", options["lock.max_hold"]))
        if request.method == "lock" and "job" not in params:
            request.due_at += or_never(params.get("wait_ms", options["lock.wait"]))
        if "job" in params:
            request.period = self._clock.period_of_start(params["job"], request.sent_at)
        self._note_ungranted(request, self.ledger.round - 1)
        self._share_attempts(request)
        request.client.longest_ttl = max(request.client.longest_ttl, request.ttl)
        for key in request.keys:
            key.longest_ttl = max(key.longest_ttl, request.ttl)

    def _share_attempts(self, request: Request) -> None:
        """A host makes one attempt for all requests for a key, with the first one's timeout. The
        order of requests from one round is unknown."""
        request.attempt_ends_at = self._own_attempt_end(request)
        for other in self.pending():
            is_local = other.is_lock and other.client.daemon is request.client.daemon
            if not is_local or not any(key in other.keys for key in request.keys):
                continue
            request.attempt_ends_at = min(request.attempt_ends_at, self._own_attempt_end(other))
            if other.sent_round == request.sent_round:
                other.attempt_ends_at = min(other.attempt_ends_at, self._own_attempt_end(request))

    def _own_attempt_end(self, request: Request) -> int:
        timeout_ms: int = request.params.get("attempt_timeout_ms", SECOND)
        return max(request.sent_at, self._clock.woke_at) + timeout_ms

    def _note_ungranted(self, request: Request, last_round: int) -> None:
        request.ungranted_round = last_round
        request.ungranted_at = self._clock.now
        request.pasts = [key.past for key in request.keys]

    def _find_holds(self, request: Request) -> list[Hold]:
        """Returns the locks that an unlock or a refresh refers to."""
        params, client = request.params, request.client
        if "lock" in params:
            return client.holds_of(params["lock"])
        holds = [hold for key in request.keys for hold in key.holds]
        if "fence" in params:
            holds = [hold for hold in holds if hold.fence == params["fence"]]
        if "token" in params:
            return [hold for hold in holds if hold.token == params["token"]]
        if params.keys() == {"key", "fence", "note"}:
            return [hold for hold in holds if hold.daemon is client.daemon]
        return [hold for hold in holds if hold.client is client]

    def _on_unlock(self, request: Request) -> None:
        request.holds = self._find_holds(request)
        certain = [hold for hold in request.holds if not hold.is_doubtful]
        request.must_succeed = len(certain) == len(request.keys) > 0
        if request.id is None:
            request.client.locks.pop(request.params.get("lock"), None)
        for hold in request.holds:
            hold.is_released = hold.is_doubtful = True
            hold.key.may_stay_taken(hold.granted_at + request.params.get("at_least_ms", 0))
            if request.id is None:
                self.ledger.end(hold)

    def _on_refresh(self, request: Request) -> None:
        """The new terms apply from the moment of the request."""
        params, now = request.params, self._clock.now
        request.holds = self._find_holds(request)
        request.must_succeed = bool(request.holds)
        request.client.longest_ttl = max(request.client.longest_ttl, params.get("ttl_ms", 0))
        for hold in request.holds:
            request.must_succeed &= not hold.is_doubtful
            hold.note = params.get("note", hold.note)
            if "max_hold_ms" in params:
                hold.hold_until = min(now + or_never(params["max_hold_ms"]), NEVER)
            if "lifetime_ms" in params:
                hold.lifetime_until = now + params["lifetime_ms"]
                hold.valid_until = min(hold.valid_until, hold.lifetime_until)
                hold.renewed_until = min(hold.renewed_until, hold.lifetime_until)
            if "ttl_ms" in params:
                hold.ttl = params["ttl_ms"]
                hold.key.longest_ttl = max(hold.key.longest_ttl, hold.ttl)
                hold.valid_until = min(hold.valid_until, now + int(hold.ttl * VALID_PART))
                hold.renewed_until = min(hold.renewed_until, now + int(hold.ttl * VALID_PART))

    # Messages of the daemon.

    def on_message(self, client: Client, message: Any) -> None:
        if isinstance(message, list):
            replies = {reply["id"]: reply for reply in message}
            batch = [request for request in client.pending.values() if request.in_batch]
            expect(
                len(message) == len(batch) and replies.keys() == {call.id for call in batch},
                f"the replies to the batch of {client} do not match its requests",
            )
            for request in batch:
                self._on_reply(client, replies[request.id])
        elif "method" in message:
            self._on_notification(client, message["method"], message["params"])
        else:
            self._on_reply(client, message)

    def _on_reply(self, client: Client, reply: Json) -> None:
        request = client.pending.pop(reply["id"], None)
        if request is None:
            raise Finding(f"{client} gets a second reply, or one without a request: {reply}")
        request.reply = reply
        expect(request.error or "result" in reply, f"the reply to {request} is empty")
        expect(not (request.must_succeed and request.error), f"{request} fails: {request.error}")
        if request.method in self._judges:
            self._judges[request.method](request)

    def _judge_lock(self, request: Request) -> None:
        client, params, result = request.client, request.params, request.result
        if "had" in params:
            self._judge_repetition(request)
            return
        for key in request.keys:
            key.may_stay_taken(self._clock.now)
        if result is None:
            self._judge_refusal(request)
            return
        grants = result.get("grants", [result])
        expect(
            [grant["key"] for grant in grants] == sorted(key.name for key in request.keys),
            f"{request} is granted other keys than it asked for",
        )
        expect(("token" in result) == params.get("detached", False), f"{request}: wrong token")
        if request.has_lock_id:
            fences = {grant["key"]: grant["fence"] for grant in grants}
            expect(result["fences"] == fences, f"{request}: the fences differ from the grants")
            client.locks[request.id] = request
        for grant in grants:
            hold = self.ledger.grant(request, grant, result)
            reason = client.early_losses.pop((hold.key.name, hold.fence), None)
            if reason is not None:
                self.ledger.lose(hold, reason)

    def _judge_repetition(self, request: Request) -> None:
        """A granted lock comes again as it was, unless it has ended."""
        client, result = request.client, request.result
        holds = client.holds_of(request.id)
        if result is None:
            expect(request.error == "not_held", f"{request} fails: {request.error}")
            expect(
                not client.is_whole(request.id) or any(hold.is_doubtful for hold in holds),
                f"{request} is refused, although the lock is held",
            )
            return
        expect(client.is_whole(request.id), f"{request} is granted, although the lock has ended")
        expect(
            result["fences"] == {hold.key.name: hold.fence for hold in holds},
            f"{request} gets other fencing tokens than before",
        )
        self.ledger.confirm_lock(holds, result["valid_until_ms"])

    def _has_outwaited_rejoin(self, request: Request) -> bool:
        """A daemon that slept for longer than its leases grants nothing until it is on Redis's list
        again, which can take three seconds. A longer ttl needs a new entry, too, which is late if
        the other daemon dies just then. An attempt that times out meanwhile has failed."""
        data, sent_at = request.reply["error"]["data"], request.sent_at
        return (
            ("stall" in data or "forgotten" in data.get("last_error", ""))
            and (self._clock.might_be_rejoining(sent_at) or sent_at == self.crashed_at)
            and self._clock.now >= request.attempt_ends_at
        )

    def has_outlived_period(self, request: Request) -> bool:
        """Whether the request is for a job whose tick was made in a period that has ended."""
        return request.period is not None and self._clock.now >= request.period.end

    def _judge_refusal(self, request: Request) -> None:
        client = request.client
        has_cause = {
            "held": request.due_at == request.sent_at or request.has_retry_limit,
            "timeout": self._clock.now >= request.due_at,
            "cancelled": request.is_cancelled or client.state is State.LEAVING,
            "shutting_down": client.daemon.is_stopping and not client.is_named,
            "already_held": not client.is_named and any(client.wants(key) for key in request.keys),
            "not_held": request.is_repeated and self.sessions.may_have_dropped(request),
            # One of the first keys has expired or was taken away while the request waited.
            "unavailable": len(request.keys) > 1
            or self._has_outwaited_rejoin(request)
            or self.has_outlived_period(request),
        }
        expect(has_cause.get(request.error), f"{request} fails without a cause: {request.error}")
        if request.error == "unavailable":
            for key in request.keys:
                key.may_run_out(self._clock.now)
        elif request.error == "not_held":
            self.sessions.forget(request)

    def _judge_unlock(self, request: Request) -> None:
        request.client.locks.pop(request.params.get("lock"), None)
        if request.in_batch:  # its lock might have been granted in the same batch
            request.holds = self._find_holds(request)
            expect(request.result or not request.holds, f"{request} fails: {request.error}")
        if request.result and request.holds:  # the result of a repeated unlock is empty
            grants = request.result.get("grants", [request.result])
            expect(
                {grant["fence"] for grant in grants} == {hold.fence for hold in request.holds},
                f"{request} releases other grants than it asked for",
            )
        for hold in request.holds:
            if request.result is None:
                hold.key.may_run_out(self._clock.now)
            else:
                self.ledger.rest(hold, request.params.get("at_least_ms", 0))
                self.ledger.rest_job(hold, request.params.get("exit_status"))
            if hold in hold.key.holds:
                self.ledger.end(hold)

    def _judge_refresh(self, request: Request) -> None:
        result = request.result
        if "lock" in request.params:
            self._judge_refresh_by_id(request)
            return
        for hold in request.holds:
            if hold not in hold.key.holds:
                continue
            if result is None:
                self.ledger.run_out(hold)
                continue
            expect(result["fence"] == hold.fence, f"{request} refreshes another grant than {hold}")
            expect(
                result["valid_until_ms"] >= least_validity(hold, request),
                f"{hold} is not renewed for its ttl of {hold.ttl} ms",
            )
            expect(
                result["ttl_ms"] == hold.ttl or hold.kind.mode != "exclusive",
                f"{hold} had a ttl of {hold.ttl} ms, and now of {result['ttl_ms']} ms",
            )
            self.ledger.confirm(hold, result["valid_until_ms"])

    def _judge_refresh_by_id(self, request: Request) -> None:
        """A refusal ends nothing, because `lost` names the key that has ended."""
        result, holds = request.result, request.client.holds_of(request.params["lock"])
        if result is None:
            return
        expect(holds == request.holds, f"{request} refreshes a lock that has lost a key")
        first = holds[0]
        expect(result["fence"] == first.fence, f"{request} refreshes another grant than {first}")
        expect(
            result["valid_until_ms"] >= least_validity(first, request),
            f"{first} is not renewed for its ttl of {first.ttl} ms",
        )
        self.ledger.confirm_lock(holds, result["valid_until_ms"])

    def _judge_hello(self, request: Request) -> None:
        client, params, result = request.client, request.params, request.result
        client.until_closed = params.get("until_closed", client.until_closed)
        client.closes_for_good = params.get("closes_for_good", client.closes_for_good)
        if "name" in params:
            expect(result, f"{request} fails: {request.error}")
            grace = min(params["grace_ms"], client.daemon.options["session.grace_max"])
            expect(result["session"] == {"grace_ms": grace}, f"{request}: the grace is not {grace}")
            client.grace, client.is_named = grace, True
            client.closes_for_good = params.get("closes_for_good", True)

    def _on_notification(self, client: Client, method: str, params: Json) -> None:
        hold = client.holds.get(params["key"])
        if hold is None or hold.fence != params["fence"]:
            if method == "lost":
                client.early_losses[params["key"], params["fence"]] = params["reason"]
        elif params.get("lock") != hold.lock_id:
            raise Finding(f"a notification about {hold} names another lock: {params}")
        elif method == "lost":
            self.ledger.lose(hold, params["reason"])
        elif method in ("renewed", "safe") and client.state is State.CONNECTED:
            # A notification can cross a refresh that shortens the lease.
            if not any(hold in request.holds for request in client.pending.values()):
                holds = [hold] if hold.lock_id is None else client.holds_of(hold.lock_id)
                self.ledger.confirm_lock(holds, params["valid_until_ms"])

    # Rounds.

    def close_round(self) -> None:
        """All servers are idle, and all their messages have been read."""
        self.sessions.close_round()
        self.ledger.close_round()
        for request in self.pending():
            if request.is_lock and request.client.state is State.CONNECTED and not request.in_batch:
                self._note_ungranted(request, self.ledger.round - 1)
