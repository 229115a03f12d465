# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs proto/cases.txt with proto/examples/bare_client.py: one call and one outcome a line."""

import importlib
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "proto" / "examples"))
bare_client = importlib.import_module("bare_client")
session = bare_client.Session()
lock = None


def do(call, **params):
    global lock
    if call == "lock":
        if params.pop("shared", False):
            params["mode"] = "shared"
        lock = session.lock(**params)
        return {"fence": lock.fences[min(lock.fences)]}
    if call == "valid":
        return {"valid": lock.valid_for() > 0}
    if call in ("wanted", "lost"):
        while not getattr(lock.request, f"is_{call}"):
            session.receive()
        return {call: True}
    if call == "unlock":
        lock.release()
    else:
        lock.refresh(**params)
    return {}


for line in sys.stdin:
    try:
        seen = do(**json.loads(line))
    except bare_client.Error as error:
        seen = {"error": error.reason}
    print(json.dumps(seen), flush=True)
