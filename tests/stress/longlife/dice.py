# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""All random choices that need no knowledge of the world: durations, terms of locks, options."""

import math
import random

from clock import HOUR, MINUTE, SECOND
from model import Client, REST_AFTER_LOSS_MAX_MS, Json, Key
from servers import Options

DURATION_MIN_MS = 500
DURATION_MAX_MS = 5 * HOUR  # a max_hold, a ttl, a grace and a rest in a row end within a day

# The journal keeps the history of ended locks. This many entries fit into a new journal.
HISTORY_MAX = 100

CRON_KEYS = ["cron/a", "cron/b", "cron/c"]  # each belongs to one user
JOB_USER = 61001
PRIVATE_JOB_KEY = "private/payroll"  # if there are rules, only JOB_USER is allowed to lock it
JOB_KEYS = ["scheduled/backup", 'scheduled/"ü" \\', "scheduled/" + "k" * 502, PRIVATE_JOB_KEY]
RULES = (
    "* job/* map/* pool/* with* long/* cron/* busy/* bulk/* scheduled/*",
    f"{JOB_USER} private/*",
)
NOTES = ["", "backup", 'a "quoted" \\ note', "größer als ✓", "x" * 256]


def new_keys() -> list[Key]:
    keys = [Key(f"job/{number}", "exclusive", limit=2) for number in range(10)]
    keys += [Key(f"map/{number}", "shared", limit=3) for number in range(3)]
    keys += [Key(f"pool/{limit}", "semaphore", limit) for limit in (1, 3, 8)]
    keys += [Key(name, "exclusive", limit=2) for name in ("with blank/ü", "long/" + "k" * 300)]
    return keys + [Key(name, "exclusive", limit=1) for name in CRON_KEYS]


class Dice(random.Random):
    """Durations are of the order of `pace`, so that ttls, graces and waits end in any order.
    Clients use `keys`; the fewer these are, the more they compete."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self._seeds = random.Random(seed)
        self.pace = SECOND
        self.keys: list[Key] = []

    def begin_step(self) -> None:
        """Each step has a seed of its own, so a race that ends differently in a repeated run does
        not change the random numbers of all later steps."""
        self.seed(self._seeds.getrandbits(64))

    def begin_period(self, keys: list[Key]) -> None:
        self.begin_step()
        keys = [key for key in keys if key.name not in CRON_KEYS]
        self.keys = self.sample(keys, self.choice([2, 4, 8, len(keys), len(keys)]))
        self.pace = self.choice([3 * SECOND, 30 * SECOND, 5 * MINUTE, HOUR])

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def spread(self, low: float, high: float) -> int:
        """Returns a number between the bounds; all orders of magnitude are equally likely."""
        return int(math.exp(self.uniform(math.log(low), math.log(high))))

    def duration(self) -> int:
        ms = self.spread(self.pace / 5, self.pace * 10)
        return max(DURATION_MIN_MS, min(ms, DURATION_MAX_MS))

    def some(self, probability: float, **params: object) -> Json:
        return {name: value for name, value in params.items() if self.chance(probability)}

    def named_hello(self, client: Client) -> Json:
        """Returns parameters for the hello of a named session."""
        params = {"name": client.session_name, "grace_ms": self.duration()}
        params |= self.some(0.15, until_closed=True)
        return params | self.some(0.8, closes_for_good=False)

    def kind(self, key: Key) -> Json:
        mode = key.usual_mode
        if self.chance(0.15):
            mode = self.choice(["exclusive", "shared", "semaphore"])
        if mode == "semaphore":
            return {"limit": key.limit, **self.some(0.4, permits=self.randint(1, key.limit))}
        if mode == "shared":
            return {"mode": "shared"}
        return {**self.some(0.1, mode="exclusive"), **self.some(0.12, at_least_ms=self.duration())}

    def terms(self, keys: list[Key], is_detached: bool = False) -> Json:
        """Returns parameters for try_lock or lock."""
        terms = self.kind(keys[0])
        if len(keys) == 1 and self.chance(0.95):
            terms["key"] = keys[0].name
        else:
            terms["keys"] = [key.name for key in keys]
            if len({key.limit for key in keys}) > 1 and "limit" in terms:
                terms = {"keys": terms["keys"]}
        terms |= self.some(0.6, ttl_ms=self.duration())
        terms |= self.some(0.3, note=self.choice(NOTES), renewed=True, wanted=True)
        terms |= self.some(0.2, max_hold_ms=self.choice([None, self.duration(), self.duration()]))
        terms |= self.some(0.1, auto_refresh=False, fail_fast=True)
        # A try waits for half of this time if the other daemon dies before it has responded.
        terms |= self.some(0.1, attempt_timeout_ms=self.spread(100, 2 * SECOND))
        if is_detached:
            terms |= {"detached": True, "max_hold_ms": self.duration()}
        else:
            terms |= self.some(0.15, lifetime_ms=self.duration())
        return terms

    def waiting(self) -> Json:
        """Returns the parameters that only lock has."""
        retry = self.some(0.6, interval_ms=self.duration(), max=self.choice([None, 0, 3]))
        wait_ms = self.choice([None, 0, self.duration(), self.duration()])
        return self.some(0.7, wait_ms=wait_ms) | self.some(0.15, retry=retry)

    def changes(self, is_detached: bool) -> Json:
        """Returns parameters for refresh."""
        max_hold_ms = self.duration() if is_detached or self.chance(0.7) else None
        changes = self.some(0.35, ttl_ms=self.duration(), note=self.choice(NOTES))
        return changes | self.some(0.7 if is_detached else 0.3, max_hold_ms=max_hold_ms)

    def options(self) -> Options:
        return {
            "lease.ttl": self.duration(),
            "lease.renew_fraction": self.choice([2, 3, 3, 10]),
            "lease.linger": self.choice(["auto", "auto", 0, 200]),
            "lease.describe": self.choice(["holder", "yes", "no"]),
            "lock.wait": self.choice([self.duration(), "forever"]),
            "lock.retry_interval": self.choice([20, 100, SECOND]),
            "lock.max_hold": self.choice(["unlimited", "unlimited", self.duration()]),
            "lock.rest_after_loss": self.choice([0, 0, 0, REST_AFTER_LOSS_MAX_MS]),
            "session.grace_max": self.choice([DURATION_MAX_MS, DURATION_MAX_MS, self.duration()]),
            "log.history": self.choice([0, 10, HISTORY_MAX]),
            "log.grants": self.choice(["yes", "no"]),
            **self.some(0.5, **{"acl.allow": RULES}),
        }
