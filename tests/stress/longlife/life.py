# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The life of two daemons: periods of random use, each followed by an idle day."""

from busy_jobs import BusyJobs
from clock import DAY, HOUR, SECOND
from dice import Dice
from model import State
from operate import Operate
from traces import expect_as_new, find_traces
from use_jobs import UseJobs
from use_locks import UseLocks
from use_queries import UseQueries
from use_schedules import UseSchedules
from use_sessions import UseSessions
from world import World

STEPS_PER_PERIOD = 400

# After a long stride, the daemons need a moment to put each other on the list of hosts again.
REJOIN_SECONDS = 5


class Life:
    def __init__(self, world: World, dice: Dice) -> None:
        self._world = world
        self._dice = dice
        self._operate = Operate(world, dice)
        self._sessions = UseSessions(world, dice)
        self._jobs = UseJobs(world, dice, self._operate)
        self._weights = {}
        for group in (
            self._operate,
            self._sessions,
            self._jobs,
            UseSchedules(world, dice, self._operate, self._jobs),
            BusyJobs(world, dice, self._operate),
            UseLocks(world, dice),
            UseQueries(world, dice),
        ):
            self._weights |= group.weights()
        self.n_steps = 0

        world.settle()
        self._operate.start_all()
        self._idle_day()
        self._new = find_traces(world)

    def live_period(self) -> None:
        world, dice = self._world, self._dice
        dice.begin_period(list(world.ledger.keys.values()))
        self._operate.choose_spared()
        steps = dice.choices(list(self._weights), self._weights.values(), k=STEPS_PER_PERIOD)
        for daemon in world.daemons:
            daemon.clear_log()
            self._operate.reload(daemon)
        for step in steps:
            self.n_steps += 1
            world.note(f"--- step {self.n_steps}: {step.__name__}")
            dice.begin_step()
            step()
            if not world.is_settled:
                world.settle()
        self._end_use()
        self._jobs.forget_unused()
        self._idle_day()
        expect_as_new(world, self._new, self._jobs.n_records)

    def end(self) -> None:
        self._jobs.let_expire()
        self._idle_day()
        expect_as_new(self._world, self._new, n_job_records=0)
        for daemon in self._world.daemons:
            self._operate.stop(daemon)

    def _end_use(self) -> None:
        """All clients leave. Detached locks and absent sessions are left to end by themselves,
        except for sessions that last as long as their process."""
        self._world.note("--- all clients leave")
        self._operate.start_all()
        while True:
            lasting = [client for client in self._sessions.clients(State.AWAY) if client.until_exit]
            if lasting:
                self._sessions.end_absence(lasting[0])
            elif clients := self._sessions.clients():
                self._sessions.go(clients[0])
            else:
                return

    def _idle_day(self) -> None:
        world = self._world
        world.note("--- an idle day")
        end, stride = world.clock.now + DAY, SECOND
        while world.clock.now < end:
            world.advance(min(stride, end - world.clock.now))
            stride = min(2 * stride, 3 * HOUR)
        for _ in range(REJOIN_SECONDS):
            world.advance(SECOND)
        for client in self._sessions.clients(State.AWAY):
            self._sessions.come_back(client)  # which must fail
        world.settle()
        for key in world.ledger.keys.values():
            key.longest_ttl = 0
