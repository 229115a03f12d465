# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples for Kotlin of proto/java/README.md. Debian's Kotlin is too old for them, so
tests/release/portability/jvms.sh runs this file, with $KOTLIN_HOME."""

import os
import unittest

from examples import example
from java_stage import JavaStage, send

HOME = os.environ["KOTLIN_HOME"]
JARS = f"{HOME}/lib/kotlin-stdlib.jar:{HOME}/lib/kotlinx-coroutines-core-jvm.jar"
SOURCE = f"""
import java.time.Duration.*
import kotlinx.coroutines.*
import rlock.*

val rlock = Rlock()
val options = Options.DEFAULT.waitForever()

fun copy() = println("working backup")
suspend fun ship(order: Int) {{ println("working $order"); awaitCancellation() }}

// A stalled order runs in this thread, so it stands still while the thread waits for a line.
fun main() = runBlocking {{
    var order: Job? = null
    for (line in generateSequence(::readLine)) {{
        when (line) {{
            "job" -> {{ {example("kotlin-job")} }}
            "order" -> order = launch(Dispatchers.Default) {{ shipOrder() }}
            "stalled order" -> {{ order = launch {{ shipOrder() }}; yield() }}
            "cancel" -> {{ order?.cancelAndJoin(); println("cancelled") }}
        }}
    }}
}}

suspend fun shipOrder() {{ {example("kotlin-order")} }}
"""


class TestKotlin(JavaStage):
    @classmethod
    def setUpClass(cls):
        cls.compile(f"{HOME}/bin/kotlinc -Werror -cp rlock.jar:{JARS} page.kt", {"page.kt": SOURCE})

    def setUp(self):
        super().setUp()
        self.program = self.start_program(self.one, f"-cp {self.path}:{JARS} PageKt")

    def test_the_job(self):
        self.begin("job")
        self.await_job("backup", "ok")

    def test_a_cancellation_during_the_wait(self):
        with self.two.lock("order/42"):
            send(self.program, "order")
            self.one.await_waiters("order/42", 1)
            self.expect_reply("cancel", "cancelled")
        self.two.run("rlock run order/42 true")

    def test_a_cancellation_between_the_grant_and_the_work(self):
        with self.one.lock("order/42"):
            send(self.program, "stalled order")
            self.one.await_waiters("order/42", 1)
        self.begin("job")  # its grant arrives after the order's
        self.expect_locked("order/42")
        self.expect_reply("cancel", "cancelled")
        self.two.await_free("order/42")

    def test_a_cancellation_during_the_work(self):
        self.begin("order")
        self.expect_locked("order/42")
        self.expect_reply("cancel", "cancelled")
        self.two.await_free("order/42")


if __name__ == "__main__":
    unittest.main()
