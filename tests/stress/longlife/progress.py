# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What must happen sooner or later: a request gets its reply, and a free key is granted."""

from collections import Counter

from clock import SECOND, Clock
from finding import expect
from model import Key, Request, State
from oracle import Oracle
from servers import Daemon

# A reply can depend on a chain of short timers: a second attempt, then a question to another host.
# So it is missing only when the clock has moved this often and this far since it was due.
LATE_MOVES = 12
LATE_MS = 5 * SECOND

# A key that was passed on to a host that no longer wants it stays taken for up to a second.
OFFER_MS = 2 * SECOND


class Progress:
    def __init__(self, clock: Clock, oracle: Oracle, daemons: list[Daemon]) -> None:
        self._clock = clock
        self._oracle = oracle
        self._daemons = daemons
        self._late_moves: Counter[Request] = Counter()
        self._stalled_moves: Counter[Key] = Counter()

    def free_keys(self) -> list[Key]:
        """Returns the keys that nobody holds or wants, and that nothing else can keep taken."""
        wanted = self._wanted()
        return [key for key in self._unheld_keys() if key not in wanted]

    def _wanted(self) -> dict[Key, list[Request]]:
        wanted: dict[Key, list[Request]] = {}
        for client in self._oracle.sessions.clients:
            for request in [*client.pending.values(), *client.unanswered]:
                for key in request.keys if request.is_lock else []:
                    wanted.setdefault(key, []).append(request)
        return wanted

    def _unheld_keys(self) -> list[Key]:
        if not all(daemon.is_up for daemon in self._daemons):
            return []  # a daemon that is down can have left leases that no client knows of
        keys = self._oracle.ledger.keys.values()
        return [key for key in keys if not key.holds and self._clock.now > key.free_at + OFFER_MS]

    def after_move(self) -> list[Request]:
        """Call this once after each move of the clock. Returns the requests that are overdue."""
        self._check_waiters()
        now = self._clock.now
        late = [
            request
            for request in self._oracle.pending()
            if now > request.due_at and request.client.connection and not request.may_get_no_reply
        ]
        self._late_moves = Counter({request: self._late_moves[request] + 1 for request in late})
        return [
            request
            for request in late
            if self._late_moves[request] > LATE_MOVES and now > request.due_at + LATE_MS
        ]

    def _check_waiters(self) -> None:
        wanted = self._wanted()
        stalled = [key for key in self._unheld_keys() if self._is_stalled(key, wanted.get(key, []))]
        self._stalled_moves = Counter({key: self._stalled_moves[key] + 1 for key in stalled})
        for key, n_moves in self._stalled_moves.items():
            expect(n_moves <= LATE_MOVES, f"{key.name} is free, but {wanted[key][0]} still waits")

    def _is_stalled(self, key: Key, requests: list[Request]) -> bool:
        """Whether one of the requests should have been granted by now."""
        for request in requests:
            if len(request.keys) > 1 or request.client.state is not State.CONNECTED:
                return False  # it might have the key without having been told
            pause_ms = request.params.get("retry", {}).get("interval_ms", SECOND)
            if self._clock.now <= max(key.free_at, request.sent_at) + pause_ms + LATE_MS:
                return False
        return bool(requests)
