# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Submits the task of tasks.py once for each line of input."""

import os
import sys

from celery import Celery

app = Celery(broker=os.environ["BROKER_URL"])
for _ in sys.stdin:
    app.send_task("tasks.work")
