# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests rlock.job() under APScheduler. Each scheduler stands for a replica."""

import asyncio
import functools
import inspect
import os
import pickle
import queue
import subprocess
import sys
import types
import unittest
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, List
from unittest import mock

from apscheduler import events
from apscheduler.executors.pool import ProcessPoolExecutor
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler

from stage import DAY, LONG, Case, example, job_record, rlock, start_program, wait_until

REPLICAS = range(3)
ENDS = events.EVENT_JOB_EXECUTED | events.EVENT_JOB_ERROR

# A replica whose job is due at once, and works until it has read a line.
REPLICA = """
import signal, threading, rlock
from apscheduler.schedulers.background import BackgroundScheduler

class Scheduler(BackgroundScheduler):
    def shutdown(self, wait):
        print("stopping", flush=True)
        super().shutdown(wait)

scheduler = Scheduler(timezone="UTC")
work = rlock.job({key!r}, once_per=86400)(lambda: input("working\\n"))
scheduler.add_job(work, misfire_grace_time=None)
"""


@rlock.job("report", once_per=DAY)
def report(name: str) -> str:
    return name


class Shop:
    @rlock.job("count", once_per=DAY)
    async def count(self, name: str) -> str:
        return name


class Schedulers(Case):
    def setUp(self) -> None:
        super().setUp()
        self.ends: "queue.Queue[Any]" = queue.Queue()

    def make(self, kind: type, **options: Any) -> Any:
        scheduler = kind(timezone="UTC", job_defaults={"misfire_grace_time": None}, **options)
        scheduler.add_listener(self.ends.put, ENDS)
        return scheduler

    def await_results(self) -> List[Any]:
        ends = [self.ends.get(timeout=LONG) for _ in REPLICAS]
        return [end.exception or end.retval for end in ends]

    def test_example(self) -> None:
        copy_database = mock.Mock()
        for _ in REPLICAS:
            scheduler = self.make(BackgroundScheduler)
            names = {"rlock": rlock, "scheduler": scheduler, "copy_database": copy_database}
            exec(example("python-job"), names)
            scheduler.get_jobs()[0].modify(next_run_time=datetime.now(timezone.utc))
            scheduler.start()
            self.addCleanup(scheduler.shutdown)
        self.assertEqual(self.await_results(), [None] * 3)
        copy_database.assert_called_once()
        wait_until(lambda: job_record("backup").get("state") == "ok")

    def import_reports(self, code: str) -> Any:
        module = types.ModuleType("reports")
        patcher = mock.patch.dict(sys.modules, reports=module)
        patcher.start()
        self.addCleanup(patcher.stop)
        exec(code, vars(module))
        return module

    def test_example_for_tenants_with_a_persistent_store(self) -> None:
        sent, reports = [], self.import_reports(example("python-job-key"))
        reports.send_report = sent.append
        for _ in REPLICAS:
            scheduler = reports.make_scheduler("abc")
            scheduler.start(paused=True)
            self.addCleanup(scheduler.shutdown)
            scheduler.add_listener(self.ends.put, ENDS | events.EVENT_JOB_MISSED)
            # The ticks are late, as when they have waited for a thread.
            due_at = datetime.now(timezone.utc) - timedelta(minutes=1)
            for job in scheduler.get_jobs():
                stored = pickle.loads(pickle.dumps(job))  # as every persistent store does
                job.modify(func=stored.func, next_run_time=due_at)
            scheduler.resume()
            self.assertEqual(self.await_results(), [None] * 3)
        self.assertCountEqual(sent, "abc")
        wait_until(lambda: job_record("report/c").get("state") == "ok")

    def run_unit_test_of(self, code: str) -> None:
        self.import_reports(code)
        names: Any = {}
        exec(example("python-job-test"), names)
        names["test_each_tenant_gets_one_report_a_day"]()

    def test_unit_test_for_tenants_needs_no_daemon(self) -> None:
        with mock.patch.dict(os.environ, RLOCK_SOCKET="/nonexistent"):
            self.run_unit_test_of(example("python-job-key"))

    def test_unit_test_for_tenants_finds_a_fixed_key(self) -> None:
        code = example("python-job-key").replace("report/{tenant}", "report/a")
        self.assertRaises(AssertionError, self.run_unit_test_of, code)

    def deploy(self, key: str, code: str) -> "subprocess.Popen[bytes]":
        """Returns a replica that has got SIGTERM during its job."""
        replica = start_program(REPLICA.format(key=key) + code)
        self.addCleanup(replica.__exit__, None, None, None)
        self.addCleanup(replica.kill)
        self.assertEqual(replica.stdout.readline(), b"working\n")
        # Python misses a signal that comes right before its main thread blocks.
        wait_until(lambda: "State:\tS" in Path(f"/proc/{replica.pid}/status").read_text())
        replica.terminate()
        return replica

    def test_example_lets_a_deploy_wait_for_the_job(self) -> None:
        replica = self.deploy("awaited", example("python-deploy"))
        self.assertEqual(replica.stdout.readline(), b"stopping\n")
        wait_until(lambda: job_record("awaited").get("state") == "running")
        replica.communicate(b"\n", LONG)
        self.assertEqual(replica.returncode, 0)
        wait_until(lambda: job_record("awaited").get("state") == "ok")

    def test_deploy_ends_the_job_by_default(self) -> None:
        self.deploy("ended", "scheduler.start(); threading.Event().wait()")
        wait_until(lambda: job_record("ended").get("state") == "unfinished")

    def test_async_method(self) -> None:
        async def main() -> List[Any]:
            for _ in REPLICAS:
                scheduler = self.make(AsyncIOScheduler)
                scheduler.add_job(Shop().count, args=["stock"])
                scheduler.start()
            return await asyncio.get_running_loop().run_in_executor(None, self.await_results)

        self.assertCountEqual(asyncio.run(main()), ["stock", None, None])

    def test_reference_by_name_in_other_processes(self) -> None:
        scheduler = self.make(BackgroundScheduler, executors={"default": ProcessPoolExecutor(3)})
        scheduler.start()
        self.addCleanup(scheduler.shutdown)
        for function in (report, report, "__main__:report"):
            job = scheduler.add_job(function, kwargs={"name": "sales"})
            self.assertIs(pickle.loads(pickle.dumps(job)).func, report)
        self.assertCountEqual(self.await_results(), ["sales", None, None])

    def test_outer_decorator_can_supply_an_argument(self) -> None:
        """APScheduler would refuse this job if wraps() found a __signature__ to copy."""
        self.assertEqual(str(inspect.signature(report)), "(name: str) -> str")
        self.make(BackgroundScheduler).add_job(functools.wraps(report)(lambda: report("sales")))


if __name__ == "__main__":
    unittest.main()
