# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The manual's periodic Celery task, in real workers with Redis as their broker. Two shops go
through each fault side by side: one has the recipe, and the control has it without rlock.job().
Both must do the work alike, and only the control must repeat it for a duplicate of the task."""

import os
import shutil
import signal
from collections.abc import Callable
from pathlib import Path
from subprocess import Popen

from examples import TOP, example
from hosts import Host, end_process_group, find_python
from outages import Outage, wait_until

HERE = Path(__file__).resolve().parent
WORKER = "-m celery --app celery_app worker --concurrency 1 --without-mingle --loglevel info"


class Shop:
    """An application with its own broker, workers and mail server (shop/mail.py)."""

    def __init__(self, stage: Outage, name: str) -> None:
        python = find_python("celery, redis")
        assert python is not None, "please install Celery and redis-py"
        self.name = name
        self._stage = stage
        self._directory = stage.directory / name
        shutil.copytree(TOP / "tests/release/manual/shop", self._directory / "shop")
        shutil.copy(HERE / "celery_app.py", self._directory)
        (self._directory / "billing.py").write_text(example("celery-job"))
        for file in ["attempts", "replies", "sent"]:
            (self._directory / file).touch()
        url = stage.start_redis(f"{name}-queue")[1].replace("unix:", "redis+socket:")
        self._python = f"cd {name}; SHOP={name} QUEUE={url} exec {python} -B"

    def read(self, file: str) -> list[str]:
        return (self._directory / file).read_text().splitlines()

    def reply(self, *replies: str) -> None:
        with open(self._directory / "replies", "a") as file:
            file.writelines(f"{reply}\n" for reply in replies)

    def start_worker(self, host: Host, variables: str = "") -> None:
        self.worker = host.start(f"{variables} {self._python} {WORKER} >>../{self.name}.log 2>&1")

    def send_task(self) -> None:
        self._sender: Popen[str] = self._stage.start(f"{self._python} celery_app.py")

    def await_outcome(self) -> tuple[str, int, list[str]]:
        """Returns the task's state, the number of attempts so far, and the accounts billed."""
        state = self._stage.finish(self._sender).strip()
        return state, len(self.read("attempts")), self.read("sent")


Fault = Callable[[Outage, list[Shop]], None]  # begins while the first attempt is at work


def attempt_fails(stage: Outage, shops: list[Shop]) -> None:
    for shop in shops:
        shop.reply("refuse", "accept")


def process_killed(stage: Outage, shops: list[Shop]) -> None:
    """The worker outlives its child, and puts the task back into the queue."""
    for shop in shops:
        os.kill(int(shop.read("attempts")[0]), signal.SIGKILL)
        shop.reply("unread", "accept")


def worker_killed(stage: Outage, shops: list[Shop]) -> None:
    """A worker on another host redelivers the task, after a second instead of an hour."""
    for shop in shops:
        end_process_group(shop.worker)
        shop.reply("unread", "accept")
        shop.start_worker(stage.hosts[1], "export VISIBILITY_TIMEOUT=1;")


def host_dies(stage: Outage, shops: list[Shop]) -> None:
    """The lease of the first attempt is still in Redis when the task is redelivered."""
    daemon = stage.hosts[0].daemon
    daemon.kill()
    daemon.wait()
    daemon.returncode = 0  # otherwise, Host reports a crash
    worker_killed(stage, shops)


def failover(stage: Outage, shops: list[Shop]) -> None:
    stage.successor.await_reply("exists invoices/7", "1")
    stage.kill_master()
    stage.await_successor()
    stage.hosts[0].await_locks()
    for shop in shops:
        shop.reply("accept")


def check(
    stage: Outage, start_servers: Callable[[Outage], None], fault: Fault, n_attempts: int
) -> None:
    start_servers(stage)
    recipe, control = shops = [Shop(stage, "recipe"), Shop(stage, "control")]
    for shop in shops:
        shop.start_worker(stage.hosts[0])
        shop.send_task()
    wait_until(lambda: all(shop.read("attempts") for shop in shops))
    fault(stage, shops)
    done = ("SUCCESS", n_attempts, ["7"])
    stage.assertEqual(control.await_outcome(), done)
    stage.assertEqual(recipe.await_outcome(), done)
    wait_until(lambda: " ok " in stage.hosts[2].run("rlock jobs invoices/7 || true"))

    for shop in shops:
        shop.reply("accept")
        shop.send_task()
    stage.assertEqual(control.await_outcome(), ("SUCCESS", n_attempts + 1, ["7", "7"]))
    stage.assertEqual(recipe.await_outcome(), done)
