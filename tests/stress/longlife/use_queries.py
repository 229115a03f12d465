# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps that only look."""

from finding import expect
from oracle import is_administrator
from steps import Step, Steps


class UseQueries(Steps):
    def weights(self) -> dict[Step, float]:
        return {
            self.inspect: 1,
            self.list: 1,
            self.ask_other_host: 0.5,
            self.ask_holder: 0.5,
            self.history: 1,
            self.watch: 3,
            self.stats: 0.5,
        }

    def inspect(self) -> None:
        key = self.any_key()
        is_held = any(not hold.is_doubtful for hold in key.holds)
        params = self.dice.some(0.5, limit=self.dice.randint(0, 100))
        result = self.world.ask(self.any_client(), "inspect", key=key.name, **params)
        is_held &= any(not hold.is_doubtful for hold in key.holds)
        expect(not is_held or result["state"] != "free", f"inspect calls {key.name} free")

    def list(self) -> None:
        client, dice = self.any_client(), self.dice
        params = dice.some(0.4, prefix=dice.choice(["job/", "p", ""]), limit=dice.randint(1, 5))
        page = self.world.ask(client, "list", **params)
        names = [lock["key"] for lock in page["locks"]]
        while page["next"] is not None:
            page = self.world.ask(client, "list", after=page["next"], **params)
            names += [lock["key"] for lock in page["locks"]]
        expect(names == sorted(set(names)), f"list is out of order: {names}")
        prefix = params.get("prefix", "")
        expect(all(name.startswith(prefix) for name in names), f"list ignores the prefix: {names}")
        for name in client.holds:
            expect(name in names or not name.startswith(prefix), f"list lacks {name}")

    def ask_other_host(self) -> None:
        client = self.any_client()
        others = [daemon for daemon in self.world.daemons if daemon is not client.daemon]
        others = [daemon for daemon in others if daemon.is_up]
        found = self.world.ask(client, "doctor")["others"]
        # Redis can still list a daemon that was killed.
        found = [entry for entry in found if entry.get("error") != "no_answer"]
        expect(len(found) == len(others), f"doctor finds {len(found)} other daemons")
        method = self.dice.choice(["list", "history"])
        for daemon, entry in zip(others, found):
            request = self.world.call(client, method, instance=entry["instance"])
            is_silent = daemon.options["lease.describe"] == "no"
            expect(
                request.error == ("denied" if is_silent else None), f"{request}: {request.error}"
            )

    def ask_holder(self) -> None:
        result = self.world.ask(self.any_client(), "doctor", key=self.any_key().name)
        asked = [entry["instance"] for entry in result["others"]]
        is_right = len(asked) <= 1 and result["server"]["instance"] not in asked
        expect(is_right, f"doctor with a key asks {asked}")

    def history(self) -> None:
        client = self.any_client()
        params = self.dice.some(0.5, key=self.any_key().name, limit=self.dice.randint(1, 1000))
        if self.dice.chance(0.5):
            first = self.world.ask(client, "history", **(params | {"limit": 1}))
            params |= {"before": first["next"]} if first["next"] else {}
        grants = self.world.ask(client, "history", **params)["grants"]
        expect(len(grants) <= params.get("limit", 100), "history exceeds its limit")
        for grant in grants:
            expect(grant["key"] == params.get("key", grant["key"]), "history ignores the key")
            hold = client.holds.get(grant["key"])
            expect(not hold or hold.fence != grant["fence"], f"{hold} has ended, says history")

    def watch(self) -> None:
        """Asks for the holder of a key, and then waits for a change."""
        client, key = self.any_client(), self.any_key()
        seen = self.world.ask(client, "watch", key=key.name)["seen"]
        params = self.dice.some(0.7, wait_ms=self.dice.choice([None, 0, self.dice.duration()]))
        self.world.call(client, "watch", key=key.name, seen=seen, **params)

    def stats(self) -> None:
        client = self.any_client()
        params = self.dice.some(0.4, users=True, prometheus=True, stall=True)
        result = self.world.ask(client, "stats", **params)
        expect(isinstance(result, str) == ("prometheus" in params), "stats has the wrong format")
        if params.keys() == {"users"} and not is_administrator(client):
            uids = [user["uid"] for user in result["users"]]
            expect(uids == [client.uid], f"{client} sees the statistics of the users {uids}")
