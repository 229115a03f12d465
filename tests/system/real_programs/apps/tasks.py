# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A Celery application that locks at import and in each task."""

import os

from celery import Celery
from job import run_job

run_job("import")

app = Celery(broker=os.environ["BROKER_URL"])


@app.task
def work() -> None:
    run_job("request")
