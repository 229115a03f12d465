# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Compares the locks that a daemon has with those that its clients were told of.

Nobody is notified about a detached lock or the locks of an absent session, and a wrong note or
max_hold has no immediate effect. The audit finds such differences when they arise.
"""

from clock import NEVER
from finding import expect
from model import Hold, Json, Key
from servers import Daemon
from world import World

HOLDERS_MAX = 100


def audit(world: World, daemon: Daemon) -> None:
    world.settle()
    client = world.new_administrator(daemon)
    keys = list(world.ledger.keys.values())
    requests = [world.send(client, "inspect", key=key.name, limit=HOLDERS_MAX) for key in keys]
    world.settle()
    for key, request in zip(keys, requests):
        if request.reply is not None:  # otherwise it waits for a host that is down
            expect(request.result, f"{request} fails: {request.error}")
            _audit_key(world.clock.now, daemon, key, request.result)
    world.finish(requests)
    world.hang_up(client)


def _audit_key(now: int, daemon: Daemon, key: Key, state: Json) -> None:
    holders = {holder["fence"]: holder for holder in state.get("holders", [])}
    for hold in key.holds:
        if hold.daemon is not daemon or hold.is_abandoned or hold.is_doubtful:
            continue
        if hold.fence in holders:
            _audit_hold(now, hold, holders[hold.fence])
        else:
            expect(len(holders) == HOLDERS_MAX, f"{hold} has ended without a cause")
    for hold in key.ended:
        if hold.daemon is daemon and now > hold.listed_until:
            expect(hold.fence not in holders, f"{hold} has ended, but is still a holder")
    if now < key.past.rests_until - 5:
        expect(state["state"] != "free", f"{key.name} is free before the end of an at_least_ms")


def _audit_hold(now: int, hold: Hold, holder: Json) -> None:
    told = {
        "uid": hold.uid,
        "note": hold.note,
        "permits": hold.kind.permits,
        "detached": hold.token is not None,
        "max_hold_ms": hold.hold_until - now if hold.hold_until < NEVER else None,
    }
    defaults = {"note": "", "permits": 1, "detached": False}
    for name, value in told.items():
        found = holder.get(name, defaults.get(name))
        expect(found == value, f"{hold} has {name} {found!r} instead of {value!r}")
