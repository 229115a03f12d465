# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The methods and parameters that exist, so that the test notices if it never uses one."""

import re
from pathlib import Path

PROTO = Path(__file__).parents[3] / "proto"


def methods_and_parameters() -> set[str]:
    """Returns "method" for all methods of the daemon, and "method.parameter" for all parameters
    that the protocol's pages describe."""
    table = (PROTO / "wire" / "params.def").read_text()
    methods = re.findall(r'\[METHOD_\w+\] = \{\s*\.name = "(\w+)"', table)
    pages = [PROTO / "protocol.md", PROTO.parent / "daemon/docs/old-protocol.md"]
    manual = "".join(page.read_text() for page in pages)
    names = set(methods)
    for method in methods:
        section = manual.split(f"\n### {method}\n")[1].split("\n#")[0]
        for rows in re.findall(r"^\| parameter \|.*\n((?:\|.*\n)+)", section, re.MULTILINE):
            parameters = re.findall(r"^\| `(\w+)`", rows, re.MULTILINE)
            names.update(f"{method}.{parameter}" for parameter in parameters)
    if "lock.key" not in names:
        raise ValueError("cannot find the methods in params.def and protocol.md")
    return names
