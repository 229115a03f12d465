# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The common part of all groups of random steps."""

import os
from typing import Callable

from dice import Dice
from finding import expect
from model import Client, Key, Request, State
from oracle import is_administrator
from servers import Daemon
from world import World

Step = Callable[[], None]

WATCH_STRIDES_MS = [2**power for power in range(10)]  # about a second in all


def user_ids(first: int, count: int) -> list[int]:
    """Only root can connect as other users."""
    return list(range(first, first + count)) if os.getuid() == 0 else [os.getuid()]


class Steps:
    """A step does nothing if the world is not in a state in which it makes sense."""

    def __init__(self, world: World, dice: Dice) -> None:
        self.world = world
        self.dice = dice

    def weights(self) -> dict[Step, float]:
        """Returns the steps, and how often each is taken relative to those of all groups."""
        raise NotImplementedError

    def clients(self, state: State = State.CONNECTED) -> list[Client]:
        clients = self.world.sessions.clients
        return [client for client in clients if client.state is state and client.daemon.is_up]

    def any_daemon(self) -> Daemon:
        return self.dice.choice([daemon for daemon in self.world.daemons if daemon.is_up])

    def any_uid(self) -> int:
        return self.dice.choice([os.getuid(), *user_ids(61001, 3)])

    def any_key(self) -> Key:
        return self.dice.choice(self.dice.keys)

    def any_client(self) -> Client:
        clients = self.clients()
        return self.dice.choice(clients) if clients else self.new_client()

    def new_client(self, daemon: Daemon | None = None) -> Client:
        dice = self.dice
        client = self.world.new_client(
            daemon or self.any_daemon(), self.any_uid(), dice.chance(0.15)
        )
        params = dice.some(0.15, until_closed=True, closes_for_good=True, until_exit=True)
        params |= dice.some(0.15, exiting=True)
        params |= dice.some(0.15, leftover_pid=4711, leftover_command="sleep 600")
        if dice.chance(0.7):
            params |= dice.named_hello(client)
        if params:
            self.world.ask(client, "hello", **params)
        if client.is_named and dice.chance(0.3):
            self.keep_until_exit(client)
        return client

    def keep_until_exit(self, client: Client) -> None:
        """Sends a second hello without an id, as the libraries do."""
        self.world.notify(client, "hello", until_exit=True)
        self.world.settle()

    def end_cooldown(self, client: Client, key: Key) -> Request:
        """Unlike another force_unlock, this excuses no loss of a lock."""
        world, params = self.world, self.dice.some(0.3, now=True, any_type=True)
        rests_until, ended_at = key.past.rests_until, key.cooldown_ended_at
        # A waiting request can be granted before the reply, so a failure must undo this.
        key.past, key.cooldown_ended_at = key.past._replace(rests_until=0), world.clock.now
        request = world.call(client, "force_unlock", key=key.name, only_cooldown=True, **params)
        if request.error is not None:
            key.past = key.past._replace(rests_until=max(key.past.rests_until, rests_until))
            key.cooldown_ended_at = ended_at
        allowed = (None, "not_held") if is_administrator(client) else ("denied",)
        expect(request.error in allowed, f"{request} ends with {request.error or 'success'}")
        return request

    def say_bye(self, client: Client) -> None:
        self.world.send(client, "bye")
        self.leave(client)

    def leave(self, client: Client) -> None:
        """The daemon must answer all requests of the client, and then close the connection."""
        self.world.sessions.give_up_locks(client)
        client.state = State.LEAVING
        for request in client.pending.values():
            request.due_at = request.sent_at
        self.world.finish(list(client.pending.values()))
        # A watch from an earlier connection can still wait for the next query of its key.
        for stride in WATCH_STRIDES_MS:
            if any(request.method == "watch" for request in client.pending.values()):
                self.world.advance(stride)
        self.world.wait_until(lambda: client.state is State.GONE, f"{client} stays connected")
