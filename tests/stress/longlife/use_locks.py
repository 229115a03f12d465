# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps that acquire, refresh and release locks."""

from clock import MINUTE
from dice import CRON_KEYS, DURATION_MAX_MS, NOTES
from finding import Finding, expect
from model import Client, Hold, Json, Key, Request
from oracle import is_administrator
from steps import Step, Steps, user_ids

READERS_MAX = 60  # an audit sees at most 100 holders of a key


class UseLocks(Steps):
    def weights(self) -> dict[Step, float]:
        return {
            self.lock: 16,
            self.lock_detached: 5,
            self.lock_twice: 0.5,
            self.lock_free_key: 3,
            self.unlock: 12,
            self.unlock_without_reply: 1,
            self.unlock_lost: 3,
            self.refresh: 6,
            self.ask_if_held: 1,
            self.many_tasks: 0.3,
            self.use_token: 6,
            self.unlock_token_and_close: 1,
            self.use_stale_fence: 0.5,
            self.set_note_of_other: 0.5,
            self.cancel: 2,
            self.withdraw_grant: 0.5,
            self.force_unlock: 1,
            self.end_any_cooldown: 1,
            self.batch: 2,
            self.cron_job: 3,
            self.many_readers: 0.1,
            self.all_at_once: 2,
        }

    def _pick_keys(self, client: Client, count: int) -> list[Key]:
        keys = [key for key in self.dice.keys if not client.wants(key)]
        if self.dice.chance(0.5):
            keys = [key for key in keys if not key.holds]
        return self.dice.sample(keys, min(count, len(keys)))

    def _send_lock(self, client: Client, is_detached: bool = False) -> list[Request]:
        dice = self.dice
        keys = self._pick_keys(
            client, dice.choice([1, 2, 3] if is_detached else [1, 1, 1, 1, 2, 4])
        )
        if not keys:
            return []
        terms = dice.terms(keys, is_detached)
        if dice.chance(0.3):
            return [self.world.send(client, "try_lock", **terms)]
        return [self.world.send(client, "lock", **terms, **dice.waiting())]

    def _send_unlock(self, client: Client) -> list[Request]:
        dice, holds = self.dice, list(client.holds.values())
        if not holds:
            return []
        if not client.is_named and dice.chance(0.2):
            holds = dice.sample(holds, dice.randint(1, len(holds)))
            return [self.world.send(client, "unlock", keys=[hold.key.name for hold in holds])]
        hold = dice.choice(holds)
        params = self._name_lock(hold)
        if hold.kind.mode == "exclusive":
            params |= dice.some(0.1, at_least_ms=dice.duration())
        params |= dice.some(0.3, exit_status=dice.randint(0, 255), early_reply=dice.chance(0.5))
        return [self.world.send(client, "unlock", **params)]

    def _name_lock(self, hold: Hold) -> Json:
        if hold.lock_id is not None:
            return hold.target
        return hold.target | self.dice.some(0.3, fence=hold.fence)

    def _any_hold(self) -> Hold | None:
        holds = [hold for client in self.clients() for hold in client.holds.values()]
        return self.dice.choice(holds) if holds else None

    def lock(self) -> None:
        self.world.finish(self._send_lock(self.any_client()))

    def lock_detached(self) -> None:
        self.world.finish(self._send_lock(self.any_client(), is_detached=True))

    def lock_twice(self) -> None:
        if hold := self._any_hold():
            request = self.world.call(hold.client, "try_lock", key=hold.key.name)
            error = "held" if hold.client.is_named else "already_held"
            expect(request.error == error, f"{request} is not refused as {error}")

    def lock_free_key(self) -> None:
        client = self.any_client()
        if free := self.world.progress.free_keys():
            key = self.dice.choice(free)
            terms = self.dice.terms([key])
            if self.world.clock.might_be_rejoining(self.world.clock.now):
                terms.pop("attempt_timeout_ms", None)  # it can be shorter than the registration
            request = self.world.call(client, "try_lock", **terms)
            expect(request.result, f"{key.name} is free, but {request} fails: {request.error}")

    def unlock(self) -> None:
        if hold := self._any_hold():
            self.world.finish(self._send_unlock(hold.client))

    def unlock_without_reply(self) -> None:
        if hold := self._any_hold():
            self.world.notify(hold.client, "unlock", **hold.target)

    def unlock_lost(self) -> None:
        for client in self.clients():
            for target in client.lost_locks():
                request = self.world.call(client, "unlock", **target)
                expect(request.error == "not_held", f"{request} releases a lost lock")

    def refresh(self) -> None:
        hold = self._any_hold()
        if hold and (hold.lock_id is None or hold.client.is_whole(hold.lock_id)):
            changes = self.dice.changes(is_detached=False)
            if hold.job is None:
                changes |= self.dice.some(0.15, lifetime_ms=self.dice.duration())
            self.world.call(hold.client, "refresh", **self._name_lock(hold), **changes)

    def ask_if_held(self) -> None:
        locks = [lock for client in self.clients() for lock in client.locks.values()]
        if locks:
            self.world.finish([self.world.repeat(self.dice.choice(locks))])

    def many_tasks(self) -> None:
        """The tasks of one program want the same key, and get it in their order."""
        world, dice = self.world, self.dice
        clients = [client for client in self.clients() if client.is_named]
        free = world.progress.free_keys()
        if not clients or not free:
            return
        client, key = dice.choice(clients), dice.choice(free)
        if not (first := world.call(client, "try_lock", key=key.name)).result:
            raise Finding(f"{key.name} is free, but {first} fails: {first.error}")
        waiting = [world.send(client, "lock", key=key.name) for _ in range(dice.randint(1, 40))]
        for request in [first, *waiting]:
            world.settle()
            expect(request.result, f"{request} is not granted in its turn")
            world.call(client, "unlock", lock=request.id)

    def use_token(self) -> None:
        """Refreshes or releases a detached lock, from a new connection to either host."""
        world, dice = self.world, self.dice
        holds = [hold for hold in world.ledger.holds() if hold.token and hold.daemon.is_up]
        if not holds:
            return
        hold = dice.choice(holds)
        client = world.new_client(self.any_daemon(), hold.uid)
        if dice.chance(0.7):
            changes = dice.changes(is_detached=True)
            world.call(client, "refresh", key=hold.key.name, token=hold.token, **changes)
        elif dice.chance(0.5):
            world.call(client, "unlock", key=hold.key.name, token=hold.token)
        else:
            keys = [other.key.name for other in holds if other.token == hold.token]
            world.call(client, "unlock", keys=keys, token=hold.token)
        world.hang_up(client)

    def unlock_token_and_close(self) -> None:
        """A client releases a detached lock and closes with an unread reply, so the daemon drops
        the request. Nobody else wants the keys and no time passes between the two counts, so no
        other detached lock can end meanwhile."""
        world, dice, daemon = self.world, self.dice, self.any_daemon()
        free = world.progress.free_keys()
        if not free:
            return
        names = [key.name for key in dice.sample(free, min(len(free), dice.randint(1, 3)))]
        client = world.new_client(daemon, self.any_uid())
        lock = world.call(client, "try_lock", keys=names, detached=True, max_hold_ms=MINUTE)
        if lock.result is None:  # the oracle has checked the cause
            world.hang_up(client)
            return
        observer = world.new_administrator(daemon)
        expected = world.ask(observer, "stats")["detached"] - 1

        world.send(client, "ping")
        client.connection.await_input()
        with daemon.process.stopped():
            unlock = world.send(client, "unlock", keys=names, token=lock.result["token"])
            world.hang_up(client)
        for hold in unlock.holds:
            world.ledger.end(hold)
        world.settle()

        found = world.ask(observer, "stats")["detached"]
        expect(found == expected, f"{found} detached locks instead of {expected} after {unlock}")
        world.hang_up(observer)

    def use_stale_fence(self) -> None:
        if hold := self._any_hold():
            method = self.dice.choice(["unlock", "refresh"])
            request = self.world.call(hold.client, method, key=hold.key.name, fence=1)
            expect(request.error == "not_held", f"{request} is accepted with a stale fence")

    def set_note_of_other(self) -> None:
        if hold := self._any_hold():
            client = self.world.new_client(hold.daemon, hold.uid)
            note = self.dice.choice(NOTES)
            self.world.call(client, "refresh", key=hold.key.name, fence=hold.fence, note=note)
            self.world.hang_up(client)

    def cancel(self) -> None:
        waiting = [request for client in self.clients() for request in client.pending.values()]
        waiting = [request for request in waiting if request.due_at > self.world.clock.now]
        waiting = [request for request in waiting if not request.may_get_no_reply]
        if not waiting:
            return
        request = self.dice.choice(waiting)
        request.is_cancelled = True
        if request.client.is_named and self.dice.chance(0.7):
            unlock = self.world.call(request.client, "unlock", lock=request.id)
            result = {"cancelled": False, **(unlock.result or {})}
        else:
            method = self.dice.choice(["cancel", "$/cancelRequest"])
            result = self.world.ask(request.client, method, id=request.id)
        request.due_at = request.sent_at
        self.world.finish([request])
        expect(
            result["cancelled"] == (request.error == "cancelled"),
            f"cancel returns {result}, but the reply to {request} is {request.reply}",
        )

    def withdraw_grant(self) -> None:
        """The program gives up at the instant of its grant, which then leaves no cooldown."""
        world, client = self.world, self.any_client()
        if not (free := world.progress.free_keys()):
            return
        key = self.dice.choice(free)
        rests_until, free_at = key.past.rests_until, key.free_at
        if world.call(client, "try_lock", key=key.name, at_least_ms=self.dice.duration()).result:
            world.call(client, "unlock", **client.holds[key.name].target, had=False)
            key.past, key.free_at = key.past._replace(rests_until=rests_until), free_at
            again = world.call(client, "try_lock", key=key.name)
            expect(again.error != "held", f"{again} is refused after an unused grant")

    def force_unlock(self) -> None:
        client, params = self.any_client(), self.dice.some(0.4, now=True, any_type=True)
        request = self.world.call(client, "force_unlock", key=self.any_key().name, **params)
        allowed = (None, "not_held") if is_administrator(client) else ("denied",)
        expect(request.error in allowed, f"{request} ends with {request.error or 'success'}")

    def end_any_cooldown(self) -> None:
        self.end_cooldown(self.any_client(), self.any_key())

    def batch(self) -> None:
        client, calls = self.any_client(), [("ping", {})]
        if client.is_named:
            return  # its calls would not wait for each other
        for key in self._pick_keys(client, self.dice.randint(1, 4)):
            calls.append(("try_lock", {**self.dice.kind(key), "key": key.name}))
            if self.dice.chance(0.6):
                calls += [("inspect", {"key": key.name}), ("unlock", {"key": key.name})]
        self.world.finish(self.world.send_batch(client, calls))

    def cron_job(self) -> None:
        """A user who is rarely connected runs a job that must not run again for a while."""
        world, dice = self.world, self.dice
        uid, key = dice.choice(list(zip(user_ids(61101, len(CRON_KEYS)), CRON_KEYS)))
        client = world.new_client(self.any_daemon(), uid)
        at_least_ms = dice.spread(10 * MINUTE, DURATION_MAX_MS)
        if world.call(client, "try_lock", key=key, at_least_ms=at_least_ms).result:
            world.call(client, "unlock", key=key)
        self.say_bye(client)

    def many_readers(self) -> None:
        world, dice, daemon = self.world, self.dice, self.any_daemon()
        key = self.any_key()
        if len(world.sessions.clients) > READERS_MAX // 2:
            return
        for _ in range(dice.randint(READERS_MAX // 2, READERS_MAX)):
            client = world.new_client(daemon, self.any_uid())
            world.ask(client, "hello", **dice.named_hello(client))
            world.send(client, "lock", key=key.name, mode="shared", note=dice.choice(NOTES))

    def send_many(self) -> list[Request]:
        """Lets several clients send a request in the same round."""
        clients = [client for client in self.clients() if not client.is_reserved]
        requests = []
        for client in self.dice.sample(clients, min(len(clients), 8)):
            if client.holds and self.dice.chance(0.5):
                requests += self._send_unlock(client)
            else:
                requests += self._send_lock(client)
        return requests

    def all_at_once(self) -> None:
        self.world.finish(self.send_many())
