# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of README.md. Those that install the service are in
tests/release/service/readme.sh."""

import shutil
import signal
import unittest
from xml.etree import ElementTree

from examples import TOP, example, without_particulars
from hosts import LONG, Stage, wait_until


def text_of(picture):
    texts = ElementTree.fromstring(picture).iterfind(".//{*}text")
    return "\n".join("".join(text.itertext()) for text in texts)


class TestReadme(Stage):
    def test_jobs_reports_the_cron_job(self):
        self.start_hosts()
        self.provide_job("backup")
        cron_command = self.as_in_cron(example("first-cron").split(maxsplit=5)[5])
        self.assertEqual(self.one.run(cron_command), "backup --all\n")
        wait_until(lambda: "exit=" in self.two.run("rlock jobs"))
        self.assertRegex(self.two.run("rlock jobs"), r"\nbackup +ok .* exit=0 ")

    def test_the_picture_shows_what_the_programs_print(self):
        docs = TOP / "daemon/docs"
        drawn = self.finish(self.start(f"rlock sandbox -- python3 {docs}/draw_terminals.py"))
        self.assertEqual(
            without_particulars(text_of(drawn)),
            without_particulars(text_of((docs / "terminals.svg").read_text("utf-8"))),
            "draw the picture again; draw_terminals.py says how",
        )

    def test_deploys_take_turns(self):
        self.start_hosts()
        self.provide_job("deploy")
        first = self.one.start(example("first-run"))
        self.expect_line(first, "deploy production")
        second = self.two.start(example("first-run"))
        self.two.await_waiters("deploy/web", 1)
        self.finish(first)
        self.expect_line(second, "deploy production")
        self.finish(second)

    def test_python_holds_the_lock_in_its_block(self):
        self.start_hosts()
        states = []

        def ship_order(number):
            states.append(self.two.inspect(f"order/{number}")["state"])
            self.assertIn("max_hold_ms", self.one.inspect(f"order/{number}")["holder"])

        self.run_python(self.one, example("first-python"), ship_order=ship_order)
        self.assertEqual(states, ["elsewhere"])
        self.two.await_free("order/42")
        self.two.run("rlock run -n order/42 true")

    def start_make_run(self):
        """Returns the process, and the commands that it has printed."""
        make = self.start("exec " + example("two-commands").splitlines()[0])
        while "Type in a second terminal" not in (line := make.stdout.readline()):
            self.assertNotEqual(line, "", "make run has ended")
        return make, "".join(make.stdout.readline() for _ in range(3))

    def test_make_run_prints_commands_that_work(self):
        self.provide_make("")
        self.provide("sleep", f'test "$1" = 10 || exec {shutil.which("sleep")} "$1"')
        make, commands = self.start_make_run()
        self.assertIn("rlock run", commands)
        self.finish(self.start(commands + "rlock doctor"))
        self.finish(self.start("rlock ping", RLOCK_SOCKET="build/run/rlockd.sock"))
        make.send_signal(signal.SIGTERM)
        make.stdout.read()
        make.wait(LONG)
        self.assertEqual(list(self.directory.glob("rlock-sandbox.*")), [])

    def test_make_run_applies_own_options_and_shows_the_log(self):
        self.provide_make("")
        options = self.directory / "build/run/rlockd.conf.d"
        options.mkdir(parents=True)
        (options / "local.conf").write_text("[lease]\nrenew_fraction = 7\n")
        make, _ = self.start_make_run()
        while "renew_fraction" not in (line := make.stdout.readline()):
            self.assertNotEqual(line, "", "make run has ended")
        make.send_signal(signal.SIGTERM)
        make.stdout.read()

    def test_make_check_starts_the_runner(self):
        """This test is itself a part of `make check`, so it asks make only what it would do."""
        self.provide_make("--dry-run")
        plan = self.finish(self.start(example("two-commands").splitlines()[1]))
        self.assertRegex(plan, r"RLOCK_BUILD=\S+ JOBS=\S* \S+/runner")


unittest.main()
