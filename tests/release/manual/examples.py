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
    pages = [TOP / "README.md", *sorted(TOP.glob("daemon/docs/*.md"))]
    return {name: text for page in pages for name, text in EXAMPLE.findall(page.read_text("utf-8"))}


def example(name):
    return read_examples()[name]


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    directory.mkdir(exist_ok=True)
    for example_name, example_text in read_examples().items():
        (directory / example_name).write_text(example_text)
