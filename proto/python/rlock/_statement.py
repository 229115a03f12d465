# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Ties the end of a `with` statement to the block that it has entered.

A `with` statement looks up __exit__ before it calls __enter__(), and keeps the result for exactly
as long as it can end. So each lookup returns a new function, which carries a Statement:

- The function knows its block, in whichever thread or task the statement ends.
- If the Statement is freed while its block is open, a signal handler has raised just as the
  statement began or ended, where no `try` covers it. Nothing else is going to release the lock.

If a subclass overrides __exit__(), the statement can also end without reaching Lock.__exit__(). The
program might still use or release that lock, so it is released only when its object is freed.
"""

import functools
import sys
import threading
import weakref
from types import CodeType, FrameType, FunctionType
from typing import Any, Callable, Optional, TypeVar, cast

from rlock._block import Block, Ender
from rlock._nesting import Position

_Method = TypeVar("_Method", bound=Callable[..., Any])

_METHOD_NAMES = frozenset(("__enter__", "__exit__", "__aenter__", "__aexit__"))

_thread = threading.local()  # `statement` is a weak reference to that of the last lookup


class Statement:
    block: Optional[Block] = None  # None until __enter__() is called

    def __init__(self, lock: Any, frame: FrameType) -> None:
        self.lock = lock
        self.frame: Optional[FrameType] = frame
        self.looked_up_at = frame.f_lasti

    def open_block(self, position: Position) -> Block:
        self.block = Block(position)
        return self.block

    def __del__(self) -> None:
        # In a reference cycle, this can run before the finalizer of the generator that still has to
        # finish the block. A new object is freed only when the Statement is really gone.
        if self.block is not None and self.block.claim is not None:
            self._ender = Ender(self.block)


class _StatementWithOverride(Statement):
    """An override does not pass its Statement on, so Lock.__exit__() has to find the block."""

    def open_block(self, position: Position) -> Block:
        self.block = Block(None)
        self.block.position = position
        return self.block

    def __del__(self) -> None:
        block = self.block
        if block is None or (claim := block.claim) is None:
            return
        block.leave()
        if not claim.is_over:
            self.lock._claims.end_with_object(block)


class _ExitMethod:
    _statement_class = Statement

    def __init__(self, method: Any) -> None:
        self._method = method

    def __get__(self, lock: object, _: object = None) -> Any:
        if lock is None:
            return self._method
        statement = self._statement_class(lock, sys._getframe(1))
        _thread.statement = weakref.ref(statement)
        return self._bind(lock, statement)

    def _bind(self, lock: object, statement: Statement) -> Any:
        return functools.partial(self._method, lock, statement=statement)

    # For mock.patch(), which examines this object in place of the method.

    __class__: Any = FunctionType

    def __getattr__(self, name: str) -> Any:
        return getattr(self._method, name)

    def __call__(self, *args: Any) -> Any:
        return self._method(*args)


class _Override(_ExitMethod):
    _statement_class = _StatementWithOverride

    def _bind(self, lock: object, statement: Statement) -> Any:
        bound: Any = functools.partial(self._method, lock)
        bound.__self__ = lock
        bound.statement = statement  # as an argument, it would live as long as a traceback
        return bound


class _AsyncOverride(_Override):
    """`async with` drops the function before it awaits the coroutine."""

    def _bind(self, lock: object, statement: Statement) -> Any:
        return functools.partial(self._call, statement, lock)

    async def _call(self, statement: Statement, *args: Any, **kwargs: Any) -> Any:
        try:
            return await self._method(*args, **kwargs)
        finally:
            del statement


def watch_overrides(subclass: type) -> None:
    """Lets an __exit__() or __aexit__() of the subclass, or of its mixin, carry a Statement."""
    for name, kind in (("__exit__", _Override), ("__aexit__", _AsyncOverride)):
        base = next(each for each in subclass.__mro__ if name in vars(each))
        if type(vars(base)[name]) is FunctionType:
            method = vars(base)[name] if base is subclass else _call_of_super(subclass, name)
            setattr(subclass, name, kind(method))


def _call_of_super(subclass: Any, name: str) -> Callable[..., Any]:
    """Unlike a copy of the mixin's method, this keeps the order of bases in further subclasses."""

    @functools.wraps(getattr(subclass, name))
    def call(lock: object, *args: Any, **kwargs: Any) -> Any:
        return getattr(super(subclass, lock), name)(*args, **kwargs)

    return call


def ends_statement(method: _Method) -> _Method:
    """Decorates __exit__() or __aexit__(), which then gets the keyword argument `statement`."""
    return cast(_Method, _ExitMethod(method))


def begin_block(lock: object, caller: FrameType) -> Block:
    """Returns a new block for the caller of __enter__() or __aenter__()."""
    reference = getattr(_thread, "statement", None)
    statement: Optional[Statement] = reference and reference()
    if statement is None:
        return Block(None)
    frame, statement.frame = statement.frame, None
    if statement.lock is not lock or frame is not caller:
        return Block(None)
    # Only a `with` statement can do the lookup and the call in one step, but it does not always.
    if caller.f_lasti != statement.looked_up_at and _names_the_methods(caller.f_code):
        return Block(None)
    return statement.open_block(Position(caller))


def _names_the_methods(code: CodeType) -> bool:
    """A `with` statement needs no name. Code that calls the methods itself, as ExitStack does, is
    free to drop __exit__ and to keep the lock."""
    for name in code.co_names + code.co_consts:
        if type(name) is str and name in _METHOD_NAMES:
            return True
    return False
