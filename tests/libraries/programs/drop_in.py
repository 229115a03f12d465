# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: drop_in.py original|rlock threads|asyncio

The lock of redis-py or of rlock.compat, for test_drop_ins.c, which describes the dialogue."""

import asyncio
import gc
import importlib
import inspect
import os
import sys
from typing import Any, List, Optional

import rlock

IS_ASYNC = sys.argv[2] == "asyncio"
MODULES = {
    ("original", "threads"): "redis.lock",
    ("original", "asyncio"): "redis.asyncio.lock",
    ("rlock", "threads"): "rlock.compat",
    ("rlock", "asyncio"): "rlock.compat.asyncio",
}

Lock = importlib.import_module(MODULES[sys.argv[1], sys.argv[2]]).Lock
Redis = importlib.import_module("redis.asyncio" if IS_ASYNC else "redis").Redis
LockNotOwnedError = importlib.import_module("redis.exceptions").LockNotOwnedError
server = Redis(unix_socket_path=os.environ["REDIS_SOCKET"])
locks: List[Any] = []


async def result_of(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


async def perform(key: str, call: str, seconds: Optional[float] = None) -> bool:
    if call in ("acquire", "wait"):
        lock = Lock(server, key, timeout=seconds)
        if not await result_of(lock.acquire(blocking=call == "wait")):
            return False
        locks.append(lock)
    elif call == "refresh" and seconds is None:
        await result_of(locks[-1].reacquire())
    elif call in ("refresh", "extend"):
        await result_of(locks[-1].extend(seconds, replace_ttl=call == "refresh"))
    elif call == "owned":
        return bool(await result_of(locks[-1].owned()))
    elif call == "release":
        await result_of(locks[-1].release())
    elif call == "drop":
        locks.clear()
        gc.collect()
    else:
        raise ValueError(call)
    return True


async def main() -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        key, call, *seconds = line.split()
        try:
            result = await perform(key, call, *map(float, seconds))
        except LockNotOwnedError:
            result = False
        print("yes" if result else "no", flush=True)


# The first call of an event loop would need some time to pass, but the tests' clock stands still.
if sys.argv[1] == "rlock":
    rlock.is_held("connect")
asyncio.run(main())
