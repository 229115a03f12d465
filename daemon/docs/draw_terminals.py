# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Draws the picture of README.md from the output of real commands.

    build/rlock sandbox -- python3 daemon/docs/draw_terminals.py > daemon/docs/terminals.svg

The host web1 is the sandbox's daemon, and web2 is a second daemon with the same Redis. The only
change to the output is that the name of this machine becomes web1. The sandbox ends all processes.
"""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
import sys
from dataclasses import dataclass
from html import escape
from pathlib import Path

SHOW_ATTEMPTS = 1000

# Sizes in pixels. A character of the usual monospace fonts is about 0.6 times as wide as the font.
FONT_SIZE = 14
CHARACTER_WIDTH = 8.5
LINE_HEIGHT = 20
TITLE_HEIGHT = 28
PADDING = 12

# Each terminal has its own background and a border, so it is legible on light and dark pages.
STYLE = f"""
text {{ font: {FONT_SIZE}px Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre; }}
.window {{ fill: #1b2028; stroke: #6b7686; }}
.title {{ fill: #a9b4c4; font-family: sans-serif; }}
.prompt {{ fill: #7fd88f; }}
.command {{ fill: #ffffff; font-weight: bold; }}
.output {{ fill: #d3dae4; }}
"""


@dataclass
class Terminal:
    title: str
    host: str
    command: str
    output: list[str]


# --- running the commands -------------------------------------------------------------------------


def start(host: str, command: str) -> subprocess.Popen[str]:
    socket_name = "rlockd.sock" if host == "web1" else f"{host}.sock"
    return subprocess.Popen(
        shlex.split(command),
        env={**os.environ, "RLOCK_SOCKET": os.path.abspath(socket_name)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def start_web2() -> None:
    rlockd = Path(shutil.which("rlock") or "rlock").resolve().with_name("rlockd")
    Path("web2.conf").write_text(
        f"[listen]\nsocket = {Path.cwd()}/web2.sock\n"
        f"[redis]\nurl = unix://{Path.cwd()}/redis.sock\n"
    )
    with open("web2.log", "w") as log:
        subprocess.Popen([rlockd, "-c", "web2.conf"], stdout=log, stderr=log)
    if start("web2", "rlock run -q -w 60 --connect-wait 60 ready true").wait() != 0:
        sys.exit("draw_terminals: the second daemon grants no lock:\n" + Path(log.name).read_text())


def record(title: str, host: str, command: str, *, keeps_running: bool = False) -> Terminal:
    """Records the first line of a command that keeps running, and all lines of any other."""
    process = start(host, command)
    assert process.stdout is not None
    output = process.stdout.readline() if keeps_running else process.communicate()[0]
    if process.poll():
        sys.exit(f"draw_terminals: '{command}' has failed: {output}")
    output = output.replace(f" on {socket.gethostname()}", " on web1")
    return Terminal(title, host, command, output.splitlines())


def record_terminals() -> list[Terminal]:
    start_web2()
    Path("deploy").write_text('#!/bin/sh\necho "deploying $1"\nexec sleep 600\n')
    Path("deploy").chmod(0o755)
    deploy = "rlock run -w 10m deploy/web -- ./deploy"
    holder = record("One host deploys", "web1", f"{deploy} v41", keeps_running=True)
    waiter = record("Another host waits for its turn", "web2", f"{deploy} v42", keeps_running=True)
    # The daemon reads the waiter's command line in the background.
    for _ in range(SHOW_ATTEMPTS):
        show = record("Who holds, and who waits", "web2", "rlock show deploy/web")
        if waiter.command in show.output[-1]:
            return [holder, waiter, show]
    sys.exit(f"draw_terminals: '{show.command}' does not list the waiter: {show.output}")


# --- drawing --------------------------------------------------------------------------------------


def height_of(terminal: Terminal) -> int:
    return TITLE_HEIGHT + (1 + len(terminal.output)) * LINE_HEIGHT + PADDING


def draw_terminal(terminal: Terminal, top: int, width: int) -> list[str]:
    lines = [
        f'<tspan class="prompt">{terminal.host}$ </tspan>'
        f'<tspan class="command">{escape(terminal.command)}</tspan>',
        *(escape(line) for line in terminal.output),
    ]
    elements = [
        f'<g transform="translate(1 {top})">',
        f'<rect class="window" width="{width}" height="{height_of(terminal)}" rx="6"/>',
        f'<path class="window" d="M0 {TITLE_HEIGHT}h{width}"/>',
        f'<text class="title" x="{PADDING}" y="{LINE_HEIGHT - 1}">{escape(terminal.title)}</text>',
    ]
    for number, line in enumerate(lines, start=1):
        baseline = TITLE_HEIGHT + number * LINE_HEIGHT
        elements.append(f'<text class="output" x="{PADDING}" y="{baseline}">{line}</text>')
    return [*elements, "</g>"]


def draw(terminals: list[Terminal]) -> str:
    lines = [f"{terminal.host}$ {terminal.command}" for terminal in terminals]
    lines += [line for terminal in terminals for line in terminal.output]
    width = round(max(map(len, lines)) * CHARACTER_WIDTH) + 2 * PADDING
    elements: list[str] = []
    top = 1  # leaves room for the border
    for terminal in terminals:
        elements += draw_terminal(terminal, top, width)
        top += height_of(terminal) + PADDING
    right, bottom = width + 2, top - PADDING + 1
    return "\n".join(
        [
            "<!-- SPDX-License-Identifier: MIT -->",
            "<!-- SPDX-FileCopyrightText: The rlockd authors -->",
            "<!-- Generated by draw_terminals.py. -->",
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{right}" height="{bottom}"'
            f' viewBox="0 0 {right} {bottom}" xml:space="preserve">',
            f"<style>{STYLE}</style>",
            *elements,
            "</svg>",
        ]
    )


if __name__ == "__main__":
    if "RLOCK_SANDBOX" not in os.environ:
        sys.exit("draw_terminals: run this script with 'rlock sandbox --'")
    os.chdir(os.environ["RLOCK_SANDBOX"])
    print(draw(record_terminals()))
