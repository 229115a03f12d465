# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Does what proto/cases.txt says: reads a call from each line, and prints what it gives."""

import importlib
import json
import signal
import sys

from stage import rlock

UNITS = {"ttl_ms": "ttl", "wait_ms": "wait", "max_hold_ms": "max_hold", "at_least_ms": "at_least"}
UNITS.update(once_per_ms="once_per", overdue_ms="overdue")
lock = None


class WorkError(Exception):
    pass


def perform(work):
    if work == "fails":
        raise WorkError
    if work == "exits":
        sys.exit(0)
    if work == "waits":
        signal.signal(signal.SIGTERM, lambda *_: None)
        print(json.dumps({"working": True}), flush=True)
        next(sys.stdin)
    return True


def do(call, key=None, keys=None, work="returns", **options):
    global lock
    times = {UNITS[name]: options.pop(name) / 1000 for name in set(UNITS) & set(options)}
    if call == "job":
        return {"ran": rlock.job(key, **times, **options)(perform)(work) is not None}
    if call == "lock":
        lock = rlock.lock(*(keys or [key]), **times, **options).acquire()
        return {"fence": lock.fence}
    if call == "is_held":
        return {"held": rlock.is_held(key)}
    if call == "valid":
        return {"valid": lock.valid()}
    if call == "wanted":
        return {"wanted": lock.wanted.wait()}
    if call == "lost":
        return {"lost": lock.lost.wait()}
    if call == "note":
        lock.refresh(**options)
    if call == "refresh":
        lock.refresh()
    if call == "unlock":
        lock.release()
    return {}


if "--double" in sys.argv:
    importlib.import_module("rlock.testing").enable()
for line in sys.stdin:
    try:
        seen = do(**json.loads(line))
    except rlock.Error as error:
        seen = {"error": error.reason, "message": str(error)}
    except WorkError:
        seen = {"error": "work"}
    print(json.dumps(seen), flush=True)
