# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The clients for proto/cases.txt, as programs that hold locks and run jobs in each language."""

import json
import select
import subprocess
from pathlib import Path
from typing import Any

from hosts import BUILD, LONG, Host


def build_clients(tree: Path, build: Path, directory: Path) -> dict[str, str]:
    """Returns the command of each language's client in the source tree. Those for C and Go are
    compiled into the directory. make must have built CaseClient.class."""
    sources = tree / "tests/libraries"
    script = f"""
        mkdir -p {directory}
        cc -o {directory}/c -I{tree}/proto {sources}/programs/case_client.c \
            {build}/librlock.so.0 -Wl,-rpath,{build} -ljansson
        cd {sources}/go; GOCACHE={BUILD}/go go build -o {directory}/go case_client.go
    """
    subprocess.run(["sh", "-ec", script], check=True)
    return {
        "c": f"{directory}/c",
        "go": f"{directory}/go",
        "java": f"env RLOCK_BUILD={build} {sources}/java/run.sh rlock.CaseClient",
        "node": f"node {sources}/node/case_client.mjs",
        "php": f"php -n {sources}/php/case_client.php",
        "python": f"env -u PYTHONPATH python3 {sources}/python/case_client.py",
    }


class Program:
    """A process that gets a call in each line of its input, and prints the outcome."""

    def __init__(self, host: Host, command: str) -> None:
        self.process = host.start(f"exec {command}")

    def send(self, call: str, **arguments: object) -> None:
        print(json.dumps({"call": call, **arguments}), file=self.process.stdin, flush=True)

    def has_outcome(self, timeout: float = 0) -> bool:
        return bool(select.select([self.process.stdout], [], [], timeout)[0])

    def receive(self) -> Any:
        assert self.has_outcome(LONG), f"{self.process.args[-1]}: no outcome"
        return json.loads(self.process.stdout.readline())

    def call(self, call: str, **arguments: object) -> Any:
        self.send(call, **arguments)
        return self.receive()
