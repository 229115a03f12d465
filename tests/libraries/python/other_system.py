# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs a Python program as if on Windows or macOS: other_system.py win32|darwin PROGRAM

It removes each name of the standard library that the package uses and that CPython lacks on that
system, and some related names. `mypy --platform win32 proto/python/rlock` lists the former, and
test_other_systems.py fails if the package begins to use a name that nobody has looked up.
"""

import importlib
import runpy
import sys

# These depend on the real system when they are imported.
PRELOADED = "asyncio concurrent.futures.thread logging random tempfile unittest.mock"

# The installers of Python 3.8 for macOS have no clock_gettime(), and older systems no MSG_NOSIGNAL.
NOT_ON_MACOS = {
    "time": "CLOCK_BOOTTIME CLOCK_REALTIME clock_gettime clock_gettime_ns",
    "select": "epoll poll",
    "socket": "MSG_NOSIGNAL SO_PEERCRED",
}
NOT_ON_WINDOWS = {
    "time": "CLOCK_BOOTTIME CLOCK_MONOTONIC CLOCK_REALTIME clock_gettime clock_gettime_ns",
    "select": "epoll poll",
    "socket": "AF_UNIX MSG_NOSIGNAL SO_PEERCRED",
    "_socket": "AF_UNIX socketpair",
    "signal": "SIG_BLOCK SIG_UNBLOCK pthread_sigmask",
    "os": "fork getuid register_at_fork uname",
}

# The names in those modules that the package uses and that both systems have.
EVERYWHERE = {
    "time": "localtime monotonic sleep time_ns",
    "select": "select",
    "socket": "SHUT_RDWR SHUT_WR socket socketpair",
    "signal": "valid_signals",
    "os": "dup dup2 environ fspath fstat getpid urandom",
}


def simulate(system):
    import asyncio
    import selectors
    import socket

    for name in PRELOADED.split():
        importlib.import_module(name)
    # The event loop of this system needs some of the names.
    selectors.DefaultSelector = selectors.SelectSelector
    make_pair = socket._socket.socketpair
    socket.socketpair = lambda: [socket.socket(fileno=end.detach()) for end in make_pair()]
    asyncio.new_event_loop().close()  # so that asyncio chooses its policy for the real system
    for module, names in {"darwin": NOT_ON_MACOS, "win32": NOT_ON_WINDOWS}[system].items():
        for name in names.split():
            delattr(importlib.import_module(module), name)
    sys.platform = system


if __name__ == "__main__":
    simulate(sys.argv[1])
    del sys.argv[:2]
    runpy.run_path(sys.argv[0], run_name="__main__")
