# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tells the threads and tasks apart that share a lock object."""

import asyncio
import inspect
import threading
import weakref
from typing import Any, Callable, TypeVar

# Unlike the id of a thread, a weak reference never comes to mean another thread.
Owner = Callable[[], object]

_Function = TypeVar("_Function", bound=Callable[..., Any])


def current_owner() -> Owner:
    """Identifies the running task, or else the thread."""
    loop = asyncio._get_running_loop()
    return weakref.ref((loop and asyncio.current_task(loop)) or threading.current_thread())


def returns_coroutine(function: _Function) -> _Function:
    """Lets mocks and frameworks take a function for an `async def`. It is not one, because it needs
    to know its caller, and asyncio.wait_for() can run the coroutine in another task."""
    if hasattr(inspect, "markcoroutinefunction"):  # from Python 3.12 on
        inspect.markcoroutinefunction(function)
    else:
        setattr(function, "_is_coroutine", getattr(asyncio.coroutines, "_is_coroutine"))
    return function
