# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Does what proto/cases.txt says: reads a call from each line, and prints what it gives."""

import json
import sys

from stage import rlock

UNITS = {"ttl_ms": "ttl", "wait_ms": "wait", "max_hold_ms": "max_hold", "at_least_ms": "at_least"}
lock = None


def do(call, key=None, keys=None, **options):
    global lock
    if call == "lock":
        times = {UNITS[name]: options.pop(name) / 1000 for name in set(UNITS) & set(options)}
        lock = rlock.lock(*(keys or [key]), **times, **options).acquire()
        return {"fence": lock.fence}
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


for line in sys.stdin:
    try:
        seen = do(**json.loads(line))
    except rlock.Error as error:
        seen = {"error": error.reason}
    print(json.dumps(seen), flush=True)
