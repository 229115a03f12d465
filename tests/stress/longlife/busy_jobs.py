# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A job that holds a lock, and is too busy to notice that its daemon restarts.

Other clients stay away after a restart by chance. This step makes sure that the silence outlasts
the grace, and that another client wants the key meanwhile. The ledger and the audit judge it.
"""

from audit import audit
from clock import SECOND
from dice import Dice
from finding import expect
from ledger import RENEWED_PART
from model import LEAD_MS, REST_AFTER_LOSS_MAX_MS, Client, Hold, Key, Request, State
from operate import Operate
from steps import Step, Steps
from use_sessions import UseSessions
from world import World

TTL_MIN_MS = 10 * SECOND  # the lease survives the time that a daemon needs to stop
INTERRUPTIONS_MAX = 3


class BusyJobs(Steps):
    def __init__(self, world: World, dice: Dice, operate: Operate) -> None:
        super().__init__(world, dice)
        self._operate = operate
        self._sessions = UseSessions(world, dice)

    def weights(self) -> dict[Step, float]:
        return {self.busy_job: 0.5}

    def busy_job(self) -> None:
        world, dice, daemon = self.world, self.dice, self.any_daemon()
        if daemon in self._operate.spared:
            return
        self._operate.start_all()
        key = Key(f"busy/{world.ledger.round}", "exclusive", limit=1)  # no other step uses it
        world.ledger.keys[key.name] = key
        job = world.new_client(daemon, self.any_uid(), has_owner=True)
        hold = self._begin(job, key)
        if dice.chance(0.5):
            self._pass_until(hold, world.clock.now + dice.randint(1, hold.ttl))

        self._restart(job)
        for _ in range(dice.randrange(INTERRUPTIONS_MAX)):
            self._stay_silent(hold, world.clock.now + dice.spread(1, hold.ttl))
            if dice.chance(0.5):
                self._operate.replace_by_signal(daemon)
            else:
                self._restart(job)
        self._stay_silent(hold, hold.valid_until - 1)
        if job.until_exit or dice.chance(0.7):
            self._stay_silent(hold, world.clock.now + max(job.grace, hold.ttl))

        self._end(job, hold)
        del world.ledger.keys[key.name]

    def _begin(self, job: Client, key: Key) -> Hold:
        world, dice = self.world, self.dice
        ttl = max(dice.duration(), TTL_MIN_MS)
        grace = dice.spread(ttl / 20, 2 * ttl)
        params = dice.some(0.5, closes_for_good=False)
        world.ask(job, "hello", name=job.session_name, grace_ms=grace, **params)
        if dice.chance(0.5):
            self.keep_until_exit(job)
        terms = dice.choice([{}, {}, {"mode": "shared"}, {"limit": key.limit}])
        terms |= {"ttl_ms": ttl, "max_hold_ms": None, **dice.some(0.5, renewed=True)}
        terms |= dice.some(0.15, auto_refresh=False, max_hold_ms=dice.randint(SECOND, 2 * ttl))
        world.ask(job, "try_lock", key=key.name, **terms)
        return job.holds[key.name]

    def _restart(self, job: Client) -> None:
        if self.dice.chance(0.5):
            self._operate.stop(job.daemon)
        else:
            self._operate.kill(job.daemon)
        self._operate.start(job.daemon)

    def _pass_until(self, hold: Hold, end: int) -> None:
        """Time passes in strides that let the daemon renew this lease."""
        stride = int(hold.ttl * RENEWED_PART) - LEAD_MS - 1
        while self.world.clock.now < end:
            self.world.advance(min(stride, end - self.world.clock.now))

    def _stay_silent(self, hold: Hold, end: int) -> None:
        self.world.note(f"{hold.client} stays silent until {end}")
        self._pass_until(hold, end)
        self._try_as_rival(hold.key)
        audit(self.world, hold.daemon)

    def _try_as_rival(self, key: Key) -> Request:
        rival = self.world.new_client(self.any_daemon(), self.any_uid())
        request = self.world.call(rival, "try_lock", key=key.name)
        self.say_bye(rival)
        return request

    def _end(self, job: Client, hold: Hold) -> None:
        """The job returns or is killed. The key must be free then, or earlier if the session is
        over."""
        if not job.holds:
            self._expect_free(hold, may_rest=True)
        may_rest = not job.has_certain_locks() or job.daemon.options["lock.rest_after_loss"] != 0
        if self.dice.chance(0.5):
            self._sessions.kill_absent(job)
        else:
            self._sessions.come_back(job)
            if job.state is State.CONNECTED:
                self.say_bye(job)
        self._expect_free(hold, may_rest)

    def _expect_free(self, hold: Hold, may_rest: bool) -> None:
        key = hold.key
        if not hold.auto_refresh or hold.hold_until <= self.world.clock.now:
            return  # a lock that ends by its own terms leaves its lease to expire
        if may_rest:
            self.world.advance(REST_AFTER_LOSS_MAX_MS * 11 // 10)
        request = self._try_as_rival(key)
        expect(request.result, f"{key.name} is free, but {request} fails: {request.error}")
