# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The methods and parameters that exist, so that the test notices if it never uses one."""

import re
from pathlib import Path

PROTO = Path(__file__).parents[3] / "proto"
JOBS_HEADER = PROTO.parent / "daemon/clients/jobs/own_jobs.h"


def described_parameters(method: str) -> list[str]:
    """The first column of the method's table, in protocol.md or else in the header for jobs."""
    _, heading, rest = (PROTO / "protocol.md").read_text().partition(f"\n### {method}\n")
    if heading:
        section = rest.split("\n#")[0]
        tables = re.findall(r"^\| parameter \|.*\n((?:\|.*\n)+)", section, re.MULTILINE)
        return re.findall(r"^\| `(\w+)`", "".join(tables), re.MULTILINE)
    table = re.search(rf"parameter of {method}\n((?: \* {{5}}.*\n)+)", JOBS_HEADER.read_text())
    if table is None:
        raise ValueError(f"neither protocol.md nor {JOBS_HEADER.name} describes {method}")
    return re.findall(r"^ \* {5}(\w+)", table[1], re.MULTILINE)


def methods_and_parameters() -> set[str]:
    """Returns "method" for all methods of the daemon, and "method.parameter" for all parameters
    that are described."""
    table = (PROTO / "wire" / "params.def").read_text()
    methods = re.findall(r'\[METHOD_\w+\] = \{\s*\.name = "(\w+)"', table)
    names = set(methods)
    for method in methods:
        names.update(f"{method}.{parameter}" for parameter in described_parameters(method))
    if "lock.key" not in names:
        raise ValueError("cannot find the methods in params.def and protocol.md")
    return names
