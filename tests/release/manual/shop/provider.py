# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The payment provider. It records each call, and removes no duplicates."""

import os
import time
from pathlib import Path
from typing import Callable, List, Optional

import rlock
from django.db import connection

from shop.models import Order, Payment

LONG = 120  # seconds, which a good run never needs, even with the minute of outage.py


def wait_until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < end, "never became true"
        time.sleep(0.005)


def read_calls() -> List[str]:
    return Path("calls").read_text().splitlines()


def delay_late_commit(key: str, call: str) -> None:
    """Makes the race certain: a commit that comes after the release of the key waits until the
    next holder has read the old data, and has repeated the call or ended."""

    def commit() -> None:
        del connection.commit
        if rlock.call("inspect", key=key).get("holder", {}).get("pid") != os.getpid():
            wait_until(lambda: read_calls().count(call) > 1 or Path("ended").exists())
        connection.commit()

    connection.commit = commit


def call_provider(key: str, call: str) -> None:
    with open("calls", "a") as calls:
        calls.write(call + "\n")
    wait_until(Path("answer").exists)
    delay_late_commit(key, call)


def charge(order: Order, idempotency_key: str) -> None:
    call_provider(f"order/{order.pk}", f"charge {idempotency_key}")


def fetch_payments(account_id: int, after: Optional[Payment]) -> List[Payment]:
    """Each account has one payment."""
    if after is not None:
        return []
    call_provider(f"account/{account_id}", f"fetch {account_id}")
    return [Payment(account_id=account_id)]
