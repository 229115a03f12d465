# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A connection to a daemon, made by any user, and optionally by a process that can be killed."""

import json
import os
import signal
import socket
from pathlib import Path
from typing import Any

from clock import PATIENCE_SECONDS


class Owner:
    """A process that connects the socket and then does nothing. The daemon regards it as the
    client, although the test does the talking."""

    def __init__(self, sock: socket.socket, path: Path, uid: int) -> None:
        self._line, other_end = socket.socketpair()
        self._pid = os.fork()
        if self._pid == 0:
            try:
                os.setuid(uid)
                sock.connect(str(path))
                os.dup2(other_end.fileno(), 0)
                os.closerange(1, os.sysconf("SC_OPEN_MAX"))
                os.write(0, b"!")
                os.read(0, 1)  # returns when the test has ended
            finally:
                os._exit(0)
        other_end.close()
        self._line.recv(1)

    def kill(self) -> None:
        os.kill(self._pid, signal.SIGKILL)
        os.waitpid(self._pid, 0)
        self._line.close()


class Connection:
    def __init__(self, path: Path, uid: int, has_owner: bool) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._unread = b""
        self.owner = None
        self.has_ended = False
        if has_owner:
            self.owner = Owner(self._socket, path, uid)
        else:
            own_uid = os.geteuid()
            os.seteuid(uid)
            try:
                self._socket.connect(str(path))
            finally:
                os.seteuid(own_uid)
        self._socket.settimeout(PATIENCE_SECONDS)

    def fileno(self) -> int:
        return self._socket.fileno()

    def send(self, message: Any) -> str:
        line = json.dumps(message, separators=(",", ":"), ensure_ascii=False)
        try:
            self._socket.sendall(line.encode() + b"\n")
        except ConnectionError:
            pass  # receive() reports the end of the connection
        return line

    def receive(self) -> list[str]:
        """Reads once, and returns the lines that are complete. The socket must be readable."""
        try:
            data = self._socket.recv(1 << 18)
        except ConnectionError:
            data = b""
        self.has_ended = not data
        *lines, self._unread = (self._unread + data).split(b"\n")
        return [line.decode() for line in lines]

    def await_input(self) -> None:
        """Waits for a message, and leaves it unread."""
        self._socket.recv(1, socket.MSG_PEEK)

    def half_close(self) -> None:
        self._socket.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        self._socket.close()
