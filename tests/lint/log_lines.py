#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks that the daemon still prints every message that troubleshooting.md explains.

The messages are in the first column of the tables whose heading is "Line" or "Message". The daemon
builds a line from several strings, so a quotation is split at "..." and at ": ", and each part must
occur in a string of the daemon's source.
"""

import re
import sys
from pathlib import Path

PAGE = Path("daemon/docs/troubleshooting.md")
HEADINGS = ("Line", "Message")
# Comments and character constants are matched too, so that a quote in them starts no string.
TOKEN = re.compile(r"""/\*.*?\*/|'(?:\\.|[^'\\])*'|((?:"(?:\\.|[^"\\])*"\s*)+)""", re.DOTALL)


def read_strings() -> str:
    """Returns the strings of the daemon's source, one on each line, with adjacent ones joined."""
    strings = []
    for path in Path("daemon").rglob("*.[ch]"):
        for adjacent in TOKEN.findall(path.read_text()):
            strings.append(re.sub(r'"\s+"', "", adjacent))
    return "\n".join(strings)


def read_quotations() -> list[str]:
    """Returns the messages that the tables of the page quote."""
    quotations = []
    for table in re.findall(r"(?:^\|.*\n)+", PAGE.read_text(), re.MULTILINE):
        heading, *cells = (row.split("|")[1].strip() for row in table.splitlines())
        if heading in HEADINGS:
            quotations += re.findall(r"`([^`]+)`", " ".join(cells))
    return quotations


def main() -> int:
    strings = read_strings()
    quotations = read_quotations()
    if not quotations:
        print(f"log_lines: {PAGE} has no table of messages", file=sys.stderr)
        return 1
    status = 0
    for quotation in quotations:
        parts = re.split(r"\.\.\.|: ", quotation)
        if not all(part.strip(" .") in strings for part in parts):
            print(f"log_lines: {PAGE} quotes an unknown message: {quotation}", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
