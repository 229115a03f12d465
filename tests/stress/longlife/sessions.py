# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What becomes of a client's locks and requests when its connection or its daemon ends. An absent
client's session must end in time, or last as long as its process with `until_exit`."""

from clock import NEVER, Clock
from ledger import Ledger
from model import Client, Request, State


class Sessions:
    def __init__(self, clock: Clock, ledger: Ledger) -> None:
        self._clock = clock
        self._ledger = ledger
        self.clients: list[Client] = []

    def give_up_locks(self, client: Client) -> None:
        client.lost.clear()
        for hold in list(client.holds.values()):
            self._ledger.leave(hold, client.daemon.is_up and client.state is not State.AWAY)

    def end(self, client: Client) -> None:
        self.give_up_locks(client)
        for request in [*client.pending.values(), *client.unanswered]:
            self.forget(request)
        client.pending.clear()
        client.promised.clear()
        client.state = State.GONE
        self.clients.remove(client)
        if client.owner is not None:
            client.owner.kill()
            client.owner = None

    def forget(self, request: Request) -> None:
        """The request might have been granted without the client's knowledge."""
        if request.is_lock:
            now = self._clock.now
            held_ms = request.max_hold if request.params.get("detached") else 0
            for key in request.keys:
                key.may_run_out(now + held_ms + request.params.get("at_least_ms", 0))
                key.may_run_out(now + request.params.get("lifetime_ms", 0))

    def on_close(self, client: Client) -> None:
        """The client has closed its connection."""
        if not client.is_named or client.closes_for_good or client.has_owner_died:
            self.end(client)
        else:
            self.go_away(client)

    def go_away(self, client: Client) -> None:
        client.state = State.AWAY
        client.lost.clear()
        client.left_at = self._clock.now
        grace_end = NEVER if client.until_exit else self._clock.now + client.grace
        client.kept_until = client.gone_by = grace_end
        self._keep_lock_requests(client)

    def _keep_lock_requests(self, client: Client) -> None:
        """Only the requests for locks with an id outlive the connection."""
        for request in list(client.pending.values()):
            request.may_get_no_reply = True
            if not request.has_lock_id:
                self.forget(request)
                del client.pending[request.id]

    def may_have_dropped(self, request: Request) -> bool:
        """Whether a waiting request can have ended while its client was away."""
        client = request.client
        if client.state is not State.AWAY:
            return False
        return (
            client.has_outlived_daemon
            or self._clock.now > client.left_at
            or request.has_retry_limit  # its last attempt can fail while no time passes
            or any(key.forced_at >= client.left_at for key in request.keys)
        )

    def on_daemon_end(self, client: Client, was_idle: bool) -> None:
        """The client's daemon has stopped or was killed. If it was idle, it has granted nothing
        that a connected client does not know of."""
        is_informed = was_idle and client.state is State.CONNECTED
        if not client.is_named or client.has_owner_died:
            if not client.is_named:
                self._abandon_locks(client)
            self.end(client)
            return
        if client.state is State.CONNECTED:
            self.go_away(client)
            client.promised = [hold for hold in client.holds.values() if not hold.is_released]
        client.gone_by = NEVER
        client.has_outlived_daemon = True
        for request in client.pending.values():
            if request.is_lock and not is_informed:
                self.forget(request)
                client.unanswered.append(request)

    def _abandon_locks(self, client: Client) -> None:
        """The client might work on until valid_until_ms, so nobody else can have the keys."""
        for hold in client.holds.values():
            hold.client = None
            hold.renewed_until = hold.valid_until
            hold.key.may_run_out(self._clock.now)
        client.holds.clear()

    def on_daemon_start(self, client: Client) -> None:
        """The session lasts for its grace or for the validity of its locks, whichever is longer."""
        if not client.until_exit:
            client.gone_by = self._clock.now + max(client.grace, client.longest_ttl)

    def close_round(self) -> None:
        for client in list(self.clients):
            if client.state is State.AWAY and client.daemon.is_up:
                if self._clock.now >= client.gone_by:
                    self.give_up_locks(client)

    def on_back(self, client: Client) -> None:
        client.state = State.CONNECTED
        client.kept_until = client.gone_by = NEVER
        client.has_outlived_daemon = False
        client.promised.clear()
        client.unanswered.clear()
