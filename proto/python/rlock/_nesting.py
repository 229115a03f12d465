# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Detects a thread or task that waits for a lock which it holds itself.

That is certain only if a `with` statement on the caller's stack holds the lock, so only this case
fails at once. Any other lock might be released during the wait: a thread of a pool can enter a
block in a generator, and serve other requests until another thread leaves the block. Such a lock is
named as the cause when the wait has timed out. So is a lock with a time limit such as max_hold,
which can end by itself during the wait.
"""

import contextvars
import weakref
from types import FrameType
from typing import Dict, Hashable, List, Optional, Set, Tuple

from rlock._errors import DeadlockError, Json, WaitTimeoutError, with_keys
from rlock._owner import Owner
from rlock._request import Claim

_Place = Tuple[object, Hashable, str]  # a session, an owner and a key
_Claims = Set["weakref.ref[Claim]"]

_outermost: Dict[_Place, Tuple["Position", Claim]] = {}

# Frameworks give each request a context of its own, also if its code runs in a thread of a pool.
_of_context: "contextvars.ContextVar[Tuple[Owner, _Claims]]" = contextvars.ContextVar("rlock")


class Position:
    """Where an open `with` statement is."""

    def __init__(self, frame: FrameType) -> None:
        self._frame_id = id(frame)  # a reference would keep an abandoned generator's block open
        self._code = frame.f_code
        self.places: List[_Place] = []  # its entries in _outermost

    def leave(self) -> None:
        while self.places:
            _outermost.pop(self.places[-1], None)
            del self.places[-1]

    def encloses(self, frame: Optional[FrameType]) -> bool:
        while frame is not None:
            if id(frame) == self._frame_id and frame.f_code is self._code:
                return True
            frame = frame.f_back
        return False


def enter(
    claim: Claim, keys: Tuple[str, ...], frame: FrameType, statement: Optional[Position]
) -> None:
    """Notes a block's keys. Raises if it would wait until an enclosing statement has ended."""
    for key in keys:
        place = (claim.session, claim.owner, key)
        entry = _outermost.get(place)
        if entry is None:
            if statement is not None:
                statement.places.append(place)
                _outermost[place] = (statement, claim)
        elif _waits_for(claim, entry[1]) and entry[0].encloses(frame):
            message = with_keys("deadlock: an enclosing `with` block holds the lock", [key])
            raise DeadlockError(message, "timeout", key=key)


def _waits_for(inner: Claim, outer: Claim) -> bool:
    """Whether a request has to wait until another lock on its key is released."""
    if inner.fences or inner.params.get("wait_ms") == 0 or "job" in inner.params:
        return False
    if outer.params.get("max_hold_ms") is not None or "auto_refresh" in outer.params:
        return False  # that lock ends by itself
    return _excludes([outer.params], inner.params) and outer.is_valid()


def claims_of(caller: Owner) -> _Claims:
    """Returns the claims of a thread or task in the current context."""
    owner, claims = _of_context.get((None, None))
    if claims is None or owner is not caller:
        claims = set()
        _of_context.set((caller, claims))
    return claims


def remember(claim: Claim) -> None:
    claims = claims_of(claim.caller)
    claims.add(weakref.ref(claim, claims.discard))


def check_timeout(error: WaitTimeoutError, inner: Claim) -> None:
    """Raises DeadlockError if the caller's own locks were in the way."""
    claims = [reference() for reference in list(claims_of(inner.caller))]
    own = [claim for claim in claims if claim is not None and claim.caller is inner.caller]
    held = [claim for claim in own if claim.session.path == inner.session.path and claim.is_valid()]
    for key in inner.keys:
        if _excludes([claim.params for claim in held if key in claim.fences], inner.params):
            message = f"deadlock: this thread or task already holds the lock: {error}"
            raise DeadlockError(message, "timeout", **{**error.data, "key": key}) from None


def _excludes(held: List[Json], wanted: Json) -> bool:
    """Whether locks with these parameters leave no room for another one on their key."""
    if not held:
        return False
    if any("mode" not in each and "limit" not in each for each in (*held, wanted)):
        return True
    permits: int = sum(each.get("permits", 1) for each in (*held, wanted) if "limit" in each)
    return "limit" in wanted and permits > wanted["limit"]
