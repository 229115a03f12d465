# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""drop_unlock.py SOCKET PID KEY TOKEN: releases a detached lock, and closes with an unread reply.

The daemon with that PID is stopped meanwhile, so it reads the request together with the end of the
connection.
"""

import json
import os
import signal
import socket
import sys


def send(connection: socket.socket, method: str, **params: str) -> None:
    request = {"jsonrpc": "2.0", "id": method, "method": method, "params": params}
    connection.sendall(json.dumps(request).encode() + b"\n")


def main() -> None:
    path, pid, key, token = sys.argv[1:]
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(path)
            send(connection, "ping")
            connection.recv(1, socket.MSG_PEEK)
            os.kill(int(pid), signal.SIGSTOP)
            send(connection, "unlock", key=key, token=token)
    finally:
        os.kill(int(pid), signal.SIGCONT)


main()
