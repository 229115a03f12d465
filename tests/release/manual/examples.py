# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Reads the examples of the manual, so that tests run them as they are printed.

An example is a code block with a name in the line before it:

    <!-- example: cron -->

Called as a program, this file writes each example into a file of its name: examples.py DIRECTORY
"""

import re
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
EXAMPLE = re.compile(r"^<!-- example: (\S+) -->\n```.*\n((?s:.*?))^```$", re.MULTILINE)


def read_examples():
    pages = [TOP / "README.md", TOP / "proto/java/README.md", *sorted(TOP.glob("daemon/docs/*.md"))]
    return {name: text for page in pages for name, text in EXAMPLE.findall(page.read_text("utf-8"))}


def example(name):
    return read_examples()[name]


def without_particulars(output):
    """Masks what differs between two runs: times, pids, fencing tokens, users, and the widths of
    columns. Small numbers, such as an exit status, remain."""
    output = re.sub(r"\b(\d[\d.]*(ms|s|m|h))+\b", "TIME", output)
    output = re.sub(r"\b(pid|process) \d+( \(\S+\))?", r"\1 PID", output)
    output = re.sub(r"^(\[\d\]) \d+$", r"\1 PID", output, flags=re.MULTILINE)
    output = re.sub(r"\b\d{10,}\b", "TOKEN", output)
    return re.sub(r" +", " ", output)


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    directory.mkdir(exist_ok=True)
    for example_name, example_text in read_examples().items():
        (directory / example_name).write_text(example_text)
