# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What a `with` block does in addition to acquiring and releasing its lock."""

import asyncio
import dis
from types import FrameType
from typing import Any, Dict, Hashable, Optional, Tuple

from rlock._errors import DeadlockError
from rlock._request import Claim
from rlock._waiting import call_in_loop

_outermost: Dict[Tuple[object, Hashable, str], "Block"] = {}  # by session, owner and key

# The instructions of a `with` statement that look up __enter__(), and those that call or await it.
_WITH = ("SETUP_WITH", "BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_SPECIAL")
_CALLING = ("CACHE", "CALL", "GET_AWAITABLE", "LOAD_CONST", "SEND", "YIELD_FROM", "YIELD_VALUE")


class Block:
    def __init__(self, claim: Claim, keys: Tuple[str, ...], frame: FrameType) -> None:
        self._claim = claim
        self._places = [(claim.session, claim.owner, key) for key in keys]
        self._frame = (id(frame), frame.f_code)  # a reference would keep the Lock object alive
        self._entered_at = frame.f_lasti
        self._task: Any = None  # the task to cancel if the lock is lost
        self._has_cancelled = False

    def enter(self, frame: FrameType) -> None:
        """Refuses to wait for a lock that an enclosing block holds."""
        for place in self._places:
            outer = _outermost.setdefault(place, self)
            if outer is not self and outer._blocks(self._claim) and outer._encloses(frame):
                message = f"deadlock: an enclosing `with` block holds the lock {place[-1]!r}"
                raise DeadlockError(message, "timeout", key=place[-1])

    def leave(self) -> None:
        for place in self._places:
            if _outermost.get(place) is self:
                del _outermost[place]

    def is_statement(self) -> bool:
        """Whether a `with` statement has entered the block, which then has to end. A program that
        calls __enter__(), as through an ExitStack, is free never to call __exit__()."""
        for opcode in self._frame[1].co_code[self._entered_at :: -2]:
            if dis.opname[opcode] not in _CALLING:
                return dis.opname[opcode] in _WITH
        return False

    def _blocks(self, inner: Claim) -> bool:
        """Whether the inner request would wait until this block has ended."""
        held, wanted = self._claim.params, inner.params
        if inner.fences or wanted.get("wait_ms") == 0:
            return False
        if held.get("max_hold_ms") is not None or "auto_refresh" in held:
            return False  # this lock ends by itself
        is_exclusive = any("mode" not in each and "limit" not in each for each in (held, wanted))
        return is_exclusive and self._claim.is_valid()

    def _encloses(self, frame: Optional[FrameType]) -> bool:
        """The same owner is not proof enough: a thread of a pool can enter a block in a generator,
        and serve other requests until another thread leaves the block."""
        while frame is not None:
            # A later call of a function that calls __enter__() can have a frame with the same id.
            if (id(frame), frame.f_code) == self._frame and frame.f_lasti != self._entered_at:
                return True
            frame = frame.f_back
        return False

    def guard_task(self) -> None:
        """Cancels the current task when the lock is lost."""
        self._task = asyncio.current_task()
        self._cancellations_before = _count_cancellations(self._task)
        loop = asyncio.get_running_loop()
        self._claim.lost.subscribe(lambda: call_in_loop(loop, self._cancel))

    def _cancel(self) -> None:
        if self._task is not None and not self._has_cancelled:
            self._has_cancelled = self._task.cancel()

    def stop_guarding(self) -> bool:
        """Returns whether the loss has cancelled the task and, from Python 3.11 on, whether nothing
        else has."""
        task, self._task = self._task, None
        if self._has_cancelled and hasattr(task, "uncancel"):
            task.uncancel()
        return self._has_cancelled and _count_cancellations(task) <= self._cancellations_before


def _count_cancellations(task: Any) -> int:
    return int(task.cancelling()) if hasattr(task, "cancelling") else 0
