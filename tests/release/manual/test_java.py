# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of proto/java/README.md with a copy of the jar, inside Application.java.
tests/release/packages/install_java.sh runs those for Maven."""

import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from examples import TOP, example
from hosts import BUILD, Stage, end_process_group, wait_until

PAGE = (TOP / "proto/java/README.md").read_text("utf-8")
IMPORTS = ";".join(re.findall(r"`(import .+?)`", PAGE))
SOURCE = f"""
package application;

{IMPORTS};
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.Lock;

class Page extends Application {{
    public static void main(String[] args) {{ new Page().serve(); }}

    void runOrder() throws InterruptedException {{ {example("java-order")} }}
    void runTry() {{ {example("java-try")} }}
    void runLock() {{ {example("java-lock")} }}
    void runLoss() throws Exception {{ {example("java-loss")} }}
    {example("java-job")}
    {example("java-spring")}
    {example("java-shedlock")}

    void ship(int order, long fence) {{ work("with token " + fence); }}
    void copy() {{ work("backup"); }}
    void rebuildIndex() {{ work("index"); }}
    void writeReport() {{ work("report"); }}
    void importCatalogue() {{ work("catalogue"); }}
}}
"""

SHEDLOCK = "shedlock PT1H PT0S"  # lockAtMostFor and lockAtLeastFor
KEYS = {
    "order": "order/42",
    "try": "search-index",
    "lock": "report",
    "loss": "catalogue",
    "spring": "invoice",
    SHEDLOCK: "task",
}


def send(program, line):
    print(line, file=program.stdin, flush=True)


class TestJava(Stage):
    @classmethod
    def setUpClass(cls):
        project = Path(tempfile.mkdtemp(prefix="rlockd-java."))
        cls.addClassCleanup(shutil.rmtree, project)
        shutil.copy(BUILD / "rlock.jar", project)
        shutil.copy(Path(__file__).with_name("Application.java"), project)
        (project / "Page.java").write_text(SOURCE)
        (project / "module-info.java").write_text("module application { requires rlock; }")
        javac = "javac --release 17 -Xlint:all -Werror --module-path rlock.jar -d classes *.java"
        subprocess.run(javac, shell=True, cwd=project, check=True)
        cls.path = f"{project}/rlock.jar:{project}/classes"

    def setUp(self):
        super().setUp()
        self.zone = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during a test
        self.start_hosts("[lease]\nttl = 1h\n")  # only a release frees a key
        self.program = self.start_program(self.one, f"--class-path {self.path} application.Page")

    def environment(self, **variables):
        return super().environment(TZ=self.zone, **variables)

    def start_program(self, host, arguments):
        return host.start(
            f"exec java -XX:TieredStopAtLevel=1 -XX:-UsePerfData {arguments} 2>>java.log"
        )

    def start_module(self, host):
        return self.start_program(host, f"-p {self.path} --module application/application.Page")

    def begin(self, command):
        send(self.program, command)
        return self.expect_work(command)

    def expect_work(self, command):
        line = self.program.stdout.readline()
        self.assertRegex(line, "^working ", command + (self.directory / "java.log").read_text())
        return line

    def expect_reply(self, line, reply):
        send(self.program, line)
        self.expect_line(self.program, reply)

    def expect_locked(self, key):
        self.two.run(f"rlock run -n {key} true", status=1)

    def await_job_result(self, pattern):
        wait_until(lambda: re.search(pattern, self.two.run("rlock jobs backup || true")))

    def test_the_program_has_every_example(self):
        blocks = re.findall(r"(?s)```java\n(.*?)```", PAGE)
        self.assertTrue(blocks)
        self.assertEqual([block for block in blocks if block not in SOURCE], [])

    def test_the_key_is_locked_until_the_work_returns_or_fails(self):
        for command, key in KEYS.items():
            failure = "ExecutionException" if command == "loss" else "ArithmeticException"
            for ending, outcome in [("return", "returned"), ("throw", failure)]:
                self.begin(command)
                self.expect_locked(key)
                self.expect_reply(ending, outcome)
                self.two.await_free(key)

    def test_the_order_gets_the_fencing_token(self):
        line = self.begin("order")
        self.assertEqual(line, f"working with token {self.one.inspect('order/42')['fence']}\n")

    def test_work_waits_for_another_host(self):
        for command in ["order", "lock", "loss", "spring"]:
            with self.two.lock(KEYS[command]):
                send(self.program, command)
                self.one.await_waiters(KEYS[command], 1)
            self.expect_work(command)
            self.expect_reply("return", "returned")

    def test_an_attempt_skips_the_work_of_another_host(self):
        for command in ["try", SHEDLOCK]:
            with self.two.lock(KEYS[command]):
                self.expect_reply(command, "returned")

    def test_the_caller_learns_of_a_loss(self):
        keys = {**KEYS, "job": "backup"}
        for command in ["order", "try", "lock", "spring", "job"]:
            self.begin(command)
            self.one.run(f"rlock force-unlock {keys[command]}")
            self.expect_reply("return", "LostException")

    def test_a_loss_cancels_the_import(self):
        self.begin("loss")
        self.one.run("rlock force-unlock catalogue")
        self.expect_line(self.program, "LostException")
        self.begin("order")  # no interrupt is left

    def test_the_job_runs_on_one_replica(self):
        replica = self.start_module(self.two)
        self.begin("job")
        send(replica, "job")
        self.expect_line(replica, "returned")
        self.expect_reply("return", "returned")
        self.await_job_result(r"backup +ok .* exit=0")
        send(replica, "job")
        self.expect_line(replica, "returned")

    def test_a_failed_job_is_recorded(self):
        self.begin("job")
        self.expect_reply("throw", "ArithmeticException")
        self.await_job_result(r"backup +failed .* exit=1")

    def test_shedlock_frees_the_key_at_lock_at_most_for(self):
        began = time.monotonic()
        self.begin("shedlock PT1S PT0S")
        self.two.await_free("task")
        self.assertGreaterEqual(time.monotonic() - began, 1)
        with self.two.lock("task") as successor:
            self.expect_reply("return", "returned")
            successor.refresh()

    def test_shedlock_keeps_the_key_for_lock_at_least_for(self):
        self.begin("shedlock PT1H PT1H")
        self.expect_reply("return", "returned")
        self.expect_reply(SHEDLOCK, "returned")
        self.expect_locked("task")

    def test_a_crash_frees_the_key_before_lock_at_most_for(self):
        self.begin(SHEDLOCK)
        end_process_group(self.program)
        self.two.await_free("task")


if __name__ == "__main__":
    unittest.main()
