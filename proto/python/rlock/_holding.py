# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""One use of a Lock object by one thread or task, from the request to the release."""

import asyncio
import contextlib
import threading
from typing import Hashable, Iterator, Optional, Tuple

from rlock import _timing
from rlock._block import Block
from rlock._errors import HeldError, Json, NotHeldError, WaitTimeoutError, details_of
from rlock._requests import Claim, Refresh, Unlock
from rlock._session import State
from rlock._waiters import Waiters


def current_owner() -> Hashable:
    """Identifies the running task, or else the thread."""
    loop: Optional[asyncio.AbstractEventLoop] = asyncio._get_running_loop()
    task = None if loop is None else asyncio.current_task(loop)
    return task or threading.get_ident()


class Holding:
    is_over = False  # the program has released the lock, or the request has failed
    block: Optional[Block] = None  # the `with` block that will release the lock

    def __init__(self, waiters: Waiters, keys: Tuple[str, ...], params: Json, owner: Hashable):
        self.waiters = waiters
        self.session = waiters.session
        self.keys = keys
        self.claim = Claim(params)
        self.owner = owner

    def acquire(self) -> None:
        try:
            self.waiters.perform(self.claim)
        except WaitTimeoutError as timeout:
            with self._last_attempt(timeout):
                self.waiters.perform(self.claim)

    async def acquire_async(self) -> None:
        try:
            await self.waiters.perform_async(self.claim)
        except WaitTimeoutError as timeout:
            with self._last_attempt(timeout):
                await self.waiters.perform_async(self.claim)

    @contextlib.contextmanager
    def _last_attempt(self, timeout: WaitTimeoutError) -> Iterator[None]:
        """A wait can be shorter than one round trip to Redis. That must neither count as an outage
        nor refuse a free key, so a request that does not wait decides."""
        if timeout.data.get("cause") != "unavailable":
            raise timeout
        self.claim = Claim({**self.claim.params, "wait_ms": 0})
        try:
            yield
        except HeldError as held:
            raise WaitTimeoutError(f"the wait has timed out: {held}", "timeout", **held.data)

    def is_valid(self) -> bool:
        claim = self.claim
        if self.is_over or not claim.fences or self.session.state is not State.OPEN:
            return False
        if claim.valid_until <= _timing.now():
            self.session.receive()  # after a pause of the program, renewals wait in the socket
        return claim.loss is None and _timing.now() < claim.valid_until

    def check_not_over(self) -> None:
        if self.is_over:
            raise NotHeldError("the lock was released already", "not_held", why="released")

    def prepare_refresh(self, params: Json) -> Refresh:
        self.check_not_over()
        if self.session.state is State.OPEN:
            self.claim.check()
        return Refresh(self.claim, params)

    def end(self) -> Optional[Unlock]:
        """Releases the lock or withdraws the request, without waiting. It can be repeated."""
        if self.is_over:
            return None
        unlock = self.session.withdraw(self.claim)
        self.is_over = True
        return unlock

    def conclude(self, unlock: Optional[Unlock], released_at: float) -> None:
        """Raises if the lock was lost before its release, or if rest() was refused."""
        if unlock is not None and self.claim.fences:
            reply = unlock.reply or {}
            why = details_of(reply).get("why", "unknown")
            if why != "unknown":
                self.claim.lose(why)
            elif not reply.get("result") and self.claim.valid_until <= released_at:
                self.claim.lose("expired")  # the daemon cannot tell, so the clock decides
        self.claim.check()
        if unlock is not None and unlock.refusal is not None:
            raise unlock.refusal
