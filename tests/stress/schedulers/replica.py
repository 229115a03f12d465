# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: replica.py threads|asyncio

A replica with one of APScheduler's schedulers; see schedulers.py.
"""

import asyncio
import os
import sys
from typing import Callable

import rlock
from apscheduler.events import EVENT_JOB_EXECUTED, JobExecutionEvent
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.base import BaseScheduler
from apscheduler.schedulers.blocking import BlockingScheduler
from apscheduler.triggers.cron import CronTrigger

job = rlock.job(os.environ["KEY"], once_per=int(os.environ["PERIOD"]))


@job
def work() -> str:
    input("working\n")
    return "ran"


@job
async def work_async() -> str:
    await asyncio.to_thread(input, "working\n")
    return "ran"


def print_result(event: JobExecutionEvent) -> None:
    print(event.retval or "skipped", flush=True)


def schedule(scheduler: BaseScheduler, function: Callable[[], object]) -> None:
    trigger = CronTrigger(minute=f"*/{os.environ['TICK_MINUTES']}", timezone="UTC")
    # By default, a tick is dropped if a busy machine delays it by a second.
    scheduler.add_job(function, trigger, misfire_grace_time=None)
    scheduler.add_listener(print_result, EVENT_JOB_EXECUTED)
    input("ready\n")
    scheduler.start()


async def schedule_async() -> None:
    schedule(AsyncIOScheduler(timezone="UTC"), work_async)
    await asyncio.Event().wait()


if sys.argv[1] == "asyncio":
    asyncio.run(schedule_async())
else:
    schedule(BlockingScheduler(timezone="UTC"), work)
