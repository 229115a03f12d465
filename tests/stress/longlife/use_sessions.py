# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps by which clients come, go and return."""

from audit import audit
from connection import Owner
from finding import expect
from model import Client, State
from steps import Step, Steps

CLIENTS_USUAL = 12


class UseSessions(Steps):
    def weights(self) -> dict[Step, float]:
        return {self.come_or_go: 8, self.change_grace: 3, self.resume: 4, self.move: 0.5}

    def come_or_go(self) -> None:
        clients = self.clients()
        if len(clients) <= self.dice.randint(0, 2 * CLIENTS_USUAL):
            self.new_client()
            return
        for client in self.dice.sample(clients, max(1, (len(clients) - CLIENTS_USUAL) // 4)):
            self.go(client)

    def go(self, client: Client) -> None:
        """The client leaves in one of the possible ways."""
        world, dice = self.world, self.dice
        if client.owner is not None and dice.chance(0.7):
            self._kill_owner(client)
        elif dice.chance(0.25):
            self.say_bye(client)
        elif not client.is_named and dice.chance(0.3):
            world.note(f"{client} half-closes its connection")
            client.connection.half_close()
            self.leave(client)
        else:
            key = self.any_key()
            if dice.chance(0.2) and not client.wants(key):
                world.send(client, "lock", **dice.terms([key]))  # and does not wait for the reply
            world.hang_up(client)
        world.settle()

    def _kill_owner(self, client: Client) -> None:
        """The process dies while another one still has the descriptor, as a child would."""
        world = self.world
        world.note(f"the process of {client} is killed")
        client.owner.kill()
        client.owner, client.has_owner_died = None, True
        if client.until_closed:
            return
        for request in client.pending.values():
            request.may_get_no_reply = True
        client.state = State.LEAVING
        world.sessions.give_up_locks(client)
        world.wait_until(lambda: client.state is State.GONE, f"{client} outlives its process")

    def change_grace(self) -> None:
        client = self.any_client()
        if client.is_named or not (client.holds or client.pending or client.lost):
            self.world.ask(client, "hello", **self.dice.named_hello(client))

    def resume(self) -> None:
        away = self.clients(State.AWAY)
        for client in self.dice.sample(away, min(len(away), 1 + len(away) // 3)):
            self.end_absence(client)

    def end_absence(self, client: Client) -> None:
        if client.owner is not None and self.dice.chance(0.3):
            self.kill_absent(client)
        else:
            self.come_back(client)

    def kill_absent(self, client: Client) -> None:
        """The locks of the session must end before any time passes."""
        self.world.note(f"the process of {client} is killed")
        self.world.sessions.end(client)
        audit(self.world, client.daemon)

    def move(self) -> None:
        """A client resumes its session while the old connection is still open."""
        client = self.any_client()
        if not client.is_named or client.has_owner_died:
            return
        old = self.world.unlisten(client)
        self.world.sessions.go_away(client)
        self.come_back(client)
        old.close()

    def come_back(self, client: Client) -> None:
        world, old_owner = self.world, client.owner
        world.connect(client, has_owner=self.dice.chance(0.15))
        client.until_closed = client.closes_for_good = False
        self._repeat_requests(client, old_owner)

    def _repeat_requests(self, client: Client, old_owner: Owner | None) -> None:
        """The client sends hello and its open requests, without waiting."""
        world = self.world
        is_over = world.clock.now >= client.gone_by
        waiting = list(client.pending.values())
        world.send(client, "hello", **self.dice.named_hello(client))
        # A session keeps until_exit, but this one might have ended and begun anew.
        if client.until_exit and not client.has_certain_locks():
            world.notify(client, "hello", until_exit=True)
        released = {hold.lock_id for hold in client.holds.values() if hold.is_released}
        held = [world.repeat(lock) for lock in client.locks.values() if lock.id not in released]
        for request in waiting:
            world.repeat_pending(request)
        world.settle()
        if old_owner is not None:
            old_owner.kill()
        ended = [*released, *(request.id for request in held if request.error)]
        world.finish([world.send(client, "unlock", lock=lock_id) for lock_id in ended])
        world.sessions.on_back(client)
        if is_over:
            expect(not client.pending and not client.locks, f"{client} outlives its grace")
            self.say_bye(client)
            return
        for request in waiting:
            if request.error == "not_held":
                world.finish([world.ask_anew(request)])
