# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks the program's arguments, and converts them to parameters of the protocol."""

import math
import re
import sys
from datetime import timedelta
from typing import Any, Optional, Sequence, Union

from rlock._errors import ArgumentError, Json

FOREVER = math.inf

Duration = Union[float, timedelta]

_NOT_TEXT = re.compile("[\0\ud800-\udfff]")  # the daemon refuses these in any string
_DEPTH_MAX = 6  # of arrays and objects within a parameter


def check(name: str, value: Any, depth: int = 0) -> None:
    """Raises ArgumentError unless the value can be written as JSON that the daemon reads."""
    if isinstance(value, str):
        if _NOT_TEXT.search(value):
            raise ArgumentError(f"{name} has a zero byte or a lone surrogate: {value!r:.100}")
    elif isinstance(value, (int, float)):
        if not abs(value) <= sys.float_info.max:
            raise ArgumentError(f"{name} must be a finite number")
    elif isinstance(value, (list, tuple)):
        if depth == _DEPTH_MAX:
            raise ArgumentError(f"{name} is nested too deeply")
        for part in value:
            check(name, part, depth + 1)
    elif isinstance(value, dict) and not any(isinstance(key, tuple) for key in value):
        check(name, [*value, *value.values()], depth)
    elif value is not None:
        raise ArgumentError(f"{name} cannot be {value!r:.100}")


def key_params(keys: Sequence[Any]) -> Json:
    """Returns the parameter `key` or `keys`. A repeated key counts once."""
    for key in keys or [None]:
        if not isinstance(key, str):
            raise ArgumentError(f'a key must be a str, as in lock("a", wait=5), not {key!r}')
        check("a key", key)
    different = tuple(dict.fromkeys(keys))
    return {"key": keys[0]} if len(different) == 1 else {"keys": different}


def seconds(name: str, value: Duration) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    try:
        if not math.isnan(value):
            return value
    except (TypeError, OverflowError):
        pass
    raise ArgumentError(f"{name} must be a number of seconds or a timedelta, not {value!r:.100}")


def milliseconds(name: str, value: Duration) -> Optional[int]:
    """Rounds up. FOREVER becomes None, which the protocol uses for no limit."""
    value = seconds(name, value)
    return None if value == FOREVER else math.ceil(value * 1000)
