# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Lock class."""

import asyncio
import sys
import threading
import weakref
from types import FrameType
from typing import TYPE_CHECKING, Any, Callable, Coroutine, Dict, Optional, Tuple, Type
from typing import TypeVar, Union, cast

from rlock import _nesting, _request, _warnings
from rlock._arguments import Duration, check, key_params, milliseconds, seconds
from rlock._block import Block, drop
from rlock._claims import Claims
from rlock._client import Client, default_client
from rlock._decorator import decorate
from rlock._errors import ArgumentError, DeadlockError, Error, HeldError, Json, LostError
from rlock._errors import NotHeldError, WaitTimeoutError, details_of, name_keys
from rlock._owner import Owner, current_owner, returns_coroutine
from rlock._request import Claim, Request, now
from rlock._statement import Statement, begin_block, ends_statement, watch_overrides
from rlock._waiting import perform, perform_async, wait_async, wait_for

_TTL_MIN_MS = 100  # the daemon refuses less
# After these losses, nobody else gets the key before the lock's last validity has passed.
_LOSSES_AT_EXPIRY = ("expired", "shutdown", "ttl")
_WHILE_WAITING = "the lock is not held, because its request is still waiting"
_AFTER_FAILURE = (
    "the lock is not held, because the last attempt to acquire it has failed; a thread or task"
    " whose attempt has failed cannot use the lock of another"
)

_Function = TypeVar("_Function", bound=Callable[..., Any])
_Result = TypeVar("_Result")
if TYPE_CHECKING:  # not in Python 3.8
    from typing_extensions import ParamSpec

    _Arguments = ParamSpec("_Arguments")


class Lock:
    """A lock on one key, or on up to 32 different keys that are acquired together or not at all. A
    repeated key counts once. The lock is held in a `with` block, during a call of a decorated
    function, or from acquire() to release().

    wait          how long to wait for the lock; 0: not at all; FOREVER: without a limit
    ttl           the expiry of the lease, which is how long others wait if this host dies
    shared        acquire a shared (read) lock
    limit         use the key as a semaphore with this many permits, across all hosts
    permits       how many of these permits to acquire, all or none
    at_least      keep the key locked for this long after the grant, even if it is released earlier
    max_hold      the daemon takes the lock away after this time; FOREVER: never. If the holder
                  hangs, others wait for up to max_hold plus ttl
    note          a text that `rlock list` shows
    auto_refresh  False: the lock ends `ttl` after the grant or the last refresh()
    fail_fast     fail at once while Redis is unreachable
    wanted        set the event `wanted` when others begin to wait for the lock
    client        a Client, to use another daemon or a timeout

    In a decorator, a key can be a function. It gets the arguments that each call passes, but not
    the default arguments of the decorated function.

    Threads and tasks can share an object. Each of them acquires the lock for itself. One without a
    lock of its own can use and release that of another, unless its last attempt has failed. A
    thread of a pool counts as one caller, so create an object for each request. A copy or a pickle
    of an object starts without a lock.

    A subclass that overrides __exit__() should call super().__exit__() in a `finally` clause, or an
    exception can leave the key locked.
    """

    _needs_redis = False  # see Request.needs_redis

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
            wait = seconds("wait", wait)  # a deadline that has passed is a timeout, not a try
            options["wait_ms"] = 1 if wait < 0 else milliseconds("wait", wait)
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

    def __init_subclass__(cls, **arguments: Any) -> None:
        super().__init_subclass__(**arguments)
        watch_overrides(cls)

    def _reset(self) -> None:
        self._claims = Claims()
        self._latest: Optional[Claim] = None
        self._tried: Optional[Claim] = None  # acquired by try_lock(), and not yet used in a block

    def _set_keys(self, keys: Tuple[Any, ...]) -> None:
        self._key_params = None if any(map(callable, keys)) else key_params(keys)
        is_known = self._key_params is not None
        self.keys: Tuple[str, ...] = tuple(dict.fromkeys(keys)) if is_known else keys

    # ---- acquiring and releasing ----

    def acquire(self) -> "Lock":
        """Waits for the lock. If an exception interrupts the wait, the request is withdrawn."""
        return self._acquire()

    @returns_coroutine
    def acquire_async(self) -> Coroutine[Any, Any, "Lock"]:
        """acquire() for asyncio. Unlike `async with`, it does not cancel the task at a loss."""
        caller = current_owner()
        _nesting.claims_of(caller)  # so that a task which runs the coroutine inherits them
        return self._acquire_async(caller=caller)

    def release(self) -> None:
        """Releases the lock, whatever this call raises. Raises LostError if the lock was lost."""
        self._release(self._claim_to_act_on(current_owner()))

    @returns_coroutine
    def release_async(self) -> Coroutine[Any, Any, None]:
        """release() for asyncio. The lock is released even if the task is cancelled meanwhile."""
        return self._release_for(current_owner())

    def refresh(self, ttl: Optional[Duration] = None, note: Optional[str] = None) -> None:
        """Renews the lease in Redis now, optionally with another ttl or note."""
        claim = self._claim_to_act_on(current_owner())
        perform(claim.session, prepare_refresh(claim, ttl, note))

    async def refresh_async(
        self, ttl: Optional[Duration] = None, note: Optional[str] = None
    ) -> None:
        """refresh() for asyncio."""
        claim = self._claim_to_act_on(current_owner())
        await perform_async(claim.session, prepare_refresh(claim, ttl, note))

    def rest(self, at_least: Duration) -> None:
        """Keeps the key locked for this long after the grant, even if it is released earlier. The
        limit is that of at_least_ms in rlock-protocol(7). The release sets the cooldown; at a
        normal exit, that happens after the atexit handlers."""
        claim = self._claim_to_act_on(current_owner())
        claim.unlock_params["at_least_ms"] = milliseconds("at_least", at_least)

    # ---- the state of the lock ----

    def valid(self) -> bool:
        """Whether the lock is certainly held at this moment. Only if it seems to have expired, as
        after a pause of the program, this waits up to a second for the daemon to confirm it."""
        claim = self._claims.to_validate(current_owner()) or self._latest
        return claim is not None and claim.is_valid()

    __bool__ = valid

    @property
    def fence(self) -> int:
        """The fencing token of the grant. With several keys, that of the first argument. Raises
        NotHeldError before and during the wait, and KeyError after a refusal."""
        claim = self._claim_to_read()
        if not claim.fences and not claim.is_over:
            raise self._name_keys(NotHeldError(_WHILE_WAITING, "not_held", why="never"))
        return claim.fences[self.keys[0]]

    @property
    def fences(self) -> Dict[str, int]:
        """The fencing token of each key."""
        return dict(self._claim_to_read().fences)

    @property
    def lost(self) -> threading.Event:
        """Set when the lock is lost or its client is closed, but not when it is released. In both
        cases, the release of a lock whose work has used this event raises LostError."""
        claim = self._claim_to_read()
        claim.is_watched = True
        return claim.lost

    @property
    def wanted(self) -> threading.Event:
        """Set when others, on any host, have begun to wait for the lock, so that long work can stop
        at a good point. This needs the option wanted=True."""
        return self._claim_to_read().wanted

    @property
    def at_risk(self) -> bool:
        """Whether renewals are failing, so that the lock might soon be lost."""
        claim = self._claim_to_read()
        return claim.is_at_risk or (claim.times_doubted > 0 and "auto_refresh" not in claim.params)

    def __repr__(self) -> str:
        if "keys" not in vars(self):  # __init__() has not run, or has failed
            return super().__repr__()
        claim = self._claims.to_read(current_owner()) or self._latest
        return f"<rlock.Lock {', '.join(map(repr, self.keys))}: {_describe(claim, self.keys)}>"

    # ---- blocks and decorators ----

    def __enter__(self) -> "Lock":
        caller = sys._getframe(1)
        return self._acquire(begin_block(self, caller), caller)

    @ends_statement
    def __exit__(self, kind: Optional[Type[BaseException]], *_: Any, **bound: Statement) -> None:
        block = self._find_block(bound.get("statement"))
        claim = None if block is None else block.claim
        try:
            if claim is None or (self.release != self._plain_release and self._is_callers(claim)):
                self.release()
            else:
                self._release(claim)
        except LostError:
            if kind is None:
                raise
        finally:
            if block is not None:
                block.end()

    async def __aenter__(self) -> "Lock":
        caller = sys._getframe(1)
        return await self._acquire_async(begin_block(self, caller), caller)

    @ends_statement
    async def __aexit__(
        self, kind: Optional[Type[BaseException]], *_: Any, **bound: Statement
    ) -> None:
        block = self._find_block(bound.get("statement"))
        claim = None if block is None else block.claim
        has_cancelled = block is not None and block.stop_guarding()
        try:
            is_replaced = self.release_async != self._plain_release_async
            if claim is None or (is_replaced and self._is_callers(claim)):
                await self.release_async()
            else:
                await self._release_async(claim)
        except LostError:
            if kind is None or (has_cancelled and kind is asyncio.CancelledError):
                raise
        finally:
            if block is not None:
                block.end()

    def _find_block(self, statement: Optional[Statement]) -> Optional[Block]:
        return (statement and statement.block) or self._claims.block_to_end(current_owner())

    def _is_callers(self, claim: Claim) -> bool:
        return claim is self._claims.to_act_on(current_owner())

    # A subclass or a mock can replace these methods. The end of a block then calls the replacement,
    # unless that would release another lock.
    _plain_release = release
    _plain_release_async = release_async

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
        vars(other).update(vars(self))
        other._reset()
        return other

    def _for_call(self, args: Tuple[Any, ...], kwargs: Json) -> "Lock":
        lock = self.__copy__()
        if self._key_params is None:
            keys: Tuple[Any, ...] = self.keys
            lock._set_keys(tuple(key(*args, **kwargs) if callable(key) else key for key in keys))
        return lock

    # ---- claims ----

    def _acquire(self, block: Optional[Block] = None, frame: Optional[FrameType] = None) -> "Lock":
        """`frame` is the caller of __enter__(), if there is a block."""
        claim = self._prepare()
        was_delivered = claim.is_delivered  # by try_lock()
        try:
            self._register(claim, block, frame)
            if not claim.fences:
                perform(claim.session, claim)
            claim.is_delivered = True
            return self
        except BaseException as error:
            claim.is_delivered = was_delivered
            self._fail(claim, block, error)
            raise

    async def _acquire_async(
        self,
        block: Optional[Block] = None,
        frame: Optional[FrameType] = None,
        caller: Optional[Owner] = None,
    ) -> "Lock":
        claim = self._prepare()
        was_delivered = claim.is_delivered
        try:
            claim.caller = caller or claim.owner
            self._register(claim, block, frame)
            if not claim.fences:
                await perform_async(claim.session, claim)
            if block is not None:
                block.guard_task(claim)
            claim.is_delivered = True
            return self
        except BaseException as error:
            claim.is_delivered = was_delivered
            self._fail(claim, block, error)
            raise

    def _prepare(self) -> Claim:
        owner = current_owner()
        claim, self._tried = self._tried, None
        if claim is not None and not claim.session.is_inherited():
            self._claims.hand_over(claim, owner)
            return claim
        if self._key_params is None:
            raise ArgumentError("a key can be a function only in a decorator")
        if self._claims.is_held_by(owner):
            raise self._name_keys(Error("this object holds the lock already", "already_held"))
        session = (self._client or default_client())._open(self.keys)
        claim = Claim(session, {**self._key_params, **self._options}, owner)
        claim.needs_redis = self._needs_redis
        return claim

    def _register(self, claim: Claim, block: Optional[Block], frame: Optional[FrameType]) -> None:
        if block is not None:
            block.lock = weakref.ref(self)
        self._claims.add(claim, block)
        self._latest = claim
        _nesting.remember(claim)
        if block is not None and frame is not None:
            _nesting.enter(claim, self.keys, frame, block.position)

    def _fail(self, claim: Claim, block: Optional[Block], error: BaseException) -> None:
        """Ends an attempt to acquire the lock. Raises if there is a more precise error."""
        drop(claim)
        if block is not None:
            block.end()
        if isinstance(error, WaitTimeoutError) and not isinstance(error, DeadlockError):
            _nesting.check_timeout(error, claim)

    def _release(self, claim: Claim) -> None:
        unlock = self._end(claim)
        if unlock is not None and not claim.session.is_keeper():
            wait_for(claim.session, unlock)
        _conclude(claim, unlock)

    async def _release_for(self, caller: Owner) -> None:
        await self._release_async(self._claim_to_act_on(caller))

    async def _release_async(self, claim: Claim) -> None:
        unlock = self._end(claim)
        if unlock is not None:
            await wait_async(claim.session, unlock)
        _conclude(claim, unlock)

    def _end(self, claim: Claim) -> Optional[Request]:
        """Ends the claim. Returns the `unlock`, if one was needed."""
        self._tried = None
        _check_not_over(claim)
        try:
            claim.is_over = True
            if claim.valid_until <= now():
                claim.session.receive()  # after a pause of the program, renewals wait in the socket
            unlock: Optional[Request] = claim.session.withdraw(claim)
            return unlock
        finally:
            drop(claim)

    def _claim_to_read(self) -> Claim:
        return self._claims.to_read(current_owner()) or self._latest_claim()

    def _claim_to_act_on(self, owner: Owner) -> Claim:
        return self._claims.to_act_on(owner) or self._latest_claim()

    def _latest_claim(self) -> Claim:
        if self._latest is None:
            raise self._name_keys(NotHeldError("the lock was never taken", "not_held", why="never"))
        return self._latest

    def _name_keys(self, error: Error) -> Error:
        return error if self._key_params is None else name_keys(error, self.keys)


def _describe(claim: Optional[Claim], keys: Tuple[str, ...]) -> str:
    """Returns the state that the library knows, without asking the daemon."""
    if claim is None or claim.session.is_inherited():
        return "not acquired"
    if not claim.fences:
        return "not acquired" if claim.is_over else "waiting"
    if claim.loss is not None:
        return f"lost ({claim.loss})"
    if claim.is_over:
        return "released"
    return f"held, fence {', '.join(str(claim.fences[key]) for key in keys)}"


def _check_not_over(claim: Claim) -> None:
    if not claim.is_over:
        return
    message = "the lock was released already" if claim.fences else _AFTER_FAILURE
    raise name_keys(NotHeldError(message, "not_held", why="released"), claim.keys)


def _conclude(claim: Claim, unlock: Optional[Request]) -> None:
    """Raises if the lock was lost before its release, or if the daemon has refused rest()."""
    if claim.is_watched and claim.lost.is_set():
        claim.lose("closed")  # unless it was lost; work that was told to stop might be incomplete
    if unlock is None or (unlock.reply or {}).get("result"):
        claim.check()
        return
    details = details_of(unlock.reply or {})
    why, was_valid = details.get("why"), unlock.created_at < claim.valid_until
    # A lease that has run out while the unlock waited for the daemon has protected all the work.
    if why in _LOSSES_AT_EXPIRY and unlock.is_delayed and was_valid:
        why = "unknown"
    if why is not None and why != "unknown":
        claim.lose(why)
    elif not was_valid:
        claim.lose("expired")  # the daemon cannot tell, so the clock decides
    claim.check()
    if details.get("reason") in ("invalid_params", "limit"):
        unlock.result()
    if unlock.reply == {} or why == "unknown":
        _warnings.warn_of_unconfirmed(claim.session.path, [unlock])
    if unlock.reply == {} and claim.session.on_demand is not None:
        _warnings.warn_of_pending_release(claim.session.path)


def prepare_refresh(claim: Claim, ttl: Optional[Duration], note: Optional[str]) -> Request:
    params: Json = {"lock": claim.id}
    if ttl is not None:
        params["ttl_ms"] = milliseconds("ttl", ttl)
    if note is not None:
        check("note", note)
        params["note"] = note
    _check_not_over(claim)
    if claim.session.end is None:
        claim.check()
    if (params.get("ttl_ms") or 0) >= _TTL_MIN_MS:  # it might be in effect before the reply
        claim.session.shorten(claim, now() + params["ttl_ms"] / 1000 * 0.98)
    request = Request("refresh", params, _request.GRACE)
    request.subject = claim
    return request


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
