# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What becomes of a client's locks and requests when its connection or its daemon ends, and what
a resumed session must still have. An absent client's session must end in time, or last as long as
its process with `until_exit`."""

from clock import NEVER, Clock
from finding import expect
from ledger import Ledger
from model import Client, Json, Request, State


class Sessions:
    def __init__(self, clock: Clock, ledger: Ledger) -> None:
        self._clock = clock
        self._ledger = ledger
        self.clients: list[Client] = []

    def give_up_locks(self, client: Client) -> None:
        client.lost.clear()
        for hold in list(client.holds.values()):
            hold.key.may_run_out(self._clock.now)
            self._ledger.end(hold)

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

    def on_close(self, client: Client) -> None:
        """The client has closed its connection."""
        if client.token is None or client.closes_for_good or client.has_owner_died:
            self.end(client)
        else:
            self.go_away(client)

    def go_away(self, client: Client) -> None:
        client.state = State.AWAY
        client.lost.clear()
        client.left_at = self._clock.now
        grace_end = NEVER if client.until_exit else self._clock.now + client.grace
        client.kept_until = client.gone_by = grace_end
        for request in client.pending.values():
            request.may_get_no_reply |= not request.is_lock or self._is_in_flight(request)
        if client.is_named:
            self._keep_lock_requests(client)

    def _keep_lock_requests(self, client: Client) -> None:
        """Only the requests for locks with an id outlive the connection of a named session."""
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

    def _is_in_flight(self, request: Request) -> bool:
        return request.sent_round == self._ledger.round

    def on_daemon_end(self, client: Client, was_idle: bool) -> None:
        """The client's daemon has stopped or was killed. If it was idle, it has granted nothing
        that a connected client does not know of."""
        is_informed = was_idle and client.state is State.CONNECTED
        if client.token is None or client.has_owner_died:
            if client.token is None:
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
        if not client.is_named:  # otherwise the client sends them again
            client.pending.clear()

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

    def on_resume_refused(self, client: Client) -> None:
        expect(not client.has_certain_locks(), f"the session of {client} is over despite its locks")
        # A restart drops a session without locks.
        expect(
            self._clock.now >= client.kept_until or client.has_outlived_daemon,
            f"the session of {client} is over before the end of its grace or its process",
        )
        client.token = None

    def on_resumed(self, client: Client, result: Json) -> None:
        """Called when the replies and notifications that follow the result have been read."""
        expect(self._clock.now < client.gone_by, f"the session of {client} outlives its grace")
        expect(
            result["session"] == {"token": client.token, "grace_ms": client.grace},
            f"the session of {client} had a grace of {client.grace} ms: {result['session']}",
        )
        resumed = result["resumed"]
        for loss in resumed["lost"]:
            hold = client.holds.get(loss["key"])
            if hold is not None and hold.fence == loss["fence"]:
                self._ledger.lose(hold, loss["reason"])
        self._compare_locks(client, {lock["key"]: lock for lock in resumed["held"]})
        self._compare_requests(client, resumed["waiting"])
        self.on_back(client)

    def on_back(self, client: Client) -> None:
        client.state = State.CONNECTED
        client.kept_until = client.gone_by = NEVER
        client.has_outlived_daemon = False
        client.promised.clear()
        client.unanswered.clear()

    def _compare_locks(self, client: Client, held: dict[str, Json]) -> None:
        for hold in list(client.holds.values()):
            lock = held.get(hold.key.name)
            if lock is not None and lock["fence"] == hold.fence:
                self._ledger.confirm(hold, held.pop(hold.key.name)["valid_until_ms"])
                continue
            # A restart drops the undelivered `lost`, or the reply to an unlock.
            expect(
                hold.is_doubtful and (client.has_outlived_daemon or hold.is_released),
                f"{hold} is neither held nor lost in the resumed session",
            )
            self._ledger.run_out(hold)

        unanswered = client.unanswered + [
            request for request in client.pending.values() if request.may_get_no_reply
        ]
        asked = {key.name for request in unanswered if request.is_lock for key in request.keys}
        for name in held:
            expect(name in asked, f"the resumed session of {client} has {name} without a grant")
        client.surprises = list(held)

    def _compare_requests(self, client: Client, waiting: list[int | str]) -> None:
        for request in list(client.pending.values()):
            if request.id in waiting:
                request.may_get_no_reply = False
                continue
            expect(request.may_get_no_reply, f"{request} neither waits nor has a reply")
            if request.is_lock:  # the reply to any other request can still come
                self.forget(request)
                del client.pending[request.id]
