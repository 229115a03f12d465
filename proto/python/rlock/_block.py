# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A block: the time from a lock's __enter__() to its __exit__()."""

import asyncio
import weakref
from typing import Any, Optional

from rlock import _nesting
from rlock._request import Claim
from rlock._waiting import call_in_loop


class Block:
    """The block of a `with` statement has to end. A program that calls __enter__() itself, as
    through an ExitStack, is free never to call __exit__()."""

    claim: Optional[Claim] = None  # what the end of the block releases; None unless it is open
    outer: Optional["Block"] = None  # an open block of the same owner on the same object
    lock: Optional["weakref.ref[Any]"] = None  # the object; None once the caller has left the block
    _task: Any = None  # the task to cancel if the lock is lost
    _has_cancelled = False

    def __init__(self, statement: Optional[_nesting.Position]) -> None:
        self.statement = statement  # None unless a `with` statement is certain to end the block
        self.position = statement  # of any open `with` statement that has entered the block

    def end(self) -> None:
        """Releases the lock if that has not happened yet, without waiting. This can be repeated."""
        claim = self.claim
        if claim is None:
            return
        if claim.needs_undo or not claim.is_over:
            drop(claim)
        self.leave()
        if self.outer is not None and is_open(self.outer):
            claim.block = self.outer
        self.claim = self.outer = None

    def leave(self) -> None:
        """Notes that the thread or task is no longer within the block."""
        self.lock = self._task = None
        if self.position is not None:
            self.position.leave()

    def is_running(self) -> bool:
        """False also if the program has dropped the object without calling __exit__()."""
        return self.lock is not None and self.lock() is not None

    def guard_task(self, claim: Claim) -> None:
        """Cancels the current task when the lock is lost."""
        self._task = asyncio.current_task()
        self._cancellations_before = count_cancellations(self._task)
        loop = asyncio.get_running_loop()

        def on_lost() -> None:
            # Client.close() also sets the event. A cancellation would then release a lock under
            # which a thread of the task might still work.
            if claim.loss is not None:
                call_in_loop(loop, self._cancel)

        claim.lost.subscribe(on_lost)

    def _cancel(self) -> None:
        task = self._task
        if task is not None and not self._has_cancelled:
            self._has_cancelled = task.cancel()

    def stop_guarding(self) -> bool:
        """Returns whether the loss has cancelled the task and, from Python 3.11 on, whether nothing
        else has."""
        task, self._task = self._task, None
        if self._has_cancelled and hasattr(task, "uncancel"):
            task.uncancel()
        return self._has_cancelled and count_cancellations(task) <= self._cancellations_before


class Ender:
    """Ends a block when this object is freed."""

    def __init__(self, block: Block) -> None:
        self._block = block

    def __del__(self) -> None:
        self._block.end()


def is_open(block: Optional[Block]) -> bool:
    return block is not None and block.claim is not None


def drop(claim: Claim) -> None:
    """Ends a claim in any state, without waiting for the daemon."""
    if claim.needs_undo:
        claim.session.withdraw(claim)
    claim.is_over = True


def count_cancellations(task: Any) -> int:
    return int(task.cancelling()) if hasattr(task, "cancelling") else 0
