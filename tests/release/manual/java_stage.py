# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Compiles and runs a subclass of Application.java, with a copy of the jar."""

import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from examples import TOP
from hosts import BUILD, Stage, wait_until

PAGE = (TOP / "proto/java/README.md").read_text("utf-8")
IMPORTS = ";".join(re.findall(r"`(import .+?)`", PAGE))
JAVA = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"
JAVAC = "javac -J-XX:TieredStopAtLevel=1 --release 17 -proc:none -Xlint:all,-path -Werror"


def send(program, line):
    print(line, file=program.stdin, flush=True)


def replace(text, old, new):
    assert old in text, f"the example lacks {old}"
    return text.replace(old, new)


def need_jars(*names):
    """Returns the class path with these jars of Debian, or skips the test."""
    jars = [f"/usr/share/java/{name}.jar" for name in names]
    if not all(Path(jar).exists() for jar in jars):
        raise unittest.SkipTest(f"one of these jars is not installed: {names}")
    return ":".join(jars)


class JavaStage(Stage):
    """A subclass calls compile() once, and starts self.program in each test."""

    @classmethod
    def compile(cls, command, sources):
        project = Path(tempfile.mkdtemp(prefix="rlockd-java."))
        cls.addClassCleanup(shutil.rmtree, project)
        shutil.copy(BUILD / "rlock.jar", project)
        shutil.copy(Path(__file__).with_name("Application.java"), project)
        for name, source in sources.items():
            (project / name).write_text(source)
        subprocess.run(f"{command} -d classes", shell=True, cwd=project, check=True)
        cls.path = f"{project}/rlock.jar:{project}/classes"

    def setUp(self):
        super().setUp()
        self.zone = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during a test
        self.start_hosts("[lease]\nttl = 1h\n")  # only a release frees a key

    def environment(self, **variables):
        return super().environment(TZ=self.zone, **variables)

    def start_program(self, host, arguments):
        return host.start(f"exec {JAVA} {arguments} 2>>java.log")

    def read_log(self):
        return (self.directory / "java.log").read_text()

    def begin(self, command):
        send(self.program, command)
        return self.expect_work(command)

    def expect_work(self, command):
        line = self.program.stdout.readline()
        self.assertRegex(line, "^working ", command + self.read_log())
        return line

    def expect_reply(self, line, reply):
        send(self.program, line)
        self.expect_line(self.program, reply)

    def expect_locked(self, key):
        self.two.run(f"rlock run -n {key} true", status=1)

    def await_job(self, key, pattern):
        wait_until(lambda: re.search(f"{key} +{pattern}", self.two.run(f"rlock jobs {key} || :")))

    def check_both_endings(self, command, key, failure="ArithmeticException"):
        for ending, outcome in [("return", "returned"), ("throw", failure)]:
            self.begin(command)
            self.expect_locked(key)
            self.expect_reply(ending, outcome)
            self.two.await_free(key)

    def check_wait(self, command, key):
        with self.two.lock(key):
            send(self.program, command)
            self.one.await_waiters(key, 1)
        self.expect_work(command)
        self.expect_reply("return", "returned")

    def check_loss(self, command, key):
        self.begin(command)
        self.one.run(f"rlock force-unlock {key}")
        self.expect_reply("return", "LostException")
