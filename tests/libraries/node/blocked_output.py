#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: blocked_output.py pipe|terminal COMMAND...

Runs the command with a full pipe or a paused terminal as its standard error, which Node.js cannot
set up. When the command has exited, lets the output continue, and prints it.
"""

import contextlib
import os
import select
import subprocess
import sys
import termios

LONG = 60  # seconds, which a good run never needs


def main(kind: str, *command: str) -> None:
    if kind == "pipe":
        reader, writer = os.pipe()
        while select.select([], [writer], [], 0)[1]:
            os.write(writer, bytes(select.PIPE_BUF))
    else:
        reader, writer = os.openpty()
        termios.tcflow(writer, termios.TCOOFF)
    subprocess.run(command, stderr=writer, timeout=LONG, check=True)
    if kind == "terminal":
        termios.tcflow(writer, termios.TCOON)
    os.close(writer)
    with contextlib.suppress(OSError):  # a terminal ends with EIO
        while chunk := os.read(reader, 65536):
            sys.stdout.buffer.write(chunk.replace(b"\0", b""))


if __name__ == "__main__":
    main(*sys.argv[1:])
