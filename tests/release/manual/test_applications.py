# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Follows two recipes of applications.md: a sandbox for each worker of a parallel test run, and the
migration from django-redis and from redis-py."""

import re
import shutil
import unittest
from subprocess import Popen

from examples import TOP, example
from hosts import LONG, Host, Stage
from outage import Outage

# Each worker keeps the key until the other one has acquired it, too, or has failed to.
PARALLEL_TEST = f"""
import os, pathlib, time, rlock

@rlock.lock("order/1", wait=0)
def ship():
    arrive()
    end = time.monotonic() + {LONG}
    while len(list(pathlib.Path().glob("worker.*"))) < 2:
        assert time.monotonic() < end, "no second worker"
        time.sleep(0.005)

def arrive():
    pathlib.Path(f"worker.{{os.getpid()}}").touch()

def test_shipping(*_):
    try:
        ship()
    finally:
        arrive()
"""

DJANGO_TESTS = """
from sandbox_case import SandboxTestCase

class Shipping(SandboxTestCase):
    test = test_shipping

class Returns(Shipping):
    pass
"""

DJANGO_SETTINGS = """
SECRET_KEY = "test"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3"}}
"""


class TestParallelTests(Stage):
    def setUp(self) -> None:
        super().setUp()
        shutil.copytree(TOP / "proto/examples/parallel_tests", self.directory, dirs_exist_ok=True)

    def run_tests(self, command: str, status: int = 0) -> str:
        output = self.finish(self.start(command, RLOCK_SOCKET="none.sock"), status)
        self.assertEqual(list(self.directory.glob("rlock-sandbox.*")), [])
        return output

    def test_the_workers_of_pytest_hold_the_same_key_at_once(self) -> None:
        python = self.need_python("xdist")
        (self.directory / "test_shop.py").write_text(PARALLEL_TEST)
        self.assertIn("2 passed", self.run_tests(f"{python} -B -m pytest -n 2 --dist each"))

    def test_the_workers_of_django_hold_the_same_key_at_once(self) -> None:
        python = self.need_python("django")
        (self.directory / "settings.py").write_text(DJANGO_SETTINGS)
        (self.directory / "test_shop.py").write_text(PARALLEL_TEST + DJANGO_TESTS)
        output = self.run_tests(f"{python} -B -m django test --settings settings --parallel 2")
        self.assertIn("Ran 2 tests", output)

    def test_no_test_runs_without_its_sandbox(self) -> None:
        """An empty RLOCK_SOCKET would select the host's own daemon."""
        self.provide("rlock", "exit 69")
        output = self.run_tests("python3 -c 'import sandbox; sandbox.sandbox().__enter__()'", 1)
        self.assertIn("did not start", output)


CACHE_SETTINGS = """
SECRET_KEY = "test"
CACHES = {{
    "default": {{
        "BACKEND": "django_redis.cache.RedisCache",
        "LOCATION": "{url}",
        "KEY_PREFIX": "{key_prefix}",
    }}
}}
"""

MANAGE = "import django.core.management as m; m.execute_from_command_line()"
SHIP = "import rlock, sys\ndef ship(order): print('ship', order, flush=True); sys.stdin.read()\n"
HELD_BY_OLD_PROGRAM = "held by another program"


class Migration(Stage):
    """A site that locks with django-redis in database 1, on hosts that the page has configured."""

    modules = "django_redis"

    def start_site(self, configuration: str = "", key_prefix: str = "shop") -> None:
        self.redis, server = self.start_redis()
        self.url = f"{server}?db=1"
        settings = CACHE_SETTINGS.format(url=self.url, key_prefix=key_prefix)
        (self.directory / "settings.py").write_text(settings)
        (self.directory / "manage.py").write_text(MANAGE)

        pattern = r"\[redis\]\nurl = redis://\S+/(\d+)\n((?s:.*))"
        ((database, rest),) = re.findall(pattern, configuration or example("migrate-conf"))
        self.one = Host(self, "one", f"{server}?db={database}", rest)
        self.two = Host(self, "two", f"{server}?db={database}", rest)

    def start_python(self, host: Host, command: str) -> Popen:
        python = self.need_python(self.modules)
        return host.start(
            f'python3() {{ DJANGO_SETTINGS_MODULE=settings {python} -B "$@"; }}\n{command}'
        )

    def as_old_program(self, code: str) -> str:
        return f"from django.core.cache import cache\n{SHIP}{code}"

    def start_program(self, host: Host, name: str, code: str) -> Popen:
        (self.directory / name).write_text(code)
        return self.start_python(host, f"python3 {name}")

    def start_old(self, host: Host) -> Popen:
        return self.start_program(host, "old.py", self.as_old_program(example("migrate-before")))

    def start_new(self, host: Host) -> Popen:
        return self.start_program(host, "new.py", SHIP + example("migrate-after"))

    def can_old_program_lock(self, host: Host) -> bool:
        code = self.as_old_program('print(cache.lock("order/7").acquire(blocking=False))')
        output = self.finish(self.start_program(host, "try.py", code))
        return {"True\n": True, "False\n": False}[output]

    def expect_exclusion(self) -> None:
        old = self.start_old(self.one)
        self.expect_line(old, "ship 7")
        self.two.run("rlock run -n order/7 true", status=1)
        new = self.start_new(self.two)
        self.two.await_waiters("order/7", 1)
        self.finish(old)
        self.expect_line(new, "ship 7")
        self.assertFalse(self.can_old_program_lock(self.one))
        self.finish(new)


class TestMigrationCheck(Migration):
    def hold_test_lock(self) -> None:
        shell = self.start_python(self.one, example("migrate-hold"))
        self.assertIn("locked\n", iter(shell.stdout.readline, ""))  # Django can print a banner

    def find_key(self) -> str:
        """redis-cli accepts no URL of a Unix socket."""
        client = shutil.which("redis-cli") or shutil.which("valkey-cli")
        options = f"-s {self.directory}/redis.sock -n ${{url##*=}}"
        self.provide("redis-cli", f'url=$2; shift 2; exec {client} {options} "$@"')
        return self.one.run(f"REDIS_URL='{self.url}'\n" + example("migrate-find")).strip()

    def expect_success(self, prefix: str) -> None:
        self.hold_test_lock()
        self.assertEqual(self.find_key(), f"{prefix}migration-test")
        self.assertIn(HELD_BY_OLD_PROGRAM, self.two.run(example("migrate-check")))
        self.expect_exclusion()

    def test_hosts_that_pass_the_check_exclude_each_other(self) -> None:
        self.start_site()
        self.expect_success("shop:1:")

    def test_a_site_without_a_key_prefix_still_has_a_prefix_in_redis(self) -> None:
        self.start_site(example("migrate-conf").replace("shop:1:", ":1:"), key_prefix="")
        self.expect_success(":1:")

    def expect_failure(self, right: str, wrong: str) -> None:
        self.start_site(example("migrate-conf").replace(right, wrong))
        self.hold_test_lock()
        self.assertRegex(self.two.run(example("migrate-check")), r"state +free")
        self.expect_line(self.start_new(self.two), "ship 7")
        self.assertTrue(self.can_old_program_lock(self.one), "the check has failed needlessly")

    def test_the_check_fails_without_a_prefix(self) -> None:
        self.expect_failure("prefix = shop:1:", "")

    def test_the_check_fails_if_the_prefix_lacks_the_version(self) -> None:
        self.expect_failure("shop:1:", "shop:")

    def test_the_check_fails_in_another_database(self) -> None:
        self.expect_failure("6379/1", "6379/0")


class TestMigrationFromRedisPy(Migration):
    """django-redis returns the lock of redis-py, which a program can also use directly."""

    modules = "redis"

    def as_old_program(self, code: str) -> str:
        code = code.replace('cache.lock("', 'client.lock("shop:1:')
        return f"import redis\nclient = redis.Redis.from_url('{self.url}')\n{SHIP}{code}"

    def test_old_and_new_programs_exclude_each_other(self) -> None:
        self.start_site()
        self.expect_exclusion()

    def test_the_new_lock_survives_a_long_outage(self) -> None:
        outage = Outage(self)
        self.start_site()
        code = re.sub(r"max_hold=\d+", "max_hold=3600", example("migrate-after"))
        with outage.after():
            holder = self.start_program(self.one, "new.py", SHIP + code)
            self.expect_line(holder, "ship 7")
        self.assertFalse(self.can_old_program_lock(self.two))
        self.finish(holder)

    def test_a_missed_release_ends_after_the_old_timeout(self) -> None:
        self.start_site()
        (timeout,) = re.findall(r"\btimeout=(\d+)", example("migrate-before"))
        lock = re.findall(r"with (.*):", example("migrate-after"))[0]
        # The test does not wait for three minutes. The short ttl alone would end nothing.
        lock = lock.replace(f"max_hold={timeout})", "max_hold=0.1, ttl=1)")
        (self.directory / "server.py").write_text(
            f"import rlock, sys\n{lock}.acquire()\n"
            "print('acquired', flush=True); sys.stdin.read()"
        )
        server = self.one.start("exec python3 server.py 2>server.log")
        self.expect_line(server, "acquired")
        self.two.run("rlock run -w 30 order/7 true")
        self.assertIsNone(server.poll(), "the lock has ended only with its process")


unittest.main()
