# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the jobs of proto/cases.txt with `rlock run --once-per`: one call and one outcome a line."""

import json
import os
import signal
import subprocess
import sys
from typing import Any, Dict, Optional

WORKS = {
    "returns": "true",
    "fails": "exit 1",
    "exits": "exit 0",
    # It shares this program's input and output. A signal interrupts the first `read`.
    "waits": """trap : TERM; echo '{"working":true}'; read -r line || read -r line""",
}
SKIPPED = 1  # the exit status
ERRORS = {os.EX_USAGE: "invalid_params", os.EX_UNAVAILABLE: "unavailable"}


def run_job(
    key: str,
    once_per_ms: int,
    on_success: bool = False,
    overdue_ms: Optional[int] = None,
    work: str = "returns",
) -> Dict[str, Any]:
    words = [f"{os.environ['BUILD']}/rlock", "run", "--once-per", f"{once_per_ms}ms"]
    words += ["--on-success"] if on_success else []
    words += ["--overdue", f"{overdue_ms}ms"] if overdue_ms else []
    words += [key, "--", "sh", "-c", f"printf ran: >&2; {WORKS[work]}"]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as command:
        signal.signal(signal.SIGTERM, lambda number, _: command.send_signal(number))
        before, has_run, after = command.communicate()[1].partition("ran:")
    if work == "exits":
        sys.exit(command.returncode)
    if command.returncode == (0 if has_run else SKIPPED):
        return {"ran": bool(has_run), "message": before + after}
    error = "work" if has_run else ERRORS.get(command.returncode, command.returncode)
    return {"error": error, "message": before + after}


for line in sys.stdin:
    call = json.loads(line)
    del call["call"]
    print(json.dumps(run_job(**call)), flush=True)
