# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The job of the applications in Python. ../referee.py describes its dialogue with the test."""

import os
import socket

import rlock

KEY = "account"

# Servers that import the application before they fork pass this object on to their workers.
global_lock = rlock.lock(KEY, wait=rlock.FOREVER)


def run_job(occasion: str) -> None:
    with socket.socket(socket.AF_UNIX) as referee:
        referee.connect(os.environ["REFEREE_SOCKET"])

        def report(line: str) -> bytes:
            referee.sendall(line.encode() + b"\n")
            return referee.recv(1)

        order = report(f"arrived {occasion} {os.getpid()}")
        if order in (b"n", b"g"):
            with global_lock if order == b"g" else rlock.lock(KEY, wait=rlock.FOREVER) as lock:
                report(f"entered {lock.fence}")
        referee.sendall(b"finished\n")
