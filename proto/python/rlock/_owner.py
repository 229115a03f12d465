# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tells the threads and tasks apart that share a lock object."""

import asyncio
import contextlib
import functools
import inspect
import threading
import types
import weakref
from typing import Any, Callable, TypeVar, cast

# Unlike the id of a thread, a weak reference never comes to mean another thread.
Owner = Callable[[], object]

_Function = TypeVar("_Function", bound=Callable[..., Any])


def current_owner() -> Owner:
    """Identifies the running task, or else the thread."""
    loop = asyncio._get_running_loop()
    return weakref.ref((loop and asyncio.current_task(loop)) or threading.current_thread())


def is_alive(owner: Owner) -> bool:
    """Whether the thread or task can still run."""
    runner: Any = owner()
    if isinstance(runner, threading.Thread):
        with contextlib.suppress(RuntimeError):  # an ended thread that `threading` has not started
            return runner.is_alive()
        return False
    return runner is not None and not runner.done() and not runner.get_loop().is_closed()


def returns_coroutine(function: _Function) -> _Function:
    """Lets mocks and frameworks take a function for an `async def`. It is not one, because it needs
    to know its caller, and asyncio.wait_for() can run the coroutine in another task."""
    if hasattr(inspect, "markcoroutinefunction"):  # from Python 3.12 on
        inspect.markcoroutinefunction(function)
        return function

    class Marked:
        """Python before 3.12 looks only at a flag of the code, which also changes how it runs. So
        this proxy shows a copy of the code with that flag, and calls the original."""

        __class__: Any = type(function)  # for isinstance()
        __call__: Any = staticmethod(function)
        __code__ = function.__code__.replace(
            co_flags=function.__code__.co_flags | inspect.CO_COROUTINE
        )

        def __get__(self, instance: object, _: object = None) -> object:
            return self if instance is None else types.MethodType(self, instance)

        def __getattr__(self, name: str) -> object:
            return getattr(function, name)

        def __reduce__(self) -> str:
            return function.__qualname__

    return cast(_Function, functools.update_wrapper(Marked(), function))
