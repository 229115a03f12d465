# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A lock with a lifetime of any length, as in redis-py. All times are in seconds."""

import contextlib
import math
import sys
import threading
import time
from types import CodeType, FrameType
from typing import Any, Iterator, Optional, Set, Tuple

import rlock
from rlock._lock import prepare_refresh
from rlock._owner import Owner
from rlock._request import Claim, Request

TTL_MIN = 0.1  # the daemon refuses less
TTL_MAX = 86400.0  # the daemon refuses more
_RESOLUTION = 0.001  # of the times in Redis
_LIFETIME_MAX = 315_360_000  # the daemon refuses more
_RENEWALS_PER_TTL = 24


def ttl_for(lifetime: float) -> float:
    return min(max(float(lifetime), TTL_MIN), TTL_MAX)


def lifetime_ms_for(lifetime: float) -> int:
    return math.ceil(min(max(float(lifetime), TTL_MIN), _LIFETIME_MAX) * 1000)


class Lease:
    """A lock that lives longer than the longest ttl is renewed by a timer. After the end of the
    program, the daemon keeps the key locked for the rest of the lifetime."""

    is_thread_local = False  # no other thread can release the lock
    # The caller of __enter__(): the id of its frame, its code and its position. A reference to the
    # frame would keep an abandoned generator from being collected.
    block: Optional[Tuple[int, CodeType, int]] = None

    def __init__(self, lock: rlock.Lock, claim: Claim, lifetime: Optional[float]) -> None:
        self.lock = lock
        self.claim = claim
        self.outsiders: Set[Owner] = set()  # who was refused, or had the lease before this one
        self._mutex = threading.RLock()
        self._ends_at: Optional[float] = None  # None: the daemon renews the lock
        self._timer: Optional[threading.Timer] = None
        if lifetime:
            self._live_for(float(lifetime))

    def __reduce__(self) -> Tuple[Any, ...]:
        """For pickle and deepcopy. The copy of a lock object has None instead of a lease."""
        return type(None), ()

    def describe(self) -> str:
        claim = self.claim
        if claim.session.is_inherited():
            return "not acquired"
        if claim.loss is not None:
            return f"lost: {claim.loss}"
        return f"held, fence={claim.fences[self.lock.keys[0]]}"

    def needs_its_holder(self) -> bool:
        """Whether only the holder, which calls this, is going to release the lock. Otherwise it
        might have handed the lock to another thread or task, as with an ExitStack."""
        if self.is_thread_local:
            return True
        frame: Optional[FrameType] = sys._getframe()
        while frame is not None and self.block is not None:
            # A later call of a function that calls __enter__() can have a frame with the same id.
            if (id(frame), frame.f_code) == self.block[:2] and frame.f_lasti != self.block[2]:
                return True
            frame = frame.f_back
        return False

    @property
    def mutex(self) -> Any:
        """Orders the refreshes of several threads. It might have been held at a fork."""
        return threading.RLock() if self.claim.session.is_inherited() else self._mutex

    def _left(self) -> float:
        return 0 if self._ends_at is None else self._ends_at - time.monotonic()

    def ttl(self) -> Optional[float]:
        """Returns the ttl for a refresh that does not change the lifetime."""
        return None if self._ends_at is None else ttl_for(self._left())

    def can_verify(self) -> bool:
        """Whether a refresh can ask Redis. Shortly before the end, it would prolong the lock."""
        return self.lock.valid() and (self._ends_at is None or self._left() > TTL_MIN)

    def expires(self) -> bool:
        return self._ends_at is not None

    @contextlib.contextmanager
    def extension(self, additional_time: float, replace_ttl: bool) -> Iterator[Request]:
        """Yields the refresh to perform. The new end counts at once, because a refresh that
        another task sends meanwhile must not restore the old one."""
        lifetime = float(additional_time) + (0 if replace_ttl else self._left())
        if lifetime < _RESOLUTION:  # redis-py then only checks that it owns the lock
            yield prepare_refresh(self.claim, self.ttl(), None)
            return
        before = self._ends_at
        refresh = prepare_refresh(self.claim, ttl_for(lifetime), None)
        refresh.params["lifetime_ms"] = lifetime_ms_for(lifetime)
        try:
            self._live_for(max(lifetime, TTL_MIN))
            yield refresh
        except rlock.Error:
            self._live_for((before or 0) - time.monotonic())
            self._ends_at = before  # None remains None
            raise

    def _live_for(self, lifetime: float) -> None:
        self._ends_at = time.monotonic() + lifetime
        self.stop()
        if lifetime > TTL_MAX and not self.claim.session.is_inherited():
            self._start_timer()

    def stop(self) -> None:
        if self._timer is not None and not self.claim.session.is_inherited():
            self._timer.cancel()

    def _start_timer(self) -> None:
        self._timer = threading.Timer(TTL_MAX / _RENEWALS_PER_TTL, self._renew)
        self._timer.daemon = True
        self._timer.start()

    def _renew(self) -> None:
        with self.mutex, contextlib.suppress(rlock.Error):
            is_last = self._left() <= TTL_MAX
            self.lock.refresh(self.ttl())
            if is_last:
                return
        if self.lock.valid():
            self._start_timer()
