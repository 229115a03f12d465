# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: commands.py ROW

Runs the program of a row of commands.ini under `rlock run`, with the lines that the manual prints.
tests/system/real_programs/test_real_programs.c provides Redis and the daemons of two hosts.
"""

import os
import select
import shlex
import signal
import subprocess
import sys
import time
import unittest
from configparser import ConfigParser
from pathlib import Path
from typing import Callable, List, Optional, Set

HERE = Path(__file__).resolve().parent
sys.path[1:1] = [str(HERE / "../../libraries/python"), str(HERE / "../../release/manual")]

from examples import example  # noqa: E402
from home import Home  # noqa: E402
from processes import descendants, ending_descendants  # noqa: E402
from server import is_running  # noqa: E402
from sshd import Sshd  # noqa: E402
from stage import LONG, skip_for_lack_of, wait_until  # noqa: E402

TABLE = ConfigParser(interpolation=None)
TABLE.read(HERE / "commands.ini")
ROW = TABLE[sys.argv[1]]
START = ROW["start"].replace("\n", " ")
CHECK = ROW.get("check", "").replace("\n", " ")

FIRST_HOST, OTHER_HOST = os.environ["RLOCK_SOCKET"], os.environ["OTHER_RLOCK_SOCKET"]
SCRATCH = Path(FIRST_HOST).parent
STATUS_HELD, STATUS_LOST = 1, 75


class CommandTest(unittest.TestCase):
    def setUp(self) -> None:
        if subprocess.run(ROW["probe"], shell=True, capture_output=True).returncode != 0:
            skip_for_lack_of("the packages " + ROW["packages"])
        self.sshd: Optional[Sshd] = None
        if "openssh-server" in ROW["packages"]:
            self.sshd = sshd = Sshd(SCRATCH / "sshd")
            # The runner shows the output only after a failure.
            self.addCleanup(lambda: print(f"\nThe log of sshd:\n{sshd.log()}"))
        self.homes: List[Home] = []
        self.rival = self.new_home(OTHER_HOST)

    # One test for each kind of row

    def test_agent(self) -> None:
        self.run_nightly(FIRST_HOST, "backup --all")
        self.run_nightly(OTHER_HOST, "backup --all" if START in ROW["background"] else START)
        self.interrupt_job(lambda _: self.force_unlock(), STATUS_LOST)
        self.interrupt_job(subprocess.Popen.terminate, 128 + signal.SIGTERM)
        homes_with_agent = self.homes[1:]
        self.keep_lock_as_command()
        for home in homes_with_agent:
            self.assertTrue(home.succeeds(CHECK), f"the agent in {home.path} has ended")

    def test_work(self) -> None:
        self.keep_lock("./backup", returns=True)
        self.keep_lock_as_command()

    def test_server(self) -> None:
        line = example("deploy-server")
        for host in FIRST_HOST, OTHER_HOST:
            home = self.new_home(host)
            home.write_script("deploy", START)
            self.assertEqual(home.run(line), 0)
            self.await_check(home)
            self.assertEqual(self.rival.run("rlock run -n deploy/web true"), 0)
        for home in self.homes[1:]:
            self.assertTrue(home.succeeds(CHECK), f"the server in {home.path} has ended")

    def test_prompt(self) -> None:
        keyboard, terminal = os.openpty()
        shell = self.new_home(FIRST_HOST).start_on_terminal(f"rlock run job -- {START}", terminal)
        screen = b""
        self.addCleanup(lambda: print(f"\nThe terminal:\n{screen.decode(errors='replace')}"))
        end = time.monotonic() + LONG
        while b"RECAP" not in screen:
            assert time.monotonic() < end, "the playbook does not end"
            if select.select([keyboard], [], [], 0.1)[0]:
                screen += os.read(keyboard, 4096)
            elif b"TASK [pause]" in screen:
                # Ansible buffers its question if it writes to a pipe. It discards pending input
                # before it reads, so one answer is not enough.
                os.write(keyboard, b"go\r")
        self.assertTrue(b"answer=go" in screen, "Ansible has not waited for the answer")
        self.assertEqual(shell.wait(LONG), 0)

    # The steps

    def run_nightly(self, host: str, command: str) -> None:
        """Runs the command with the recipe's cron line, which must not wait for an agent."""
        line = example("cron").split(maxsplit=5)[5].partition(" 2>&1 | logger ")[0]
        line = line.partition(" -- ")[0] + " -- sh -c " + shlex.quote(command)
        home = self.new_home(host)
        self.assertEqual(home.run(line), 0)
        self.assertEqual(home.output(), "")
        self.assertTrue(home.succeeds(CHECK), f"no agent runs after: {line}")
        # This command refuses while the lock is held.
        self.assertEqual(self.rival.run("rlock end-cooldown backup"), 0)

    def interrupt_job(self, interrupt: Callable[[subprocess.Popen], None], status: int) -> None:
        """The job has one process in its process group, and one that has left as agents do. With
        -k, a cancellation ends that process, too."""
        home = self.new_home(FIRST_HOST)
        home.write_script("work", "echo $$ >>pids", "exec sleep 600")
        home.write_script("backup", START, "setsid --fork work", "work")
        pids = home.path / "pids"
        job = home.start("rlock run -k 1s job -- backup")
        wait_until(lambda: pids.exists() and pids.read_text().count("\n") == 2)
        interrupt(job)
        self.assertEqual(job.wait(LONG), status)
        self.assertEqual([pid for pid in pids.read_text().split() if is_running(int(pid))], [])
        self.assertEqual(self.rival.run("rlock run job true"), 0)
        self.assertTrue(home.succeeds(CHECK), f"the agent has ended with the job's status {status}")

    def keep_lock_as_command(self) -> None:
        for command in ROW["foreground"].splitlines():
            self.keep_lock(command, returns=False)
        for command in ROW["background"].splitlines():
            self.keep_lock(command, returns=True)

    def keep_lock(self, command: str, returns: bool) -> None:
        """The command's processes keep the lock, and all of them end when the lock is lost."""
        home = self.new_home(FIRST_HOST)
        earlier = self.local_processes()
        job = home.start(f"rlock run job -- {command}")
        if returns:
            self.assertEqual(job.wait(LONG), 0, command)
        self.await_check(home)
        self.assertEqual(self.rival.run("rlock run -n job true"), STATUS_HELD, command)
        processes = self.local_processes() - earlier
        self.force_unlock()
        self.assertEqual(job.wait(LONG), 0 if returns else STATUS_LOST, command)
        self.assertEqual(self.rival.run("rlock run job true"), 0, command)
        wait_until(lambda: not any(map(is_running, processes)))

    # Helpers

    def new_home(self, host: str) -> Home:
        """Each job gets its own home, so that it starts its own agent."""
        home = Home(SCRATCH / f"home{len(self.homes)}", host)
        self.homes.append(home)
        self.addCleanup(lambda: print(f"\nThe output in {home.path}:\n{home.output()}"))
        home.write_script("backup", START)
        if self.sshd is not None:
            (home.path / "config").write_text(self.sshd.client_config)
        self.assertTrue(home.succeeds(ROW["prepare"].replace("\n", " ")))
        return home

    def local_processes(self) -> Set[int]:
        """The processes of the test, except for those on the server's side of ssh."""
        ours = descendants(os.getpid())
        return ours if self.sshd is None else ours - descendants(self.sshd.process.pid)

    def await_check(self, home: Home) -> None:
        wait_until(lambda: home.succeeds(CHECK))

    def force_unlock(self) -> None:
        self.assertEqual(self.rival.run("rlock force-unlock job"), 0)


if __name__ == "__main__":
    with ending_descendants():
        unittest.main(argv=[sys.argv[0], f"CommandTest.test_{ROW['kind']}"], warnings="ignore")
