# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The errors, and their translation from the daemon's replies."""

import json
import re
from typing import Any, Dict, Optional, Sequence, Tuple, Type

Json = Dict[str, Any]

_KEYS_SHOWN_MAX = 5
# JSON allows these in a string, but a terminal acts on them, or a log cannot encode them.
_NOT_PRINTABLE = re.compile("[\x7f-\x9f\u2028\u2029\ud800-\udfff]")


class Error(Exception):
    """The base class of all errors. `reason` and `data` are those of rlock-protocol(7).

    All arguments are optional, because a mock builds an error from its class alone, and Celery from
    its class and message."""

    reason = "internal"  # each class has its own default

    def __init__(self, message: str = "", reason: Optional[str] = None, **data: Any) -> None:
        super().__init__(message)
        self.reason = self.reason if reason is None else reason
        self.data = data

    def __reduce__(self) -> Tuple[Any, ...]:
        """For pickle, which a pool of processes uses to return errors."""
        args = (str(self),) if isinstance(self, ArgumentError) else (str(self), self.reason)
        return type(self), args, vars(self)

    @property
    def holder(self) -> Optional[Json]:
        """The holder of a lock that was refused, if it is known: host, user, pid, held_ms, and
        possibly command and note."""
        return self.data.get("holder")


class BusyError(Error):
    """The key was taken, whether or not the request has waited for it."""

    reason = "held"


class HeldError(BusyError):
    """The lock is held, and the request does not wait."""


class WaitTimeoutError(BusyError, TimeoutError):
    """The lock did not become free in time."""

    reason = "timeout"


class DeadlockError(WaitTimeoutError):
    """A request waits for a lock that its own thread or task holds."""


class NotHeldError(Error):
    """The lock is not held. data["why"] has the cause."""

    reason = "not_held"

    def __init__(self, message: str = "", reason: Optional[str] = None, **data: Any) -> None:
        if reason is None:
            data.setdefault("why", "unknown")
        super().__init__(message, reason, **data)


class LostError(NotHeldError):
    """The lock was taken away from its holder. data["why"] has the cause."""


class UnavailableError(Error, ConnectionError):
    """There is no daemon, or it cannot reach Redis."""

    reason = "unavailable"


class DeniedError(Error, PermissionError):
    """This user is not allowed to do that."""

    reason = "denied"


class ArgumentError(Error, TypeError, ValueError):
    """An argument is invalid, and nothing was sent."""

    def __init__(self, message: str = "") -> None:
        super().__init__(message, "invalid_params")


_CLASSES: Dict[str, Type[Error]] = {
    "held": HeldError,
    "timeout": WaitTimeoutError,
    "not_held": NotHeldError,
    "unavailable": UnavailableError,
    "disconnected": UnavailableError,
    "denied": DeniedError,
}


def _quote(key: str) -> str:
    text = json.dumps(key, ensure_ascii=False)
    return _NOT_PRINTABLE.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def with_keys(message: str, keys: Sequence[str]) -> str:
    """Returns the message with ` [key "a"]` or ` [keys "a", "b"]` at its end, unless it already
    quotes the keys."""
    names = [_quote(key) for key in keys[:_KEYS_SHOWN_MAX]]
    if all(name in message for name in names):
        return message
    if len(keys) > _KEYS_SHOWN_MAX:
        names.append(f"and {len(keys) - _KEYS_SHOWN_MAX} more")
    return f"{message} [{'key' if len(keys) == 1 else 'keys'} {', '.join(names)}]"


def name_keys(error: Error, keys: Sequence[str]) -> Error:
    """Adds the keys to the error's message and data, and returns it. This can be repeated. An error
    about an invalid argument names only that argument, which might be a key of any size."""
    if not keys or error.reason == "invalid_params":
        return error
    error.args = (with_keys(str(error), keys),)
    error.data.setdefault("key", keys[0])
    return error


def failure(message: str, reason: str, **data: Any) -> Json:
    """Returns an error of the library in the form of a reply."""
    return {"error": {"message": message, "data": {**data, "reason": reason}}}


def details_of(reply: Json) -> Json:
    """Returns the `data` of an error, or an empty dictionary for a result."""
    details: Json = reply["error"]["data"] if "error" in reply else {}
    return details


def error_of(reply: Json) -> Error:
    data = dict(details_of(reply))
    reason = data.pop("reason")
    message = reply["error"]["message"]
    holder = data.get("holder") or {}
    if "last_error" in data:
        message += f": {data['last_error']}"
    elif "user" in holder:
        process = f"pid {holder['pid']} of " if "pid" in holder else ""
        message += f" ({process}{holder['user']} on {holder['host']})"
    return _CLASSES.get(reason, Error)(message, reason, **data)
