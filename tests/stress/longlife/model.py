# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What the clients have asked for and have been told. All times are virtual milliseconds."""

from collections import deque
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, NamedTuple

from clock import NEVER, Period
from connection import Connection, Owner
from servers import Daemon

Json = dict[str, Any]

LEAD_MS = 150  # `lost` comes at most this long before valid_until_ms
REST_AFTER_LOSS_MAX_MS = 2000  # the longest lock.rest_after_loss that the test configures


class Kind(NamedTuple):
    """How a lock shares its key."""

    mode: str  # "exclusive", "shared" or "semaphore"
    limit: int
    permits: int

    @staticmethod
    def of(params: Json) -> "Kind":
        if "limit" in params:
            return Kind("semaphore", params["limit"], params.get("permits", 1))
        return Kind(params.get("mode", "exclusive"), 1, 1)


def can_coexist(kinds: list[Kind]) -> bool:
    if len({kind.mode for kind in kinds}) > 1:
        return False
    if all(kind.mode == "shared" for kind in kinds):
        return True
    return sum(kind.permits for kind in kinds) <= max(kind.limit for kind in kinds)


class Past(NamedTuple):
    """What earlier grants of a key demand of later ones."""

    fences: dict[Kind, int]  # the largest fencing token of each kind
    rests_until: int  # no grant is allowed before this time, because of at_least_ms


@dataclass(eq=False)
class Key:
    name: str
    usual_mode: str
    limit: int  # of all requests that use the key as a semaphore
    past: Past = Past({}, 0)
    holds: list["Hold"] = field(default_factory=list)
    ended: deque["Hold"] = field(default_factory=lambda: deque(maxlen=100))
    forced_at: int = -1  # the last force_unlock
    cooldown_ended_at: int = -1  # the last force_unlock with only_cooldown, unless it has failed
    longest_ttl: int = 0  # since the last idle day
    free_at: int = 0  # a lease or a rest without a known holder can last until this time

    def may_stay_taken(self, until: int) -> None:
        self.free_at = max(self.free_at, until)

    def may_run_out(self, start: int) -> None:
        """A lease that was last renewed at `start` might be left to expire."""
        self.may_stay_taken(start + (self.longest_ttl + REST_AFTER_LOSS_MAX_MS) * 11 // 10)


@dataclass(eq=False)
class Hold:
    """A grant that a client was told of."""

    key: Key
    fence: int
    kind: Kind
    daemon: Daemon
    uid: int
    client: "Client | None"  # None: detached, or left by a client without a session in a crash
    token: str | None  # of a detached lock
    granted_at: int
    round: int  # in which the client was told
    ttl: int
    auto_refresh: bool
    note: str
    hold_until: int  # the end by max_hold_ms
    lifetime_until: int  # the end by lifetime_ms
    valid_until: int  # the last valid_until_ms that the client was told
    renewed_until: int  # a daemon that renews in time has extended the lease at least this far
    lock_id: int | None = None  # in a named session
    job: Json | None = None  # that parameter of its request
    period: Period | None = None  # of that job
    listed_until: int = 0  # after its end: until when `inspect` can still show it
    blocks_until: int = 0  # after `lost`: others must wait until this time, or for its unlock
    is_forced: bool = False  # force_unlock came after the grant
    is_revoked: bool = False  # its daemon was running then, and so has received the message
    may_be_forced: bool = False  # or it came before the client was told of the grant
    is_released: bool = False  # an unlock was sent
    is_doubtful: bool = False  # it might have ended for a good reason, unknown to the client

    def __str__(self) -> str:
        owner = self.client or ("a token" if self.token else "a client of a crashed daemon")
        return f"{self.key.name} ({self.kind.mode}, fence {self.fence}, {owner} on {self.daemon})"

    @property
    def target(self) -> Json:
        """The parameter by which an unlock or a refresh of its client names the lock."""
        return {"key": self.key.name} if self.lock_id is None else {"lock": self.lock_id}

    @property
    def is_abandoned(self) -> bool:
        return self.client is None and self.token is None

    @property
    def promised_until(self) -> int:
        """Until when its holder relies on the lock, unaware that its daemon has ended; or 0."""
        is_promised = self.client is not None and self in self.client.promised
        return self.valid_until if is_promised else 0


@dataclass(eq=False)
class Request:
    client: "Client"
    id: int | str | None
    method: str
    params: Json
    sent_at: int
    sent_round: int
    due_at: int  # the end of its wait_ms
    in_batch: bool
    keys: list[Key]
    reply: Json | None = None
    is_cancelled: bool = False
    is_repeated: bool = False  # its client has returned, and asks whether the daemon still has it
    may_get_no_reply: bool = False  # its connection ended while the reply might have been in flight
    holds: list[Hold] = field(default_factory=list)  # the locks that unlock or refresh is about
    must_succeed: bool = False

    # For lock and try_lock: the terms with the daemon's defaults applied, and the last moment at
    # which the request was certainly not granted yet.
    ttl: int = 0
    max_hold: int = NEVER
    attempt_ends_at: int = NEVER  # the earliest timeout of an attempt that counts for the request
    period: Period | None = None  # with the parameter `job`
    ungranted_round: int = 0
    ungranted_at: int = 0
    pasts: list[Past] = field(default_factory=list)  # of `keys` at that moment

    def __str__(self) -> str:
        return f"{self.method} {self.id} of {self.client}"

    @property
    def is_lock(self) -> bool:
        """Whether the request asks for a new lock."""
        return self.method in ("lock", "try_lock") and "had" not in self.params

    @property
    def has_lock_id(self) -> bool:
        return self.is_lock and self.client.is_named and "detached" not in self.params

    @property
    def has_retry_limit(self) -> bool:
        return self.params.get("retry", {}).get("max") is not None

    @property
    def is_awaited(self) -> bool:
        """Whether a reply must come without waiting for a key."""
        is_pending = self.id in self.client.pending and not self.may_get_no_reply
        return is_pending and self.due_at == self.sent_at

    @property
    def result(self) -> Any:
        return self.reply.get("result") if self.reply else None

    @property
    def error(self) -> str | None:
        if self.reply is None or "error" not in self.reply:
            return None
        return self.reply["error"]["data"]["reason"]

    @property
    def why(self) -> str | None:
        return self.reply["error"]["data"].get("why") if self.error else None


class State(Enum):
    """
    CONNECTED --> LEAVING --> GONE      bye, or a half-close without a session
       |  ^                    ^
       v  |                    |
       AWAY -------------------'        a session without a connection
    """

    CONNECTED = auto()
    LEAVING = auto()
    AWAY = auto()
    GONE = auto()


@dataclass(eq=False)
class Client:
    name: str
    daemon: Daemon
    uid: int
    state: State = State.CONNECTED
    connection: Connection | None = None
    owner: Owner | None = None  # the process that the daemon watches, unless that is the test
    has_owner_died: bool = False
    until_closed: bool = False
    closes_for_good: bool = False
    is_reserved: bool = False  # for the step that has made it
    n_requests: int = 0
    longest_ttl: int = 0  # of all locks that it has asked for
    pending: dict[int | str, Request] = field(default_factory=dict)
    holds: dict[str, Hold] = field(default_factory=dict)
    lost: dict[str, Hold] = field(default_factory=dict)  # not unlocked after `lost`
    early_losses: dict[tuple[str, int], str] = field(default_factory=dict)  # before their grant

    # The session.
    is_named: bool = False
    locks: dict[int, Request] = field(default_factory=dict)  # by id: granted, and not yet unlocked
    grace: int = 0
    until_exit: bool = False
    left_at: int = 0  # while AWAY: the end of its connection
    kept_until: int = NEVER  # while AWAY: the session must exist until this time
    gone_by: int = NEVER  # while AWAY: the session must be over at this time
    has_outlived_daemon: bool = False
    promised: list[Hold] = field(default_factory=list)  # its locks when the daemon cut it off
    unanswered: list[Request] = field(default_factory=list)  # locks that might have been granted

    def __str__(self) -> str:
        return self.name

    @property
    def session_name(self) -> str:
        return f"the session of {self}"

    def holds_of(self, lock_id: int) -> list[Hold]:
        """Returns what is left of a lock, in the order of its keys."""
        holds = [hold for hold in self.holds.values() if hold.lock_id == lock_id]
        return sorted(holds, key=lambda hold: hold.key.name)

    def is_whole(self, lock_id: int) -> bool:
        """Whether no key of the lock is known to be lost."""
        return len(self.holds_of(lock_id)) == len(self.locks[lock_id].keys)

    def has_certain_locks(self) -> bool:
        return any(not hold.is_doubtful for hold in self.holds.values())

    def lost_locks(self) -> list[Json]:
        """Returns the parameters that unlock each lost lock."""
        if self.is_named:
            return [{"lock": lock_id} for lock_id in self.locks if not self.is_whole(lock_id)]
        return [hold.target for hold in self.lost.values()]

    def wants(self, key: Key) -> bool:
        return key.name in self.holds or any(
            request.is_lock and key in request.keys for request in self.pending.values()
        )
