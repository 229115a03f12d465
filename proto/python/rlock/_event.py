# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""An event that tolerates exceptions from signal handlers."""

import contextlib
import threading
from typing import Callable, List, Optional


class Event(threading.Event):
    """A threading.Event without a mutex. The mutex of the base class stays locked if a signal
    handler raises at the wrong moment of wait(), and the next set() then hangs."""

    def __init__(self) -> None:
        self._flag = False
        self._callbacks: List[Callable[[], None]] = []

    def is_set(self) -> bool:
        return self._flag

    def set(self) -> None:
        self._flag = True
        for callback in self._callbacks.copy():
            callback()

    def clear(self) -> None:
        self._flag = False

    def wait(self, timeout: Optional[float] = None) -> bool:
        gate = threading.Lock()
        gate.acquire()

        def open_gate() -> None:
            with contextlib.suppress(RuntimeError):  # it is open already
                gate.release()

        try:
            self.subscribe(open_gate)
            return gate.acquire(timeout=-1 if timeout is None else max(timeout, 0))
        finally:
            with contextlib.suppress(ValueError):  # subscribe() was interrupted
                self._callbacks.remove(open_gate)

    def subscribe(self, callback: Callable[[], None]) -> None:
        """Calls `callback` at least once when the event is set, in any thread."""
        self._callbacks.append(callback)
        if self._flag:
            callback()
