# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Detects a thread or task that waits for a lock which it holds itself.

That is certain only if a `with` statement on the caller's stack holds the lock, so only this case
fails at once. Any other lock might be released during the wait: a thread of a pool can enter a
block in a generator, and serve other requests until another thread leaves the block. Such a lock is
named as the cause when the wait has timed out.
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

    _places: List[_Place] = []

    def __init__(self, frame: FrameType) -> None:
        self._frame_id = id(frame)  # a reference would keep an abandoned generator's block open
        self._code = frame.f_code

    def enter(self, claim: Claim, keys: Tuple[str, ...]) -> None:
        self._places = [(claim.session, claim.owner, key) for key in keys]
        for place in self._places:
            _outermost.setdefault(place, (self, claim))

    def leave(self) -> None:
        for place in self._places:
            if place in _outermost and _outermost[place][0] is self:
                del _outermost[place]
        self._places = []

    def encloses(self, frame: Optional[FrameType]) -> bool:
        while frame is not None:
            if id(frame) == self._frame_id and frame.f_code is self._code:
                return True
            frame = frame.f_back
        return False


def check_enclosing(inner: Claim, keys: Tuple[str, ...], frame: FrameType) -> None:
    """Raises if a block would wait until an enclosing `with` statement has ended."""
    if inner.fences or inner.params.get("wait_ms") == 0:
        return
    for key in keys:
        position, outer = _outermost.get((inner.session, inner.owner, key), (None, inner))
        if position is None or _ends_by_itself(outer.params):
            continue
        if _excludes([outer.params], inner.params) and position.encloses(frame):
            if outer.is_valid():
                message = with_keys("deadlock: an enclosing `with` block holds the lock", [key])
                raise DeadlockError(message, "timeout", key=key)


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


def check_timeout(error: WaitTimeoutError, inner: Claim, keys: Tuple[str, ...]) -> None:
    """Raises DeadlockError if the caller's own locks were in the way."""
    claims = [reference() for reference in list(claims_of(inner.caller))]
    held = [c for c in claims if c and c.session.path == inner.session.path and c.is_valid()]
    for key in keys:
        if _excludes([claim.params for claim in held if key in claim.fences], inner.params):
            message = f"deadlock: this thread or task already holds the lock: {error}"
            raise DeadlockError(message, "timeout", **{**error.data, "key": key}) from None


def _ends_by_itself(params: Json) -> bool:
    return params.get("max_hold_ms") is not None or "auto_refresh" in params


def _excludes(held: List[Json], wanted: Json) -> bool:
    """Whether locks with these parameters leave no room for another one on their key."""
    if not held:
        return False
    if any("mode" not in each and "limit" not in each for each in (*held, wanted)):
        return True
    permits: int = sum(each.get("permits", 1) for each in (*held, wanted) if "limit" in each)
    return "limit" in wanted and permits > wanted["limit"]
