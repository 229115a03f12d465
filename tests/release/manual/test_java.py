# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of proto/java/README.md that need no Spring.
tests/release/packages/install_java.sh runs those for Maven."""

import re
import signal
import unittest

import test_java_spring
from examples import TOP, example
from hosts import Stage, wait_until
from java_stage import IMPORTS, JAVA, JAVAC, PAGE, JavaStage, need_jars, replace, send

SOURCE = f"""
package application;

{IMPORTS};
import java.util.concurrent.*;
import java.util.concurrent.locks.Lock;

class Page extends Application {{
    interface Mono {{ Object block(); }} // Debian has no Reactor 3

    final Rlock rlock = new Rlock();
    final System.Logger logger = System.getLogger("application");
    final ScheduledExecutorService scheduler = Executors.newScheduledThreadPool(1);

    public static void main(String[] args) {{ new Page().serve(); }}

    void run(String[] words) throws Exception {{
        switch (words[0]) {{
            case "order" -> {{ {example("java-order")} }}
            case "try" -> {{ {example("java-try")} }}
            case "lock" -> {{ {example("java-lock")} }}
            case "loss" -> {{ {example("java-loss")} }}
            case "async" -> {{ {example("java-async")} }}
            case "executor" -> {{ {example("java-executor")} new Semaphore(0).acquire(); }}
            default -> throw new IllegalArgumentException(words[0]);
        }}
    }}

    void ship(int order, long fence) {{ work("with token " + fence); }}
    void rebuildIndex() {{ work("index"); }}
    void writeReport() {{ work("report"); }}
    void importCatalogue() {{ work("catalogue"); }}
    void sync() {{ work("sync"); }}
    CompletableFuture<Void> export() {{ return CompletableFuture.runAsync(() -> work("export")); }}
    Mono publish() {{ return () -> {{ work("publish"); return null; }}; }}
}}
"""

KEYS = {"order": "order/42", "try": "search-index", "lock": "report", "loss": "catalogue"}


class TestJava(JavaStage):
    @classmethod
    def setUpClass(cls):
        source = replace(SOURCE, "oncePer(ofMinutes(1))", "oncePer(ofSeconds(1))")
        source = replace(source, "10, TimeUnit.SECONDS", "100, TimeUnit.MILLISECONDS")
        module = "module application { requires rlock; }"
        sources = {"Page.java": source, "module-info.java": module}
        cls.compile(f"{JAVAC} --module-path rlock.jar *.java", sources)

    def setUp(self):
        super().setUp()
        self.program = self.start_program(self.one, f"--class-path {self.path} application.Page")

    def test_the_programs_have_every_example(self):
        sources = SOURCE + test_java_spring.SOURCE + example("java-junit")
        blocks = re.findall(r"(?s)```java\n(.*?)```", PAGE)
        self.assertTrue(blocks)
        self.assertEqual([block for block in blocks if block not in sources], [])

    def test_the_key_is_locked_until_the_work_returns_or_fails(self):
        for command, key in KEYS.items():
            failure = "ExecutionException" if command == "loss" else "ArithmeticException"
            self.check_both_endings(command, key, failure)

    def test_the_order_gets_the_fencing_token_also_in_a_module(self):
        module = f"-p {self.path} --module application/application.Page"
        self.program = self.start_program(self.one, module)
        line = self.begin("order")
        self.assertEqual(line, f"working with token {self.one.inspect('order/42')['fence']}\n")

    def test_work_waits_for_another_host(self):
        for command in ["order", "lock", "loss"]:
            self.check_wait(command, KEYS[command])

    def test_an_attempt_skips_the_work_of_another_host(self):
        with self.two.lock(KEYS["try"]):
            self.expect_reply("try", "returned")

    def test_the_caller_learns_of_a_loss(self):
        for command in ["order", "try", "lock"]:
            self.check_loss(command, KEYS[command])

    def test_a_loss_cancels_the_import(self):
        self.begin("loss")
        self.one.run("rlock force-unlock catalogue")
        self.expect_line(self.program, "LostException")
        self.begin("order")  # no interrupt is left

    def test_a_job_has_the_outcome_of_its_asynchronous_work(self):
        self.begin("async")
        self.await_job("export", "running")
        self.expect_reply("throw", "CompletionException")
        self.await_job("export", "failed")
        self.expect_reply("async", "working publish")
        self.expect_reply("return", "returned")
        self.await_job("publish", "ok")

    def test_the_schedule_survives_a_failed_run_and_an_outage(self):
        self.begin("executor")
        self.redis.send_signal(signal.SIGSTOP)
        send(self.program, "throw")
        for text in ["ArithmeticException", "the job could not start", "UnavailableException"]:
            wait_until(lambda: text in self.read_log())
        self.redis.send_signal(signal.SIGCONT)
        self.expect_work("executor")


class TestJunit(Stage):
    def test_the_example_passes_without_a_daemon(self):
        need_jars("junit-jupiter-api")
        (self.directory / "ShopTest.java").write_text(example("java-junit"))
        script = f"""
            export CLASSPATH=.:$(cd {TOP}; tests/libraries/java/run.sh --class-path)
            {JAVAC} ShopTest.java
            exec {JAVA} org.junit.platform.console.ConsoleLauncher --select-class ShopTest"""
        output = self.finish(self.start(script, RLOCK_SOCKET="missing"))
        self.assertIn(" 3 tests successful", output)


if __name__ == "__main__":
    unittest.main()
