# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: predecessor.py FIXTURE SOCKET JOURNAL ARGUMENT...

Ends like a daemon that is replaced: executes rlockd with the fixture's state, and with open files
under the numbers that this state has for them.
"""

import fcntl
import gzip
import json
import os
import socket
import sys
from pathlib import Path

FREE_FD_MIN = 100  # above the numbers in every fixture

fixture, socket_path, journal_path, *arguments = sys.argv[1:]


def move_away(fd):
    moved = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, FREE_FD_MIN)
    os.close(fd)
    return moved


listener = socket.socket(socket.AF_UNIX)
listener.bind(socket_path)
listener.listen()
files = {
    "socket": move_away(listener.detach()),
    "lock": move_away(os.open(f"{socket_path}.lock", os.O_RDWR | os.O_CREAT, 0o600)),
    "journal": move_away(os.open(journal_path, os.O_RDWR)),
}
state = move_away(os.memfd_create("state"))
os.write(state, gzip.decompress(Path(fixture, "state.gz").read_bytes()))
os.set_inheritable(state, True)
for name, number in json.loads(Path(fixture, "facts.json").read_text())["descriptors"].items():
    os.dup2(files[name], number)
os.execvp("rlockd", ["rlockd", *arguments, f"--take-over={state}"])
