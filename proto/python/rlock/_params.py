# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The daemon's checks of parameters, for rlock.testing and for the definition of a job, which have
no daemon to ask; see rlock-protocol(7)."""

import re
from typing import Any, Iterator, Optional

from rlock._errors import ArgumentError, Json, failure

INTEGERS = {  # the minimum, the maximum, and whether null is allowed
    "ttl_ms": (100, 86_400_000, False),
    "wait_ms": (0, 315_360_000_000, True),
    "max_hold_ms": (1, 315_360_000_000, True),
    "lifetime_ms": (1, 315_360_000_000, False),
    "at_least_ms": (0, 604_800_000, False),
    "overdue_ms": (1000, 34_560_000_000, False),
    "limit": (1, 1_000_000, False),
    "permits": (1, 1_000_000, False),
}
_FLAGS = ("auto_refresh", "fail_fast", "wanted", "early_reply", "had")
_ALWAYS_VALID = ("lock", "mode", "job", "exit_status")  # the library chooses or checks their values
_KEYS_MAX = 32
_KEY_SIZE_MAX = 512
_NOTE_SIZE_MAX = 256
_KEY_FORM = f"a string of 1 to {_KEY_SIZE_MAX} bytes without control characters"
_CONTROL = re.compile("[\0-\x1f\x7f-\x9f]")


def refusal_of(params: Json) -> Optional[Json]:
    """Returns the daemon's reply if a parameter is invalid."""
    fault = next(_faults_of(params), None)
    return None if fault is None else failure(fault, "invalid_params")


def check_params(params: Json) -> None:
    """Raises ArgumentError if a parameter is invalid."""
    for fault in _faults_of(params):
        raise ArgumentError(fault)


def _faults_of(params: Json) -> Iterator[str]:
    for name, value in params.items():
        yield from _faults_of_value(name, value)
    if "limit" in params and "mode" in params:
        yield "limit cannot be combined with mode"
    if "permits" in params and "limit" not in params:
        yield "permits needs limit"
    if params.get("permits", 1) > params.get("limit", 1):
        yield "permits must not be more than the limit"
    if params.get("at_least_ms") and ("limit" in params or "mode" in params):
        yield "at_least_ms is allowed only for exclusive locks"


def _faults_of_value(name: str, value: Any) -> Iterator[str]:
    if name in INTEGERS:
        low, high, can_be_null = INTEGERS[name]
        is_integer = isinstance(value, (int, float)) and not isinstance(value, bool)
        if not (is_integer and value % 1 == 0 and low <= value <= high):
            if not can_be_null:
                yield f"{name} must be an integer from {low} to {high}"
            elif value is not None:
                yield f"{name} must be an integer from {low} to {high}, or null"
    elif name in _FLAGS:
        if not isinstance(value, bool):
            yield f"{name} must be true or false"
    elif name == "note":
        if not isinstance(value, str) or len(value.encode()) > _NOTE_SIZE_MAX:
            yield f"note must be a string of at most {_NOTE_SIZE_MAX} bytes"
    elif name == "key":
        yield from _faults_of_key(value, f"key must be {_KEY_FORM}")
    elif name == "keys":
        form = f"keys must be an array of 1 to {_KEYS_MAX} different keys, each {_KEY_FORM}"
        if len(value) > _KEYS_MAX:
            yield form
        for key in value:
            yield from _faults_of_key(key, form)
    elif name not in _ALWAYS_VALID:
        raise NotImplementedError(f"rlock.testing does not imitate the parameter {name}")


def _faults_of_key(key: str, form: str) -> Iterator[str]:
    if not 1 <= len(key.encode()) <= _KEY_SIZE_MAX or _CONTROL.search(key):
        yield form
    if key.startswith("rlockd:"):
        yield "invalid key: names that begin with rlockd: are reserved for the daemon"
