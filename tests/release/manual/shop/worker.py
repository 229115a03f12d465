# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Celery application. As a program, it sends two tasks for account 7, and prints what becomes
of the second while the first is at work."""

import os
import re

import django
from celery import Celery

app = Celery(broker=os.environ["QUEUE"], backend=os.environ["QUEUE"], include=["shop.tasks"])

if __name__ == "__main__":
    django.setup()
    from shop.provider import LONG, read_calls, wait_until
    from shop.tasks import sync_account

    first = sync_account.delay(7)
    wait_until(read_calls)
    second = sync_account.delay(7)
    wait_until(lambda: second.state != "PENDING" or len(read_calls()) > 1)
    outcome = [second.state, type(second.result), re.split(r" [(\[]", str(second.result))[0]]
    # Account 8 is not blocked. It has no new payment, because SQLite allows only one writer.
    sync_account.delay(8).get(LONG)
    print(*outcome, flush=True)
    first.get(LONG)
    second.get(LONG)
