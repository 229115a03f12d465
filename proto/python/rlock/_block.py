# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What a `with` block does in addition to acquiring and releasing its lock."""

import asyncio
from types import FrameType
from typing import TYPE_CHECKING, Any, Dict, Hashable, Optional, Tuple

from rlock._errors import DeadlockError, Json
from rlock._requests import Claim
from rlock._session import Session
from rlock._waiters import call_in_loop

if TYPE_CHECKING:
    from rlock._holding import Holding


class Block:
    """A `with` block. It refuses to wait for a lock that an enclosing block holds.

    The same owner is not proof enough: a thread of a pool can enter a block in a generator, and
    serve other requests until another thread leaves the block. So the frame of the outer block
    must be on the stack. A reference to that frame would keep the Lock object alive.
    """

    _outermost: Dict[Tuple[Session, Hashable, str], "Block"] = {}  # by session, owner and key

    guard: "Optional[Guard]" = None

    def __init__(self, holding: "Holding", frame: FrameType) -> None:
        self._holding = holding
        self._frame = (id(frame), frame.f_code)
        self._entered_at = frame.f_lasti
        self._places = [(holding.session, holding.owner, key) for key in holding.keys]

    def enter(self, frame: FrameType) -> None:
        for place in self._places:
            outer = self._outermost.setdefault(place, self)
            if outer is not self and outer._excludes(self) and outer._encloses(frame):
                key = place[-1]
                message = f"deadlock: an enclosing `with` block holds the lock {key!r}"
                raise DeadlockError(message, "timeout", key=key)

    def leave(self) -> None:
        for place in self._places:
            if self._outermost.get(place) is self:
                del self._outermost[place]

    def _excludes(self, inner: "Block") -> bool:
        """Whether the inner block would wait until this one has ended."""
        held, wanted = self._holding.claim.params, inner._holding.claim.params
        if inner._holding.claim.fences or wanted.get("wait_ms") == 0:
            return False
        if held.get("max_hold_ms") is not None or held.get("auto_refresh") is False:
            return False  # this lock ends by itself
        return self._holding.is_valid() and (_is_exclusive(held) or _is_exclusive(wanted))

    def _encloses(self, frame: Optional[FrameType]) -> bool:
        while frame is not None:
            # A later call of a function that calls __enter__() can have a frame with the same id.
            if (id(frame), frame.f_code) == self._frame and frame.f_lasti != self._entered_at:
                return True
            frame = frame.f_back
        return False


def _is_exclusive(params: Json) -> bool:
    return "mode" not in params and "limit" not in params


class Guard:
    """Cancels the task in an `async with` block when its lock is lost."""

    def __init__(self, claim: Claim) -> None:
        self._task: Any = asyncio.current_task()
        self._cancellations_before = self._count_cancellations()
        self._has_cancelled = False
        loop = asyncio.get_running_loop()
        claim.lost.subscribe(lambda: call_in_loop(loop, self._cancel))

    def _cancel(self) -> None:
        if self._task is not None and not self._has_cancelled:
            self._has_cancelled = self._task.cancel()

    def _count_cancellations(self) -> int:
        return int(self._task.cancelling()) if hasattr(self._task, "cancelling") else 0

    def stop(self) -> bool:
        """Returns whether the loss has cancelled the task and, from Python 3.11 on, whether nothing
        else has."""
        if self._has_cancelled and hasattr(self._task, "uncancel"):
            self._task.uncancel()
        is_cause = self._has_cancelled and self._count_cancellations() <= self._cancellations_before
        self._task = None
        return is_cause
