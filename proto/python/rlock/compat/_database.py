# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Warns if the daemon locks other keys than the program's Redis client would. Programs that still
use redis-py's lock are excluded only if the key is the same."""

import contextlib
import weakref
from typing import Any, Set, Tuple

from rlock import _request
from rlock._errors import Json, UnavailableError
from rlock._request import Request
from rlock._session import Session
from rlock._warnings import warn

_seen: Set[Tuple[str, str]] = set()  # pairs of a daemon's socket and a program's database
_compared: Set[Tuple[str, str]] = set()  # those for which the daemon's settings were known
_doctors: "weakref.WeakKeyDictionary[Session, Request]" = weakref.WeakKeyDictionary()


def compare(session: Session, redis: Any) -> None:
    """Never waits. The session must have been connected."""
    settings = getattr(getattr(redis, "connection_pool", None), "connection_kwargs", None)
    if not isinstance(settings, dict) or not session.defaults:  # rlock.testing has no database
        return
    pair = (session.path, str(settings.get("db") or 0))
    if pair in _compared:
        return
    _seen.add(pair)
    if "prefix" in session.defaults:
        _report(session.path, session.defaults)
    else:
        _ask_doctor(session)


def _ask_doctor(session: Session) -> None:
    """rlockd 0.3.0 has its settings only in the reply to `doctor`, which waits for other hosts."""
    path, fresh = session.path, Request("doctor", {}, _request.GRACE)
    doctor = _doctors.setdefault(session, fresh)

    def on_reply() -> None:
        if doctor.reply is not None and "result" in doctor.reply:
            _report(path, doctor.reply["result"]["server"])

    if doctor is fresh:
        doctor.wake = on_reply
        with contextlib.suppress(UnavailableError):  # the client was closed meanwhile
            session.submit(doctor)
    else:
        on_reply()


def _report(path: str, server: Json) -> None:
    for pair in [each for each in _seen - _compared if each[0] == path]:
        _compared.add(pair)
        if str(server["database"]) != pair[1] or server["prefix"]:
            warn(
                "rlock.compat",
                "rlockd locks in database %s with the prefix %r, but the Redis client uses database"
                " %s without a prefix: locks of rlock.compat and of redis-py do not exclude each"
                " other",
                server["database"],
                server["prefix"],
                pair[1],
            )
