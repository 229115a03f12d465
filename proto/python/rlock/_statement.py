# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Ties the end of a `with` statement to the block that it has entered.

A `with` statement looks up __exit__ before it calls __enter__(), and keeps the result for exactly
as long as it can end. So each lookup returns a new function, which carries a Statement:

- The function knows its block, in whichever thread or task the statement ends.
- If the Statement is freed while its block is open, a signal handler has raised just as the
  statement began or ended, where no `try` covers it. Nothing else is going to release the lock.
"""

import functools
import sys
import threading
import weakref
from types import CodeType, FrameType, FunctionType
from typing import Any, Callable, Optional, TypeVar, cast

from rlock._block import Block
from rlock._nesting import Position

_Method = TypeVar("_Method", bound=Callable[..., Any])

_METHOD_NAMES = frozenset(("__enter__", "__exit__", "__aenter__", "__aexit__"))

_thread = threading.local()  # `statement` is a weak reference to that of the last lookup


class Statement:
    block: Optional[Block] = None  # None until __enter__() is called

    def __init__(self, lock: object, frame: FrameType) -> None:
        self.lock = lock
        self.frame: Optional[FrameType] = frame
        self.looked_up_at = frame.f_lasti

    def __del__(self) -> None:
        # In a reference cycle, this can run before the finalizer of the generator that still has to
        # finish the block. A new object is freed only when the Statement is really gone.
        if self.block is not None and self.block.claim is not None:
            self._ender = _Ender(self.block)


class _Ender:
    def __init__(self, block: Block) -> None:
        self._block = block

    def __del__(self) -> None:
        self._block.end()


class _ExitMethod:
    def __init__(self, method: Callable[..., Any]) -> None:
        self._method = method

    def __get__(self, lock: object, _: object = None) -> Callable[..., Any]:
        if lock is None:
            return self._method
        statement = Statement(lock, sys._getframe(1))
        _thread.statement = weakref.ref(statement)
        return functools.partial(self._method, lock, statement=statement)

    # For mock.patch(), which examines this object in place of the method.

    __class__: Any = FunctionType

    def __getattr__(self, name: str) -> Any:
        return getattr(self._method, name)

    def __call__(self, *args: Any) -> Any:
        return self._method(*args)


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
    statement.block = Block(Position(caller))
    return statement.block


def _names_the_methods(code: CodeType) -> bool:
    """A `with` statement needs no name. Code that calls the methods itself, as ExitStack does, is
    free to drop __exit__ and to keep the lock."""
    for name in code.co_names + code.co_consts:
        if type(name) is str and name in _METHOD_NAMES:
            return True
    return False
