# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Watch class."""

import asyncio
import time
from typing import Optional

from rlock import _timing
from rlock._client import Client, default_client
from rlock._errors import Json, UnavailableError
from rlock._session import Session, State


class Watch:
    """Iterates over the holders of a key on any host: the present one, and then each new one.

        for holder in rlock.watch("leader"):           # never ends
        async for holder in rlock.watch("leader"):     # the same in asyncio

    A holder is a dictionary with host, pid, user, fence and note, as far as they are known, or None
    if nobody holds the key. After its first value, the iterator waits through any outage of Redis
    or the daemon. Before that, and if the client is closed, it raises UnavailableError.
    """

    def __init__(self, key: str, client: Optional[Client] = None) -> None:
        self._params: Json = {"key": key, "wait_ms": 60_000}  # then the iterator asks again
        self._client = client
        self._holder: Optional[Json] = None

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Optional[Json]:
        client = self._client or default_client()
        session = client._open().session
        while True:
            try:
                if self._update(client.call("watch", **self._params)):
                    return self._holder
            except UnavailableError:
                if self._can_retry(session):
                    time.sleep(_timing.WATCH_RETRY)
                if not self._can_retry(session):  # the client might have been closed meanwhile
                    raise

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> Optional[Json]:
        client = self._client or default_client()
        session = client._open().session
        while True:
            try:
                if self._update(await client.call_async("watch", **self._params)):
                    return self._holder
            except UnavailableError:
                if self._can_retry(session):
                    await asyncio.sleep(_timing.WATCH_RETRY)
                if not self._can_retry(session):
                    raise

    def _update(self, result: Json) -> bool:
        """Returns whether the holder has changed."""
        has_changed: bool = result["seen"] != self._params.get("seen")
        self._holder = result["holder"]
        self._params["seen"] = result["seen"]
        return has_changed

    def _can_retry(self, session: Session) -> bool:
        return "seen" in self._params and session.state is State.OPEN
