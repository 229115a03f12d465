# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the examples of README.md. Those that install the service are in
tests/release/service/checks.sh."""

import re
import shutil
import signal
import unittest

from examples import TOP, example
from hosts import BUILD, LONG, Stage, wait_until


def without_particulars(output):
    """Removes what differs between two runs: numbers, users and hosts."""
    output = re.sub(r"\(\S+\)( on \S+)?", "(USER)", output)
    return re.sub(r"\d[\d.]*(ms|s)?", "N", output)


class TestReadme(Stage):
    def test_deploys_take_turns(self):
        self.start_hosts()
        self.provide_job("deploy")
        first = self.one.start(example("first-run"))
        self.expect_line(first, "deploy production")
        second = self.two.start(example("first-run"))
        self.two.await_waiters("deploy/web", 1)
        # The daemon reads the command line of the waiter in the background.
        wait_until(lambda: "production" in self.two.inspect("deploy/web")["waiting"][0]["command"])

        prompt, printed = example("first-show").split("\n", 1)
        shown = self.two.run(prompt.partition("$ ")[2])
        self.assertEqual(without_particulars(shown), without_particulars(printed))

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

    def provide_make(self, options):
        """make uses the programs under test, and neither installs nor builds anything."""
        build = self.directory / "build"
        build.mkdir()
        for program in ["rlock", "rlockd"]:
            (build / program).symlink_to(BUILD / program)
        make = f"{shutil.which('make')} -s -o deps -o all"
        self.provide(
            "make", f"MAKEFLAGS= exec {make} -C {TOP} MAKE='{make}' BUILD={build} {options} \"$@\""
        )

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

    def test_the_sandbox_runs_a_command_and_a_shell(self):
        self.provide_make("")
        command, shell = example("first-sandbox").splitlines()
        self.assertRegex(self.finish(self.start(command)), r"key +demo\nstate +held")
        session = self.start(shell, SHELL="/bin/sh")
        session.stdin.write("rlock ping --redis\n")
        self.assertEqual(self.finish(session), "pong\n")

    def test_make_check_starts_the_runner(self):
        """This test is itself a part of `make check`, so it asks make only what it would do."""
        self.provide_make("--dry-run")
        plan = self.finish(self.start(example("two-commands").splitlines()[1]))
        self.assertRegex(plan, r"RLOCK_BUILD=\S+ JOBS=\S* \S+/runner")


unittest.main()
