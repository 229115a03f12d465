# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A program that has replaced the locks of redis-py, and has kept its annotations. It is not run:
tests/release/portability/pythons.sh lets mypy check it."""

import redis.asyncio
import redis.asyncio.lock
import redis.lock

import rlock.compat.asyncio
from rlock.compat import Lock, LockError


def order_lock(client: redis.Redis) -> redis.lock.Lock:
    return Lock(client, "order/7", timeout=60, raise_on_release_error=False)


def async_order_lock(client: redis.asyncio.Redis) -> redis.asyncio.lock.Lock:
    return rlock.compat.asyncio.Lock(client, "order/7")


def pay(client: redis.Redis) -> bool:
    try:
        with Lock(client, "order/7") as lock:
            return lock.extend(10)
    except LockError:
        return False


async def ship(client: redis.asyncio.Redis) -> bool:
    async with client.lock("order/7", lock_class=rlock.compat.asyncio.Lock):
        return await rlock.compat.asyncio.Lock(client, "stock").acquire(blocking=False)


def mistake(client: redis.Redis) -> None:
    """With --strict, mypy also fails if it does not find this mistake."""
    Lock(client, "order/7").extend("ten")  # type: ignore[arg-type]
