# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Decides which lock a thread or task gets when it uses a Lock object that others use, too.

1. A caller that holds the lock gets its own lock. The body and the end of a `with` statement get
   the lock of that statement, also if a generator continues in another thread or task.
2. A caller whose last attempt has failed, or that is still in its own block, gets no other lock.
3. Any other caller gets the oldest lock that has not been released. So the threads of a pool can
   acquire, use and release a lock in turns.
4. Rule 3 is narrower for a caller that has held the lock before, because its call might be a late
   one about that earlier lock. It cannot release or refresh the lock of a block, and valid() is
   false. If both locks belong to blocks, it still reads its earlier lock.

tests/libraries/python/test_ownership.py has a model of these rules.
"""

import sys
from typing import Any, Dict, List, Optional, Tuple

from rlock._block import Block, Ender, is_open
from rlock._owner import Owner
from rlock._request import Claim

_SWEEP_EVERY = 64  # owners of one object, after which ended owners are forgotten


class Claims:
    """The last claim of each owner of one object, even if it is over. The oldest is the first."""

    _sweep_at = _SWEEP_EVERY

    def __init__(self) -> None:
        self._last: Dict[Owner, Claim] = {}
        self._enders: Dict[Block, Ender] = {}

    def __len__(self) -> int:
        return len(self._last)

    def __reduce__(self) -> Tuple[Any, ...]:
        """A pickle or a deep copy of a lock object is not acquired."""
        return Claims, ()

    def is_held_by(self, owner: Owner) -> bool:
        """Whether the owner holds the lock or waits for it, in this process."""
        last = self._last.get(owner)
        return last is not None and last.owner is owner and _is_open_here(last)

    def add(self, claim: Claim, block: Optional[Block]) -> None:
        """A lock that is released and acquired again within a block belongs to that block."""
        last = self._last.get(claim.caller)
        outer = last.block if last is not None and not _is_open_here(last) else None
        if outer is not None and is_open(outer):
            if block is None:
                block = outer
            elif block.statement is None and outer.statement is None:
                block.outer = outer.outer  # such blocks need not end, and must not pile up
            else:
                block.outer = outer
        if block is not None:
            claim.block, block.claim = block, claim
        if claim.caller is not claim.owner and not self.is_held_by(claim.caller):
            self._append(claim.caller, claim)
        self._append(claim.owner, claim)
        if len(self._last) >= self._sweep_at:
            self._forget_ended_owners()

    def hand_over(self, claim: Claim, owner: Owner) -> None:
        """Gives the lock from try_lock() to the thread or task that uses it."""
        self._last.pop(claim.owner, None)
        claim.owner = claim.caller = owner

    def end_with_object(self, block: Block) -> None:
        """Ends the block when the lock object is freed, unless the program ends it before."""
        for earlier in list(self._enders):
            claim = earlier.claim
            if claim is None or claim.is_over:
                self._enders.pop(earlier, None)
        self._enders[block] = Ender(block)

    def _append(self, owner: Owner, claim: Claim) -> None:
        self._last.pop(owner, None)
        self._last[owner] = claim

    def _forget_ended_owners(self) -> None:
        for owner, claim in self._last.copy().items():
            if owner() is None and claim.is_over and not is_open(claim.block):
                self._last.pop(owner, None)
        self._sweep_at = len(self._last) + _SWEEP_EVERY

    # ---- the rules; None means that nobody holds the lock, and that the owner has never tried ----

    def to_validate(self, owner: Owner) -> Optional[Claim]:
        """Returns the claim that valid() reports on."""
        last = self._last.get(owner)
        if last is not None and last.owner is owner and not last.is_over:
            return last
        grants = self._grants()
        own = [claim for claim in grants if claim.caller is owner or _encloses_caller(claim.block)]
        return _first(own) or last or _first(grants)

    def to_act_on(self, owner: Owner) -> Optional[Claim]:
        """Returns the claim that the owner can release or refresh."""
        claim = self.to_validate(owner)
        if claim is None or not _is_finished(claim):
            return claim
        return _first([each for each in self._grants() if each.block is None]) or claim

    def to_read(self, owner: Owner) -> Optional[Claim]:
        """Returns the claim whose fencing token and events the owner sees."""
        claim = self.to_act_on(owner)
        if claim is None or not _is_finished(claim) or claim.block is not None:
            return claim
        return _first(self._grants()) or claim

    def block_to_end(self, owner: Owner) -> Optional[Block]:
        """Returns the block for an __exit__() that no `with` statement has called: the owner's, or
        else the oldest, because an ExitStack can be filled in one thread and closed in another."""
        own = self._last.get(owner)
        if own is not None and own.block is None and own.fences and _is_open_here(own):
            return None  # it has pushed a lock from acquire() onto the stack
        for claim in (own, *self._grants(), *self._of_this_process()):
            if claim is None or not (claim.fences or claim.is_over):  # it is still being entered
                continue
            block: Optional[Block] = claim.block
            if block is not None and is_open(block) and block.statement is None:
                return block
        return None

    def _grants(self) -> List[Claim]:
        return [claim for claim in self._of_this_process() if claim.fences and not claim.is_over]

    def _of_this_process(self) -> List[Claim]:
        claims = self._last.copy().values()
        return [claim for claim in claims if not claim.session.is_inherited()]


def _is_open_here(claim: Claim) -> bool:
    return not claim.is_over and not claim.session.is_inherited()


def _encloses_caller(block: Optional[Block]) -> bool:
    return bool(block and block.statement and block.statement.encloses(sys._getframe()))


def _is_finished(claim: Claim) -> bool:
    """Whether the lock was granted and released, and its block, if any, has ended."""
    return claim.is_over and bool(claim.fences) and not is_open(claim.block)


def _first(claims: List[Claim]) -> Optional[Claim]:
    return claims[0] if claims else None
