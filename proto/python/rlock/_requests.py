# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The kinds of requests: what each one sends, and what its replies mean.

The session calls these methods while it holds its mutex. An exception from a signal handler can
interrupt any of them. The session then sends its requests again, so each method can be repeated.
"""

import math
from typing import Any, Callable, Dict, List, Optional

from rlock import _timing
from rlock._errors import Error, Json, LostError, details_of, error_of
from rlock._event import Event

_TTL_MIN_MS = 100  # the daemon refuses less


class Daemon:
    """What the reply to `hello` says about the daemon."""

    def __init__(self, hello: Json, asked_at: float) -> None:
        defaults = hello["defaults"]
        self.default_wait_ms: Optional[int] = defaults["wait_ms"]
        self.keeps_sessions = hello["session"].get("grace_ms") != 0
        # In a container that was restored from an image, the clocks differ. The daemon has read its
        # clock between the request and now, so this is how far that clock is ahead at most.
        self._ahead = 0.0
        read_at = defaults.get("now_ms", asked_at * 1000) / 1000
        if not asked_at - 0.001 <= read_at <= _timing.now():
            self._ahead = read_at - asked_at

    def valid_until(self, message: Json) -> float:
        """Returns the message's `valid_until_ms` on the clock of this process."""
        return float(message["valid_until_ms"] / 1000 - self._ahead)


class Request:
    """A request, from its submission until the session has no more use for it."""

    is_repeatable = True  # it can be sent again after a broken connection
    id = 0  # 0 until it is submitted
    times_sent = 0
    needs_undo = False  # the daemon might have something that undo() has to end
    due = math.inf  # when the session has to act, if no message arrives before
    reply: Optional[Json] = None  # the outcome for the caller
    wake: Optional[Callable[[], None]] = None  # wakes the caller

    def __init__(self, method: str, params: Json) -> None:
        self.method = method
        self.params = params

    def params_now(self, daemon: Daemon) -> Json:
        """Returns the parameters for the next transmission."""
        return self.params

    def on_reply(self, reply: Json, daemon: Daemon) -> None:
        self.finish(reply)

    def undo(self) -> List["Unlock"]:
        """Returns the requests that clean up if this one is abandoned."""
        return []

    def finish(self, reply: Json) -> None:
        """Wakes the caller. Only the first outcome counts."""
        if self.reply is None:
            self.reply = reply
        wake = self.wake
        if wake is not None:
            wake()

    def result(self) -> Any:
        """Returns the result of a finished request, or raises its error."""
        assert self.reply is not None
        if "error" in self.reply:
            raise error_of(self.reply)
        return self.reply.get("result")


class Unlock(Request):
    """An `unlock` that is sent until the daemon replies, even if nobody waits for it."""

    refusal: Optional[Error] = None  # the daemon's error for `at_least_ms`

    def __init__(self, params: Json) -> None:
        super().__init__("unlock", params)
        self.due = _timing.now() + _timing.PATIENCE

    def needs_retry(self, reply: Json) -> bool:
        """An invalid `at_least_ms` leaves the lock held, so the next attempt omits it."""
        reason: Optional[str] = details_of(reply).get("reason")
        if "at_least_ms" not in self.params or reason not in ("invalid_params", "limit"):
            return False
        self.refusal = error_of(reply)
        self.params = {"lock": self.params["lock"]}
        return reason == "invalid_params"


class LockRequest(Request):
    """A `lock`, whose wait counts from its creation however often it is sent."""

    def __init__(self, params: Json) -> None:
        super().__init__("lock", params)
        self._created_at = _timing.now()
        self._limit_wait(params.get("wait_ms"))

    def _limit_wait(self, wait_ms: Any) -> None:
        """The daemon reports a timeout itself. This limit is for a daemon that hangs."""
        if isinstance(wait_ms, (int, float)):
            self.due = self._created_at + wait_ms / 1000 + _timing.PATIENCE

    def use_default_wait(self, daemon: Daemon) -> None:
        if "wait_ms" not in self.params:
            self._limit_wait(daemon.default_wait_ms)

    def params_now(self, daemon: Daemon) -> Json:
        self.use_default_wait(daemon)
        wait_ms = self.params.get("wait_ms", daemon.default_wait_ms)
        is_new = self.times_sent == 0 and "wait_ms" not in self.params
        if is_new or not isinstance(wait_ms, int) or wait_ms <= 0:
            return self.params
        waited_ms = int((_timing.now() - self._created_at) * 1000)
        return {**self.params, "wait_ms": max(wait_ms - waited_ms, 1)}  # 0 would be a try

    def undo(self) -> List[Unlock]:
        return [Unlock({"lock": self.id})] if self.times_sent else []


class Claim(LockRequest):
    """The request of a Lock object and, once it is granted, the lock.

        waiting --> held <--> in doubt
                      |          |
                      +-> lost <-+

    The daemon reports each renewal, but omits the report while the socket is full. So a lock whose
    known validity is running out is only in doubt, and the session asks the daemon about it.
    """

    valid_until = 0.0
    is_in_doubt = False
    is_at_risk = False
    loss: Optional[str] = None  # why the lock was lost
    rest: Json = {}  # `at_least_ms` for the unlock; replaced, never changed in place
    _ttl = 0.0

    def __init__(self, params: Json) -> None:
        super().__init__(params)
        self.fences: Dict[str, int] = {}  # empty until the grant
        self.lost = Event()
        self.wanted = Event()

    def params_now(self, daemon: Daemon) -> Json:
        if self.fences:
            return {**self.params, "had": True}
        return super().params_now(daemon)

    def on_reply(self, reply: Json, daemon: Daemon) -> None:
        if "result" in reply:
            grant = reply["result"]
            self.is_at_risk = False  # otherwise a notification follows
            self.renew(grant, daemon)
            self.fences = self.fences or grant["fences"]
        elif self.fences:
            why = details_of(reply).get("why", "unknown")
            self._on_lost("no_session" if why == "unknown" else why)
        self.finish(reply)

    def on_notification(self, method: str, params: Json, daemon: Daemon) -> None:
        if method == "lost":
            self._on_lost(params["reason"])
        elif method == "wanted":
            self.wanted.set()
        elif method == "at_risk":
            self.is_at_risk = True
        elif method == "renewed":
            self.renew(params, daemon)
        elif method == "safe":
            self.is_at_risk = False
            self.renew(params, daemon)

    def renew(self, message: Json, daemon: Daemon) -> None:
        self._set_validity(daemon.valid_until(message), message.get("ttl_ms"))

    def expect_ttl(self, ttl_ms: int) -> None:
        """A shorter ttl might be in effect as soon as the request for it is sent."""
        certain_until = _timing.now() + ttl_ms / 1000 * 0.98
        if ttl_ms >= _TTL_MIN_MS and certain_until < self.valid_until:
            self._set_validity(certain_until, ttl_ms)

    def _set_validity(self, valid_until: float, ttl_ms: Optional[int]) -> None:
        if ttl_ms is not None:
            self._ttl = ttl_ms / 1000
        if self.loss is None and valid_until != self.valid_until:
            self.is_in_doubt = False
            self.due = valid_until - self._ttl / 4
            self.valid_until = valid_until

    def might_be_lost_soon(self) -> bool:
        """A daemon that is missing or hangs cannot report that renewals are failing."""
        is_renewed = self.params.get("auto_refresh") is not False
        return self.is_at_risk or (self.is_in_doubt and is_renewed)

    def doubt(self, now: float) -> None:
        """The daemon can confirm the lock until it expires. If this call is late because the
        program was paused, the daemon gets as much time as was missed, up to a limit."""
        delay = min(now - self.due, _timing.PATIENCE_AFTER_PAUSE)
        self.is_in_doubt = True
        self.due = max(self.valid_until, now + delay)

    def lose(self, why: str) -> None:
        if self.loss is None:
            self.due = math.inf
            self.loss = why
        self.lost.set()

    def _on_lost(self, why: str) -> None:
        """The daemon remembers a lost lock until its `unlock`. If the program does not release the
        lock, the session does when the lease has expired. With several keys it must not, because
        the program might still rely on the other keys."""
        self.lose(why)
        if len(self.fences) == 1:
            self.due = self.valid_until

    def check(self) -> None:
        if self.loss is not None:
            raise LostError(f"the lock was lost: {self.loss}", "not_held", why=self.loss)

    def undo(self) -> List[Unlock]:
        if self.fences:
            return [Unlock({"lock": self.id, **self.rest})]
        return super().undo()


class Refresh(Request):
    def __init__(self, claim: Claim, params: Json) -> None:
        super().__init__("refresh", {"lock": claim.id, **params})
        self.claim = claim
        self.due = max(claim.valid_until, _timing.now()) + _timing.PATIENCE

    def on_reply(self, reply: Json, daemon: Daemon) -> None:
        if "result" in reply:
            self.claim.renew(reply["result"], daemon)
        self.finish(reply)

    def result(self) -> Any:
        if self.reply is not None and "error" in self.reply:
            self.claim.check()
        return super().result()
