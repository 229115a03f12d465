# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Celery application of celery_cases.py, whose tasks are the manual's recipe. As a program, it
sends the task for account 7, as `celery beat` would, and prints the task's last state."""

import os

import rlock
from celery import Celery

if os.environ["SHOP"] == "control":
    setattr(rlock, "job", lambda *_, **__: lambda function: function)

app = Celery(broker=os.environ["QUEUE"], backend=os.environ["QUEUE"], include=["billing"])
if "VISIBILITY_TIMEOUT" in os.environ:
    app.conf.broker_transport_options = {
        "visibility_timeout": int(os.environ["VISIBILITY_TIMEOUT"])
    }

if __name__ == "__main__":
    result = app.send_task("billing.bill_account", args=[7])
    result.get(propagate=False)
    print(result.state)
