# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The requests of call(), which can have any method and parameters."""

import math
from typing import Dict, List, Optional

from rlock import _timing
from rlock._errors import Json, details_of
from rlock._requests import Daemon, LockRequest, Request, Unlock

_REPEATABLE = ("doctor", "history", "inspect", "list", "ping", "refresh", "stats", "watch")


class CallLocks:
    """The locks that calls have acquired in a session. The program knows them by their keys."""

    def __init__(self) -> None:
        self.fences: Dict[str, int] = {}  # of the locks that are held
        self.lost_ids: Dict[str, int] = {}  # of the lost locks that are not yet unlocked

    def forget(self, key: str, fence: Optional[int]) -> None:
        """Removes a lock, unless its key has a newer grant."""
        if self.fences.get(key) == fence:
            self.fences.pop(key, None)

    def on_lost(self, params: Json) -> None:
        if self.fences.get(params["key"]) == params["fence"]:
            self.lost_ids[params["key"]] = params["lock"]
            self.forget(params["key"], params["fence"])

    def prepare(self, method: str, params: Json) -> List[Request]:
        """Returns the requests for a call. The last one has its result."""
        if method in ("lock", "try_lock"):
            # Without the unlock, the request would wait for the lease of the lost lock to expire.
            lost = [self.lost_ids.pop(key) for key in _keys(params) if key in self.lost_ids]
            return [*(Unlock({"lock": each}) for each in lost), _LockCall(method, params, self)]
        if method == "unlock" and not params.get("token"):
            return [_UnlockCall(params, self)]
        return [_Call(method, params)]


def undo_detached(reply: Json) -> List[Unlock]:
    """Returns the requests that release a detached lock, if the reply grants one."""
    result = reply.get("result")
    if not isinstance(result, dict) or "token" not in result:
        return []
    return [Unlock({"key": grant["key"], "token": result["token"]}) for grant in _grants(reply)]


def _keys(params: Json) -> List[str]:
    keys = params.get("keys")
    return list(map(str, keys if isinstance(keys, (list, tuple)) else [params.get("key")]))


def _grants(reply: Json) -> List[Json]:
    if "result" not in reply:
        return []
    grants: List[Json] = reply["result"].get("grants", [reply["result"]])
    return grants


class _Call(Request):
    def __init__(self, method: str, params: Json) -> None:
        super().__init__(method, params)
        self.is_repeatable = method in _REPEATABLE
        wait_ms = params.get("wait_ms") if method == "watch" else 0
        wait = wait_ms / 1000 if isinstance(wait_ms, (int, float)) else math.inf
        self.due = _timing.now() + wait + _timing.GRACE

    def undo(self) -> List[Unlock]:
        is_waiting = self.method == "watch" and self.times_sent > 0
        return [Unlock({"lock": self.id})] if is_waiting else []


class _LockCall(LockRequest):
    def __init__(self, method: str, params: Json, locks: CallLocks) -> None:
        if method == "try_lock" and not params.keys() & {"wait_ms", "retry"}:
            method, params = "lock", {**params, "wait_ms": 0}
        super().__init__(params)
        self.method = method
        self.is_repeatable = not params.get("detached")
        self._locks = locks

    def on_reply(self, reply: Json, daemon: Daemon) -> None:
        if not self.params.get("detached"):
            self._locks.fences.update((grant["key"], grant["fence"]) for grant in _grants(reply))
        self.finish(reply)

    def undo(self) -> List[Unlock]:
        reply = self.reply or {}
        for grant in _grants(reply):
            self._locks.forget(grant["key"], grant["fence"])
        return undo_detached(reply) or super().undo()


class _UnlockCall(_Call):
    """An `unlock` by key. Repeating it as it is could release a later grant of the key."""

    def __init__(self, params: Json, locks: CallLocks) -> None:
        super().__init__("unlock", params)
        self._ending = {key: params.get("fence") or locks.fences.get(key) for key in _keys(params)}
        self._locks = locks

    def on_reply(self, reply: Json, daemon: Daemon) -> None:
        if details_of(reply).get("reason") not in ("invalid_params", "denied"):
            self._forget()
        self.finish(reply)

    def undo(self) -> List[Unlock]:
        self._forget()
        ending = self._ending.items()
        return [Unlock({"key": key, "fence": fence}) for key, fence in ending if fence]

    def _forget(self) -> None:
        for key, fence in self._ending.items():
            self._locks.forget(key, fence)
            self._locks.lost_ids.pop(key, None)
