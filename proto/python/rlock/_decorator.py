# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Wraps a function of any kind, so that it holds a lock while its work is done."""

import asyncio
import contextlib
import functools
import inspect
import sys
import types
from typing import Any, Callable, Dict, List, Tuple

Function = Callable[..., Any]
MakeLock = Callable[[Tuple[Any, ...], Dict[str, Any]], Any]  # gets the arguments of a call

# The test of asyncio also knows mocks and marked functions. Python 3.14 deprecates it.
_is_coroutine_function = (inspect if sys.version_info >= (3, 14) else asyncio).iscoroutinefunction

_LATER_WORK = (
    types.CoroutineType,
    types.GeneratorType,
    types.AsyncGeneratorType,
    contextlib._GeneratorContextManager,
    contextlib._AsyncGeneratorContextManager,
)


def _is_kind(function: Function, test: Callable[[Any], bool]) -> bool:
    return test(function) or test(type(function).__call__)


def is_async(function: Function) -> bool:
    return _is_kind(function, _is_coroutine_function)


def is_generator(function: Function) -> bool:
    tests = (inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    return any(_is_kind(function, test) for test in tests)


def refuse_later_work(function: Function, result: object) -> None:
    """Raises if a function has only created its work, which would run without the lock."""
    if not isinstance(result, _LATER_WORK):
        return
    if inspect.iscoroutine(result):
        result.close()
    raise TypeError(
        f"the work of {function} begins later, after the release, because it has returned"
        f" {result!r}: finish the work before the return, or lock the function that it wraps"
    )


def decorate(function: Function, make_lock: MakeLock) -> Function:
    # The work of a context manager is in the generator from which contextlib has made it.
    makers: List[Any] = [contextlib.contextmanager, contextlib.asynccontextmanager]
    for make in makers:
        if getattr(function, "__code__", None) is make(function).__code__:
            manager: Function = make(decorate(getattr(function, "__wrapped__"), make_lock))
            return manager

    if is_async(function):
        wrap = _wrap_coroutine
    elif _is_kind(function, inspect.isgeneratorfunction):
        wrap = _wrap_generator
    elif _is_kind(function, inspect.isasyncgenfunction):
        wrap = _wrap_async_generator
    else:
        wrap = _wrap_function
    return functools.wraps(function)(wrap(function, make_lock))


def _wrap_function(function: Function, make_lock: MakeLock) -> Function:
    def locked(*args: Any, **kwargs: Any) -> Any:
        with make_lock(args, kwargs):
            result = function(*args, **kwargs)
        refuse_later_work(function, result)
        return result

    return locked


def _wrap_coroutine(function: Function, make_lock: MakeLock) -> Function:
    async def locked(*args: Any, **kwargs: Any) -> Any:
        async with make_lock(args, kwargs):
            result = await function(*args, **kwargs)
        refuse_later_work(function, result)
        return result

    return locked


def _wrap_generator(function: Function, make_lock: MakeLock) -> Function:
    def locked(*args: Any, **kwargs: Any) -> Any:
        with make_lock(args, kwargs):
            return (yield from function(*args, **kwargs))

    return locked


def _wrap_async_generator(function: Function, make_lock: MakeLock) -> Function:
    async def locked(*args: Any, **kwargs: Any) -> Any:
        async with make_lock(args, kwargs):
            # This is `yield from`, which asynchronous generators do not have.
            steps = function(*args, **kwargs)
            step = steps.asend(None)
            while True:
                try:
                    item = await step
                except StopAsyncIteration:
                    return
                try:
                    step = steps.asend((yield item))
                except GeneratorExit:
                    await steps.aclose()
                    raise
                except BaseException as error:
                    step = steps.athrow(error)

    return locked
