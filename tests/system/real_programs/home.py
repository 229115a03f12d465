# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A user's new home directory on one host, and shell commands that run in it."""

import os
import subprocess
from pathlib import Path
from typing import IO, Union

from stage import LONG

BUILD = Path(os.environ.get("RLOCK_BUILD") or "build").resolve()


class Home:
    """Its commands inherit no variable that could lead them to the real user's agents."""

    def __init__(self, path: Path, daemon_socket: str) -> None:
        self.path = path
        path.mkdir(0o700)
        # With ~/.gnupg, GnuPG would use the real user's sockets in /run/user.
        (path / "gnupg").mkdir(0o700)
        self._output = path / "output"
        self._output.touch()
        self._environment = {
            **{name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")},
            "GNUPGHOME": str(path / "gnupg"),
            "HOME": str(path),
            "LC_ALL": "C.UTF-8",
            "PATH": f"{path}:{BUILD}:{os.environ['PATH']}",
            "REDIS_SOCKET": os.environ["REDIS_SOCKET"],
            "RLOCK_SOCKET": daemon_socket,
            "SHELL": "/bin/sh",
            "TERM": "xterm",
            "TMPDIR": str(path),
        }

    def write_script(self, name: str, *lines: str) -> None:
        (self.path / name).write_text("\n".join(["#!/bin/sh -e", *lines, ""]))
        (self.path / name).chmod(0o700)

    def start(self, command: str) -> subprocess.Popen:
        """The command replaces the shell, and adds to output()."""
        with self._output.open("a") as output:
            return self._spawn("exec " + command, subprocess.DEVNULL, output)

    def start_on_terminal(self, command: str, terminal: int) -> subprocess.Popen:
        """Runs the command in a shell with job control. Its status is that of the whole pipe."""
        (self.path / "typed").write_text(f"set -o pipefail\n{command}\n")
        return self._spawn("exec setsid --ctty bash --norc -ic '. ./typed'", terminal, terminal)

    def run(self, command: str) -> int:
        return self.start(command).wait(LONG)

    def succeeds(self, script: str) -> bool:
        return self._spawn(script, subprocess.DEVNULL, subprocess.DEVNULL).wait(LONG) == 0

    def output(self) -> str:
        return self._output.read_text(errors="replace")

    def _spawn(self, script: str, stdin: int, output: Union[int, IO]) -> subprocess.Popen:
        return subprocess.Popen(
            script,
            shell=True,
            cwd=self.path,
            env=self._environment,
            stdin=stdin,
            stdout=output,
            stderr=output,
        )
