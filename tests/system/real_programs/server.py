# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""One real server, as a row of programs.ini describes it, on a host with its own daemon."""

import os
import re
import shlex
import signal
import socket
import subprocess
from configparser import SectionProxy
from pathlib import Path
from typing import IO, List, Set

HERE = Path(__file__).resolve().parent
WORKERS = 3

# A traceback of Python or Node.js, or a server's report of a worker that crashed or hung.
COMPLAINT = re.compile(
    r"Traceback|Exception|Error|Fatal|Assertion|Segmentation|SIG(ABRT|SEGV)|signal (6|11)\b"
    r"|WORKER TIMEOUT|NO MERCY|^\s+at .*:\d+",
    re.MULTILINE,
)


def broker_url(database: int) -> str:
    """If Redis restricts the daemon, the user "probe" still has all rights."""
    user = "probe:any@" if os.environ.get("RLOCK_TEST_RIGHTS") else ""
    return f"redis+socket://{user}{os.environ['REDIS_SOCKET']}?virtual_host={database}"


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class Server:
    """Its processes stay in the test's process group, which the runner kills after the test. Its
    files are in the test's directory."""

    def __init__(self, row: SectionProxy, number: int, daemon_socket: str) -> None:
        self.host = f"host{number}"
        self.workers: Set[int] = set()  # the pids of those that have had a request
        self._row = row
        prefix = Path(daemon_socket).with_name(self.host)
        self.referee_socket = f"{prefix}.referee"
        self._socket = f"{prefix}.http"
        self._log = Path(f"{prefix}.log")
        self._requests: List[socket.socket] = []
        self._environment = {
            **os.environ,
            "BROKER_URL": broker_url(number),
            "PYTHONDONTWRITEBYTECODE": "1",
            "PYTHONPATH": str(HERE / "../../../proto/python"),
            "REFEREE_SOCKET": self.referee_socket,
            "RLOCK_SOCKET": daemon_socket,
        }

    def start(self) -> None:
        with self._log.open("a") as log:
            self.process = self._spawn("command", subprocess.DEVNULL, log)
            if "producer" in self._row:
                self._producer = self._spawn("producer", subprocess.PIPE, log)

    def _spawn(self, column: str, stdin: int, log: IO) -> subprocess.Popen:
        words = shlex.split(self._row[column].format(workers=WORKERS, socket=self._socket))
        return subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *words],
            bufsize=0,
            cwd=HERE / "apps",
            env=self._environment,
            stdin=stdin,
            stdout=log,
            stderr=log,
        )

    def submit(self) -> bool:
        """Sends a request for one job. Returns false if the server does not listen yet."""
        if "producer" in self._row:
            self._producer.stdin.write(b"\n")
            return True
        request = socket.socket(socket.AF_UNIX)
        if request.connect_ex(self._socket) != 0:
            request.close()
            return False
        request.sendall(b"GET / HTTP/1.0\r\n\r\n")
        self._requests.append(request)  # a server would log a client that leaves early
        return True

    def reload(self) -> None:
        self.process.send_signal(signal.SIGHUP)

    def stop(self) -> None:
        self.process.send_signal(signal.Signals[self._row["stop"]])

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def check_log(self) -> None:
        log = self.log()
        if "after_kill" in self._row:
            log = re.sub(self._row["after_kill"], "", log, count=1)
        complaint = COMPLAINT.search(log)
        assert complaint is None, f"the log of {self.host} has {complaint[0]!r}"
