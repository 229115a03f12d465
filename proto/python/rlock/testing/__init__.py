# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A test double that locks within this process, on any operating system and without a daemon.

    import rlock.testing

    with rlock.testing.enable() as locks:
        locks.make_busy("order/7")
        assert not rlock.try_lock("order/7")

It does not exclude other processes, so never enable it in production. watch() and call() raise
NotImplementedError. A forked child gets an empty double, or that error if its parent held a lock,
until it calls enable().

The double runs in real time, with the daemon's default settings, and has no access rules, limits or
records of jobs. It skips a job for half a period from the start of a run, or of a successful run
with on_success. In an outage, the call of a job fails at once.
"""

import contextlib
from typing import Iterator

from rlock import _client
from rlock._arguments import key_params
from rlock._params import check_params
from rlock.testing._broker import Broker
from rlock.testing._sessions import Sessions

__all__ = ["enable", "Controller"]


class Controller:
    """The result of enable(). As a context manager, it calls disable() at the end of the block."""

    def __init__(self) -> None:
        self._sessions = Sessions()

    def make_busy(self, key: str) -> None:
        """Grants the key to nobody until make_free(), as if another host held it. A request that
        has to wait for it times out within a second, unless it waits FOREVER. Raises HeldError if
        this process holds the key."""
        _check_key(key)
        with self._broker() as broker:
            broker.make_busy(key)

    def make_free(self, key: str) -> None:
        """Ends make_busy() and any cooldown of the key. Its holders in this process keep it."""
        _check_key(key)
        with self._broker() as broker:
            broker.make_free(key)

    def lose(self, key: str) -> None:
        """Takes the key from its holders, like `rlock force-unlock --now`. Raises NotHeldError if
        it has none."""
        _check_key(key)
        with self._broker() as broker:
            broker.force_unlock(key)

    def make_unavailable(self) -> None:
        """Begins an outage. Requests raise UnavailableError within a second, unless they wait
        FOREVER or a holder in this process is in their way. A lock that is held is lost if the
        outage lasts for its ttl."""
        with self._broker() as broker:
            broker.set_available(False)

    def make_available(self) -> None:
        """Ends the outage."""
        with self._broker() as broker:
            broker.set_available(True)

    def disable(self) -> None:
        """Ends all locks and waits of the double. Later requests go to the real daemon."""
        if _client.double is self._sessions:
            _client.double = None
        self._sessions.disable()

    def __enter__(self) -> "Controller":
        return self

    def __exit__(self, *_: object) -> None:
        self.disable()

    @contextlib.contextmanager
    def _broker(self) -> Iterator[Broker]:
        if _client.double is not self._sessions:
            raise RuntimeError("this controller was disabled, or replaced by a later enable()")
        self._sessions.check_fork()
        with self._sessions.broker.mutex:
            yield self._sessions.broker


def _check_key(key: str) -> None:
    check_params(key_params([key]))


def enable() -> Controller:
    """Turns the double on for the whole process, including lock objects, decorators and clients
    that exist already. It begins without locks, and replaces a double that is enabled."""
    controller = Controller()
    previous, _client.double = _client.double, controller._sessions
    if previous is not None:
        previous.disable()
    return controller
