# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Lines of JSON on a socket that never blocks, and waiting for such a socket.

A descriptor is closed only when its object is collected. So its number cannot be reused while a
thread or an event loop still waits for it.
"""

import _socket
import asyncio
import contextlib
import json
import os
import select
import socket
import weakref
from typing import Any, List, Optional, Tuple

from rlock._errors import Json

READ = 1  # POLLIN, which eventlet removes from the module select
WRITE = 4  # POLLOUT

_READ_SIZE = 65536

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode


class _Socket(socket.socket):
    """A child process might have closed the descriptor, and have reused its number."""

    _file: Optional[Tuple[int, int]] = None

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._file = self._identify()

    def _identify(self, fstat: Any = os.fstat) -> Optional[Tuple[int, int]]:
        """`fstat` is bound early, because this also runs while the interpreter shuts down."""
        try:
            status = fstat(self.fileno())
        except OSError:
            return None
        return status.st_dev, status.st_ino

    def disown(self) -> None:
        """In a child, replaces the parent's socket by one that is at its end. A greenlet survives
        a fork and might be waiting for the descriptor, which therefore has to stay open."""
        if self._file == self._identify():
            with contextlib.suppress(OSError):  # no descriptor is left
                ended, peer = _socket.socketpair()
                peer.close()
                os.dup2(ended.fileno(), self.fileno(), inheritable=False)
                ended.close()
                self._file = self._identify()

    def __del__(self) -> None:
        if self._file is None or self._file == self._identify():
            self.close()  # without the ResourceWarning of the base class
        else:
            self.detach()


class Connection:
    """One connection to the daemon. The caller serializes all use of it."""

    def __init__(self, path: str) -> None:
        self._socket = _Socket(socket.AF_UNIX)
        self._socket.setblocking(False)
        self._socket.connect(path)  # a Unix socket connects or fails at once
        self._duplicate = _Socket(fileno=os.dup(self._socket.fileno()))
        self.fd = self._socket.fileno()
        self.keeper_fd = self._duplicate.fileno()  # eventlet allows one waiter for a descriptor
        self.loops: "weakref.WeakSet[asyncio.AbstractEventLoop]" = weakref.WeakSet()  # its readers
        self.unsent = bytearray()
        self._partial_line = b""
        self._is_kept_open = False

    def send(self, request_id: Optional[int], method: str, params: Json) -> bool:
        """Returns whether the socket has just become full. receive() then sends the rest."""
        was_full = bool(self.unsent)
        # The id precedes the parameters, so that the daemon knows it if it refuses the line.
        id_member = "" if request_id is None else f'"id":{request_id},'
        if method == "unlock" and len(params) == 1 and type(params.get("lock")) is int:
            call = f'"method":"unlock","params":{{"lock":{params["lock"]}}}'  # json is slow
        else:
            call = f'"method":{_encode(method)},"params":{_encode(params)}'
        self.unsent += f'{{"jsonrpc":"2.0",{id_member}{call}}}\n'.encode()
        self._flush()
        return bool(self.unsent) and not was_full

    def _flush(self) -> None:
        try:
            del self.unsent[: self._socket.send(self.unsent, socket.MSG_NOSIGNAL)]
        except BlockingIOError:
            pass
        except ConnectionError:  # receive() reports it, after the daemon's last messages
            self.unsent.clear()

    def receive(self) -> List[Json]:
        """Returns all messages that have arrived. Raises ConnectionError at the end."""
        if self.unsent:
            self._flush()
        data = b""
        while len(data) % _READ_SIZE == 0:
            try:
                chunk = self._socket.recv(_READ_SIZE)
            except BlockingIOError:
                break
            if not chunk:
                raise ConnectionError("it has closed the connection")
            data += chunk
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        try:
            return [_decode(line.decode())[0] for line in lines]
        except (json.JSONDecodeError, UnicodeDecodeError):
            raise ConnectionError("it does not speak JSON-RPC") from None

    def keep_open(self) -> None:
        """From now on, the connection ends only with the process, even if this object is freed."""
        self._is_kept_open = True
        self._duplicate.detach()

    def shut_down(self, how: int = socket.SHUT_RDWR) -> None:
        """Ends the connection, and the session if this is its current connection."""
        if not self._is_kept_open:
            with contextlib.suppress(OSError):
                self._socket.shutdown(how)

    def stop_sending(self) -> None:
        self.shut_down(socket.SHUT_WR)

    def disown(self) -> None:
        self._socket.disown()
        self._duplicate.disown()


class Bell:
    """Lets one thread wait for a socket, and lets any thread of the same process end that wait."""

    def __init__(self) -> None:
        self._ringer, self._listener = (_Socket(fileno=end.detach()) for end in socket.socketpair())
        self._ringer.setblocking(False)
        self._fd = self._listener.fileno()
        self._pid = os.getpid()

    def ring(self) -> None:
        """Ends the current wait, or else the next one."""
        if self._pid == os.getpid():
            with contextlib.suppress(OSError):  # it has been rung often enough
                self._ringer.send(b"!")

    def wait(self, fd: Optional[int], events: int, seconds: float = 3600) -> None:
        """Returns when `fd` has one of the `events`, when the bell rings, or after `seconds`."""
        if hasattr(select, "poll"):
            poll = select.poll()
            poll.register(self._fd, READ)
            if fd is not None:
                poll.register(fd, events)
            has_rung = (self._fd, READ) in poll.poll(seconds * 1000)
        else:  # eventlet removes poll()
            fds = [] if fd is None else [fd]
            readers, writers = (fds if events & each else [] for each in (READ, WRITE))
            has_rung = self._fd in select.select([self._fd, *readers], writers, [], seconds)[0]
        if has_rung and self._pid == os.getpid():
            self._listener.recv(_READ_SIZE)

    def disown(self) -> None:
        self._ringer.disown()
        self._listener.disown()
