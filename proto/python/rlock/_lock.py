# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Lock class."""

import asyncio
import sys
import threading
from types import FrameType
from typing import TYPE_CHECKING, Any, Callable, Dict, Hashable, Optional, Tuple, Type, TypeVar
from typing import Union, cast

from rlock import _timing
from rlock._arguments import Duration, check, key_params, milliseconds, wait_milliseconds
from rlock._block import Block, Guard
from rlock._client import Client, default_client
from rlock._decorator import decorate
from rlock._errors import ArgumentError, Error, HeldError, Json, LostError, NotHeldError
from rlock._holding import Holding, current_owner

_Function = TypeVar("_Function", bound=Callable[..., Any])
_Result = TypeVar("_Result")
if TYPE_CHECKING:  # not in Python 3.8
    from typing_extensions import ParamSpec

    _Arguments = ParamSpec("_Arguments")


class Lock:
    """A lock on one key, or on several keys that are acquired together or not at all. It is held
    in a `with` block, during a call of a decorated function, or from acquire() to release().

    wait          how long to wait for the lock; 0: not at all; FOREVER: without a limit
    ttl           the expiry of the lease, which is how long others wait if this host dies
    shared        acquire a shared (read) lock
    limit         use the key as a semaphore with this many permits, across all hosts
    permits       how many of these permits to acquire, all or none
    at_least      keep the key locked for this long after the grant, even if it is released earlier
    max_hold      the daemon takes the lock away after this time; FOREVER: never
    note          a text that others see in `rlock list`
    auto_refresh  False: the lock ends `ttl` after the grant or the last refresh()
    fail_fast     fail at once while Redis is unreachable
    wanted        set the event `wanted` when others begin to wait for the lock
    client        a Client, to use another daemon

    In a decorator, a key can be a function that gets the arguments of each call.

    Threads and tasks can share an object. Each of them acquires the lock for itself.
    """

    def __init__(
        self,
        *keys: Union[str, Callable[..., str]],
        wait: Optional[Duration] = None,
        ttl: Optional[Duration] = None,
        shared: bool = False,
        limit: Optional[int] = None,
        permits: Optional[int] = None,
        at_least: Optional[Duration] = None,
        max_hold: Optional[Duration] = None,
        note: Optional[str] = None,
        auto_refresh: bool = True,
        fail_fast: bool = False,
        wanted: bool = False,
        client: Optional[Client] = None,
    ) -> None:
        self._reset()
        self._client = client
        self._set_keys(keys)
        options: Json = {}
        if wait is not None:
            options["wait_ms"] = wait_milliseconds(wait)
        if ttl is not None:
            options["ttl_ms"] = milliseconds("ttl", ttl)
        if at_least is not None:
            options["at_least_ms"] = milliseconds("at_least", at_least)
        if max_hold is not None:
            options["max_hold_ms"] = milliseconds("max_hold", max_hold)
        if isinstance(shared, str):
            raise ArgumentError(f"shared must be True or False, not {shared!r}")
        if shared:
            options["mode"] = "shared"
        if limit is not None:
            options["limit"] = limit
        if permits is not None:
            options["permits"] = permits
        if note is not None:
            options["note"] = note
        if auto_refresh is not True:
            options["auto_refresh"] = auto_refresh
        if fail_fast is not False:
            options["fail_fast"] = fail_fast
        if wanted:
            options["wanted"] = True
        for name, value in options.items():
            check(name, value)
        self._options = options

    def _reset(self) -> None:
        self._holdings: Dict[Hashable, Holding] = {}  # by owner
        self._latest: Optional[Holding] = None
        self._tried: Optional[Holding] = None  # acquired by try_lock(), and not yet used in a block

    def _set_keys(self, keys: Tuple[Any, ...]) -> None:
        self.keys: Tuple[str, ...] = keys
        self._key_params = None if any(map(callable, keys)) else key_params(keys)

    # ---- acquiring and releasing ----

    def acquire(self) -> "Lock":
        """Waits for the lock. If an exception interrupts the wait, the request is withdrawn."""
        return self._acquire(None)

    async def acquire_async(self) -> "Lock":
        """acquire() for asyncio. Unlike `async with`, it does not cancel the task at a loss."""
        return await self._acquire_async(None)

    def release(self) -> None:
        """Releases the lock, whatever this call raises. Raises LostError if the lock was lost."""
        holding = self._to_release()
        released_at = _timing.now()
        try:
            unlock = holding.end()
            if unlock is not None and holding.waiters.can_wait():
                holding.waiters.wait(unlock)
        finally:
            self._drop(holding)
        holding.conclude(unlock, released_at)

    async def release_async(self) -> None:
        """release() for asyncio. The lock is released even if the task is cancelled meanwhile."""
        holding = self._to_release()
        released_at = _timing.now()
        try:
            unlock = holding.end()
            if unlock is not None:
                await holding.waiters.wait_async(unlock)
        finally:
            self._drop(holding)
        holding.conclude(unlock, released_at)

    def refresh(self, ttl: Optional[Duration] = None, note: Optional[str] = None) -> None:
        """Renews the lease in Redis now, optionally with another ttl or note."""
        params = _refresh_params(ttl, note)
        holding = self._holding()
        holding.waiters.perform(holding.prepare_refresh(params))

    async def refresh_async(
        self, ttl: Optional[Duration] = None, note: Optional[str] = None
    ) -> None:
        """refresh() for asyncio."""
        params = _refresh_params(ttl, note)
        holding = self._holding()
        await holding.waiters.perform_async(holding.prepare_refresh(params))

    def rest(self, at_least: Duration) -> None:
        """Keeps the key locked for this long after the grant, even if it is released earlier. Call
        this when a job has succeeded, so that another host can retry a job that has failed."""
        self._holding().claim.rest = {"at_least_ms": milliseconds("at_least", at_least)}

    # ---- the state of the lock ----

    def valid(self) -> bool:
        """Whether the lock is certainly held at this moment. This does not ask the daemon."""
        return self._latest is not None and self._holding().is_valid()

    __bool__ = valid

    @property
    def fence(self) -> int:
        """The fencing token of the grant. With several keys, that of the first argument."""
        return self._holding().claim.fences[self.keys[0]]

    @property
    def fences(self) -> Dict[str, int]:
        """The fencing token of each key."""
        return dict(self._holding().claim.fences)

    @property
    def lost(self) -> threading.Event:
        """Set when the lock is lost, but not when it is released."""
        return self._holding().claim.lost

    @property
    def wanted(self) -> threading.Event:
        """Set when others, on any host, have begun to wait for the lock, so that long work can stop
        at a good point. This needs the option wanted=True."""
        return self._holding().claim.wanted

    @property
    def at_risk(self) -> bool:
        """Whether renewals are failing, so that the lock might soon be lost."""
        return self._holding().claim.might_be_lost_soon()

    # ---- blocks and decorators ----

    def __enter__(self) -> "Lock":
        return self._acquire(sys._getframe(1))

    def __exit__(self, kind: Optional[Type[BaseException]], *_: Any) -> None:
        holding = self._holding()
        try:
            self.release()
        except LostError:
            if kind is None:
                raise
        finally:
            self._leave_block(holding)

    async def __aenter__(self) -> "Lock":
        return await self._acquire_async(sys._getframe(1))

    async def __aexit__(self, kind: Optional[Type[BaseException]], *_: Any) -> None:
        holding = self._holding()
        guard = None if holding.block is None else holding.block.guard
        is_cancelled_by_loss = guard is not None and guard.stop() and kind is asyncio.CancelledError
        try:
            await self.release_async()
        except LostError:
            if kind is None or is_cancelled_by_loss:
                raise
        finally:
            self._leave_block(holding)

    def __del__(self) -> None:
        """A signal handler can raise just as a block begins or ends, where no `try` covers it."""
        for holding in list(getattr(self, "_holdings", {}).values()):
            if holding.block is not None:
                self._leave_block(holding)

    def __call__(self, function: _Function) -> _Function:
        """Each call of the function acquires the lock, and holds it until its work is done. A
        generator acquires the lock at its first step."""
        if self._tried is not None:
            raise TypeError("this lock is held already: write lock(..., wait=0)")
        if not callable(function):
            raise ArgumentError('a lock decorates a function, as in @rlock.lock("key")')
        return cast(_Function, decorate(function, self._for_call))

    def __copy__(self) -> "Lock":
        """Returns a lock with the same arguments that is not acquired."""
        other = object.__new__(type(self))
        vars(other).update(vars(self), _holdings={})
        other._reset()
        return other

    def _for_call(self, args: Tuple[Any, ...], kwargs: Json) -> "Lock":
        lock = self.__copy__()
        if self._key_params is None:
            keys: Tuple[Any, ...] = self.keys
            lock._set_keys(tuple(key(*args, **kwargs) if callable(key) else key for key in keys))
        return lock

    # ---- holdings ----

    def _acquire(self, frame: Optional[FrameType]) -> "Lock":
        """`frame` is that of the `with` statement, if there is one."""
        holding = self._prepare()
        try:
            self._register(holding, frame)
            if not holding.claim.fences:
                holding.acquire()
        except BaseException:
            self._abort(holding, frame)
            raise
        return self

    async def _acquire_async(self, frame: Optional[FrameType]) -> "Lock":
        holding = self._prepare()
        try:
            self._register(holding, frame)
            if not holding.claim.fences:
                await holding.acquire_async()
            if frame is not None and holding.block is not None:
                holding.block.guard = Guard(holding.claim)
        except BaseException:
            self._abort(holding, frame)
            raise
        return self

    def _prepare(self) -> Holding:
        owner = current_owner()
        holding, self._tried = self._tried, None
        if holding is not None:
            self._holdings.pop(holding.owner, None)
            holding.owner = owner
            return holding
        if self._key_params is None:
            raise ArgumentError(
                "a key can be a function only in a decorator, and must return a str"
            )
        previous = self._holdings.get(owner)
        if previous is not None and not previous.is_over:
            raise Error("this object holds the lock already", "already_held")
        waiters = (self._client or default_client())._open()
        holding = Holding(waiters, self.keys, {**self._key_params, **self._options}, owner)
        if previous is not None:
            holding.block = previous.block  # released and acquired again within a block
        return holding

    def _register(self, holding: Holding, frame: Optional[FrameType]) -> None:
        self._holdings[holding.owner] = self._latest = holding
        if frame is not None:
            if holding.block is not None:
                holding.block.leave()
            holding.block = Block(holding, frame)
            holding.block.enter(frame)

    def _holding(self) -> Holding:
        """Returns the caller's own holding. A thread or task without one acts on that of another,
        so that a lock can be acquired in one thread and watched or released in another."""
        holding = self._holdings.get(current_owner())
        if holding is not None:
            return holding
        for holding in list(self._holdings.values()):
            if holding.claim.fences and not holding.is_over:
                return holding
        if self._latest is None:
            raise NotHeldError("the lock was never taken", "not_held", why="never")
        return self._latest

    def _to_release(self) -> Holding:
        self._tried = None
        holding = self._holding()
        holding.check_not_over()
        return holding

    def _abort(self, holding: Holding, frame: Optional[FrameType]) -> None:
        if frame is None:
            self._drop(holding)
        else:
            self._leave_block(holding)

    def _leave_block(self, holding: Holding) -> None:
        holding.end()
        if holding.block is not None:
            holding.block.leave()
            holding.block = None
        self._drop(holding)

    def _drop(self, holding: Holding) -> None:
        """A holding stays until the end of its block, which must not release another one."""
        holding.end()
        if holding.block is None and self._holdings.get(holding.owner) is holding:
            self._holdings.pop(holding.owner, None)


def _refresh_params(ttl: Optional[Duration], note: Optional[str]) -> Json:
    params: Json = {}
    if ttl is not None:
        params["ttl_ms"] = milliseconds("ttl", ttl)
    if note is not None:
        params["note"] = note
    for name, value in params.items():
        check(name, value)
    return params


def _with_arguments_of(
    _: "Callable[_Arguments, Lock]",
) -> "Callable[[Callable[..., _Result]], Callable[_Arguments, _Result]]":
    """Tells type checkers that the decorated function takes the arguments of another one."""
    return lambda function: function


@_with_arguments_of(Lock)
def try_lock(*keys: str, **terms: Any) -> Lock:
    """Acquires the lock if it is free; the result is then true. Release it with release() or a
    `with` block. A block on a false result tries once more, and can raise HeldError."""
    lock = Lock(*keys, wait=0, **terms)
    try:
        lock._tried = lock.acquire()._latest
    except HeldError:
        pass
    return lock


@_with_arguments_of(Lock)
async def try_lock_async(*keys: str, **terms: Any) -> Lock:
    """try_lock() for asyncio."""
    lock = Lock(*keys, wait=0, **terms)
    try:
        lock._tried = (await lock.acquire_async())._latest
    except HeldError:
        pass
    return lock
