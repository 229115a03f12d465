# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Types the commands of daemon/docs/tutorial.md into interactive shells on terminals, and compares
their output with the page."""

import os
import re
import select
import subprocess
import termios
import unittest

from examples import example, without_particulars
from hosts import LONG, Stage, wait_until

PROMPT = re.compile(r"([AB]?)\$ (.*)")
WAITING = "rlock: waiting for"


class Terminal:
    """Bash on a terminal that shows neither a prompt nor what is typed."""

    def __init__(self, stage):
        self._master, slave = os.openpty()
        modes = termios.tcgetattr(slave)
        modes[3] &= ~termios.ECHO
        termios.tcsetattr(slave, termios.TCSANOW, modes)
        self._shell = subprocess.Popen(
            "env --default-signal setsid --ctty bash --norc --noediting +o history -i".split(),
            cwd=stage.directory,
            env=stage.environment(PS0="", PS1="", PROMPT_COMMAND="", HISTFILE="", LC_ALL="C"),
            stdin=slave,
            stdout=slave,
            stderr=slave,
        )
        os.close(slave)
        stage.addCleanup(self._close)

    def _close(self):
        os.close(self._master)  # sends SIGHUP to the shell, which passes it on to its jobs
        self._shell.wait(LONG)

    def type(self, text):
        os.write(self._master, text.encode())

    def read_line(self):
        line = b""
        while not line.endswith(b"\n"):
            assert select.select([self._master], [], [], LONG)[0], f"no output after {line}"
            line += os.read(self._master, 1)
        return line.decode().rstrip("\r\n")


class TestTutorial(Stage):
    def mask(self, line):
        line = line.replace(f"{self.directory}/build/", "build/")
        line = re.sub(r"=\S+/rlock-sandbox\.\w+", "=SANDBOX", line)
        return without_particulars(re.sub(r" in /.*:$", " in CHECKOUT:", line))

    def read_output(self, terminal, expected):
        """rlock reports any wait of 2 seconds, so a slow machine can print more such lines."""
        line = terminal.read_line()
        while line.startswith(WAITING) and not expected.startswith(WAITING):
            line = terminal.read_line()
        return line

    def play(self, block, terminal=None, arrange=list):
        """Types each command into the terminal that its prompt names, and returns the output."""
        printed, shown = [], []
        for line in block.splitlines():
            if prompt := PROMPT.fullmatch(line):
                terminal = self.terminals[prompt[1]]
                terminal.type(prompt[2] + "\n")
            else:
                printed.append(line)
                shown.append(self.read_output(terminal, line))
        self.assertEqual(arrange(map(self.mask, shown)), arrange(map(self.mask, printed)))
        return shown

    def expect_no_more_output(self, terminal):
        terminal.type("echo end\n")
        self.assertEqual(self.read_output(terminal, "end"), "end")

    def await_listed(self, role, command):
        """Waits until the request has that role and the daemon knows its command line, as is the
        case by the time a reader has changed terminals."""

        def show():
            return self.finish(self.start("rlock show demo", RLOCK_SOCKET="build/run/rlockd.sock"))

        wait_until(lambda: re.search(f"^{role} .*{command}", show(), re.MULTILINE))

    def test_each_step_prints_what_the_page_shows(self):
        self.provide_make("")
        self.terminals = {name: Terminal(self) for name in ["", "A", "B"]}
        daemon, a, b = self.terminals.values()

        self.play(example("tutorial-start"))
        sandbox = (self.directory / "build/run/rlockd.sock").resolve().parent
        for terminal in [a, b]:
            # The page, and not the environment of the tests, must make rlock available.
            terminal.type("PATH=/usr/bin:/bin\n" + example("tutorial-environment"))

        self.play(example("tutorial-hold"))
        self.await_listed("holder", "sleep")
        self.play(example("tutorial-try"))
        self.play(example("tutorial-wait"))
        self.await_listed("waiting", "printenv")
        shown = self.play(example("tutorial-show"))
        (first_token,) = [line.split()[1] for line in shown if line.startswith("fence")]

        self.play(example("tutorial-kill"), arrange=sorted)  # two processes print at once
        (second_token,) = self.play(example("tutorial-turn"), b)
        self.assertGreater(int(second_token), int(first_token))

        self.play(example("tutorial-second-job"))
        self.await_listed("holder", "sleep")
        self.play(example("tutorial-stop"))
        self.play(example("tutorial-lost"), b)
        self.play(example("tutorial-continue"))
        self.expect_no_more_output(a)
        self.expect_no_more_output(b)

        self.assertTrue(sandbox.exists())
        daemon.type("\x03")  # Ctrl-C
        wait_until(lambda: not sandbox.exists())
        # A hangup sends SIGCONT, which can make LeakSanitizer hang in a process that is exiting.
        daemon.type("echo make has returned\n")
        wait_until(lambda: daemon.read_line() == "make has returned")


unittest.main()
