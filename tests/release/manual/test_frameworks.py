# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the recipes for Django and Celery in these frameworks, with two requests at once, and checks
what each recipe promises. The rest of the application is in shop/."""

import os
import shutil
import sqlite3
import time
import unittest
from contextlib import closing
from pathlib import Path
from subprocess import Popen
from typing import List
from unittest import mock

from examples import example
from hosts import LONG, Host, Stage, rlock, wait_until
from outage import Outage

DATABASE = """
CREATE TABLE shop_order (id INTEGER PRIMARY KEY, is_paid BOOL CHECK (id != 9 OR NOT is_paid));
CREATE TABLE shop_payment (id INTEGER PRIMARY KEY, account_id INTEGER);
INSERT INTO shop_order VALUES (7, FALSE), (8, FALSE), (9, FALSE);
INSERT INTO shop_payment VALUES (1, 8);
"""


class Shop(Stage):
    def open_shop(self, modules: str) -> None:
        self.python = f"env DJANGO_SETTINGS_MODULE=shop.settings {self.need_python(modules)} -B"
        self.start_hosts()
        shutil.copytree(Path(__file__).with_name("shop"), self.directory / "shop")
        (self.directory / "shop/views.py").write_text(example("order"))
        (self.directory / "shop/tasks.py").write_text(example("celery"))
        (self.directory / "calls").touch()
        with closing(sqlite3.connect(self.directory / "shop.db")) as db:
            db.executescript(DATABASE)

    def select(self, query: str) -> List[int]:
        with closing(sqlite3.connect(self.directory / "shop.db")) as db:
            return [value for (value,) in db.execute(query)]

    def calls(self) -> List[str]:
        return (self.directory / "calls").read_text().splitlines()

    def let_the_provider_answer(self) -> None:
        (self.directory / "answer").touch()


class TestOrder(Shop):
    def setUp(self) -> None:
        super().setUp()
        self.open_shop("django")

    def post(self, host: Host, paths: str, is_atomic: bool = True) -> Popen:
        return host.start(f"ATOMIC_REQUESTS={is_atomic} exec {self.python} -m shop.post {paths}")

    def click_twice(self, is_atomic: bool) -> List[Popen]:
        """Returns two requests: one is at the provider, and the other waits on another host."""
        # The second request must not give up while a slow machine runs the first.
        view = example("order").replace("wait=2,", f"wait={LONG},")
        (self.directory / "shop/views.py").write_text(view)
        first = self.post(self.one, "/orders/7/pay", is_atomic)
        wait_until(self.calls)
        self.assertIn("max_hold_ms", self.one.inspect("order/7")["holder"])
        second = self.post(self.two, "/orders/7/pay", is_atomic)
        self.two.await_waiters("order/7", 1)
        return [first, second]

    def expect_one_charge(self, is_atomic: bool) -> None:
        requests = self.click_twice(is_atomic)
        self.let_the_provider_answer()
        statuses = [self.finish(request) for request in requests]
        self.assertEqual(self.calls(), ["charge order-7"])
        self.assertEqual(statuses, ["200\n", "200\n"])
        self.assertEqual(self.select("SELECT id FROM shop_order WHERE is_paid"), [7])

    def test_an_order_is_charged_once_with_atomic_requests(self) -> None:
        self.expect_one_charge(is_atomic=True)

    def test_an_order_is_charged_once_without_atomic_requests(self) -> None:
        self.expect_one_charge(is_atomic=False)

    def test_a_charge_after_a_crash_has_the_same_idempotency_key(self) -> None:
        first, second = self.click_twice(is_atomic=True)
        first.kill()
        first.wait()
        self.let_the_provider_answer()
        self.assertEqual(self.finish(second), "200\n")
        self.assertEqual(self.calls(), ["charge order-7"] * 2)

    def test_a_retry_after_a_lost_lock_charges_nothing(self) -> None:
        request = self.post(self.one, "/orders/7/pay /orders/7/pay")
        wait_until(self.calls)
        self.one.run("rlock force-unlock order/7")
        (self.directory / "ended").touch()  # no other request is there to race with the commit
        self.let_the_provider_answer()
        self.assertEqual(self.finish(request), "503\n200\n")
        self.assertEqual(self.calls(), ["charge order-7"])

    def test_an_order_that_cannot_be_saved_is_not_charged(self) -> None:
        self.let_the_provider_answer()
        self.assertEqual(self.finish(self.post(self.one, "/orders/9/pay")), "IntegrityError\n")
        self.assertEqual(self.calls(), [])

    def test_the_mistakes_of_a_caller_are_reported_and_charge_nothing(self) -> None:
        self.let_the_provider_answer()
        requests = self.post(self.one, "/orders/7/pay-in-transaction /orders/8/pay-in-lock")
        self.assertEqual(self.finish(requests), "RuntimeError\nDeadlockError\n")
        self.assertEqual(self.calls(), [])

    def test_a_busy_order_blocks_no_other(self) -> None:
        self.let_the_provider_answer()
        with self.two.lock("order/7"):
            requests = self.post(self.one, "/orders/7/pay /orders/8/pay")
            self.assertEqual(self.finish(requests), "409\n200\n")
        self.assertEqual(self.calls(), ["charge order-8"])

    def test_a_view_that_does_not_wait_also_reports_a_busy_order(self) -> None:
        (self.directory / "shop/views.py").write_text(example("order").replace("wait=2", "wait=0"))
        with self.two.lock("order/7"):
            self.assertEqual(self.finish(self.post(self.one, "/orders/7/pay")), "409\n")

    def test_nothing_is_charged_without_redis(self) -> None:
        self.redis.kill()
        self.redis.wait()
        self.assertEqual(self.finish(self.post(self.one, "/orders/7/pay")), "503\n")
        self.assertEqual(self.calls(), [])


class TestCelery(Shop):
    def test_a_payment_is_imported_once(self) -> None:
        self.open_shop("celery, django, redis")
        url = self.start_redis("queue")[1].replace("unix:", "redis+socket:")
        python = f"QUEUE={url} exec {self.python}"
        worker = "celery --app shop.worker worker --concurrency 2 --without-mingle"
        self.one.start(f"{python} -m {worker} >worker.log 2>&1")
        client = self.two.start(f"{python} -m shop.worker")
        # The error of the second task reaches the client through the JSON result backend.
        self.expect_line(client, f"RETRY {rlock.HeldError} somebody else holds the lock")
        self.assertIn("max_hold_ms", self.one.inspect("account/7")["holder"])
        self.let_the_provider_answer()
        wait_until(lambda: client.poll() is not None or len(self.calls()) > 1)
        self.assertEqual(self.calls(), ["fetch 7"])
        self.finish(client)
        self.assertEqual(self.select("SELECT account_id FROM shop_payment ORDER BY 1"), [7, 8])

    def sync_account(self, host: Host) -> Popen:
        """Runs the task without a queue, and prints the delay of each retry instead of waiting."""
        (self.directory / "sync.py").write_text(
            "import celery.signals, django, random\n"
            "django.setup()\n"
            "from shop.tasks import sync_account\n"
            "@celery.signals.task_retry.connect\n"
            "def print_delay(reason, **others): print(reason.when)\n"
            "random.seed(1)\n"
            "sync_account.apply([7])\n"
        )
        return host.start(f"exec {self.python} sync.py 2>>sync.log")

    def test_a_task_keeps_its_account_through_a_long_outage(self) -> None:
        outage = Outage(self)
        self.open_shop("celery, django")
        with outage.after():
            self.sync_account(self.one)
            wait_until(self.calls)
        second = self.sync_account(self.two)
        wait_until(lambda: second.poll() is not None or len(self.calls()) > 1)
        self.assertEqual(self.calls(), ["fetch 7"])
        retries_ms = 1000 * sum(map(int, self.finish(second).split()))
        key = self.one.inspect("account/7")
        blocked_ms = key["holder"]["max_hold_ms"] + key["lease"]["ttl_ms"]
        self.assertGreater(retries_ms, blocked_ms, "a task that hangs outlasts the retries")

    def test_a_periodic_task_bills_each_account_once_although_an_attempt_fails(self) -> None:
        """`make schedulers` tests this recipe in real workers, also with redeliveries."""
        zone = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during the test
        with mock.patch.dict(os.environ, TZ=zone):
            self.open_shop("celery, django")
        (self.directory / "billing.py").write_text(example("celery-job"))
        (self.directory / "replies").write_text("refuse\n" + "accept\n" * 4)
        code = "from billing import *; print(*(bill_account.apply([n]).state for n in (7, 8)))"
        for host in [self.one, self.two]:
            output = host.run(f"TZ={zone} {self.python} -c '{code}'")
            self.assertEqual(output, "SUCCESS SUCCESS\n")
        self.assertEqual((self.directory / "sent").read_text(), "7\n8\n")


unittest.main()
