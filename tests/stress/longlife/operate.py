# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Steps of the administrator and of fate: reloads, replacements, restarts, crashes, and time."""

import signal

from audit import audit
from clock import DAY, MINUTE, NEVER, SECOND
from dice import NOTES, Dice
from finding import expect
from ledger import RENEWED_PART
from model import LEAD_MS, Key, State
from oracle import is_administrator
from servers import Daemon
from steps import Step, Steps
from use_locks import UseLocks
from use_sessions import UseSessions
from world import World

STOP_MS = 2 * SECOND  # how long a daemon that stops waits for its holders
START_MS = 1  # no two programs of a daemon start in the same millisecond
STRIDES_MAX = 12
BULK_KEYS = 512
KEYS_PER_REQUEST = 32


class Operate(Steps):
    def __init__(self, world: World, dice: Dice) -> None:
        super().__init__(world, dice)
        self._locks = UseLocks(world, dice)
        self._sessions = UseSessions(world, dice)
        self.spared: list[Daemon] = []

    def weights(self) -> dict[Step, float]:
        return {
            self.tick: 8,
            self.pass_time: 5,
            self.jump: 0.4,
            self.audit: 2,
            self.reload: 0.7,
            self.replace: 0.8,
            self.restart: 0.6,
            self.crash: 1.4,
            self.start_all: 6,
            self.fill_journal: 0.08,
        }

    def choose_spared(self) -> None:
        """Some faults need a long uptime, so a daemon is often neither ended nor replaced."""
        self.spared = [
            daemon
            for daemon in self.world.daemons
            if self.dice.chance(0.7 if daemon in self.spared else 0.25)
        ]

    # Time.

    def tick(self) -> None:
        self.world.advance(self.dice.spread(1, 200))

    def pass_time(self) -> None:
        """Time passes in strides so short that the daemons can renew all leases."""
        left = self.dice.spread(self.dice.pace / 10, self.dice.pace * 2)
        self.world.note(f"{left} ms pass")
        for _ in range(STRIDES_MAX):
            ttl = min((hold.ttl for hold in self.world.ledger.holds()), default=NEVER)
            stride = min(left, int(ttl * RENEWED_PART) - LEAD_MS - 1)
            self.world.advance(stride)
            left -= stride
            if left == 0:
                return

    def jump(self) -> None:
        """Time passes at once, as if all machines had slept."""
        ms = self.dice.spread(SECOND, 3 * DAY) if self.dice.chance(0.5) else self.dice.duration()
        self.world.note(f"all clocks jump by {ms} ms")
        self.world.advance(ms)

    # A daemon that goes on.

    def audit(self) -> None:
        audit(self.world, self.any_daemon())

    def reload(self, daemon: Daemon | None = None) -> None:
        daemon = daemon or self.any_daemon()
        self._configure(daemon)
        self.world.note(f"{daemon} gets SIGHUP")
        daemon.read_log()
        daemon.process.signal(signal.SIGHUP)
        self._await_log(daemon, "reloaded")
        self._check_options(daemon)

    def replace(self) -> None:
        world, client = self.world, self.any_client()
        daemon = client.daemon
        if daemon in self.spared:
            return
        if self.dice.chance(0.3):
            self.replace_by_signal(daemon)
        elif is_administrator(client):
            world.advance(START_MS)
            daemon.read_log()
            world.send(client, "replace").must_succeed = True
            self._await_replacement(daemon)
            world.finish(list(client.pending.values()))
        else:
            request = world.call(client, "replace")
            expect(request.error == "denied", f"{request} is not denied")

    def replace_by_signal(self, daemon: Daemon) -> None:
        self.world.advance(START_MS)
        daemon.read_log()
        self.world.note(f"{daemon} gets SIGUSR2")
        daemon.process.signal(signal.SIGUSR2)
        self._await_replacement(daemon)

    def _await_replacement(self, daemon: Daemon) -> None:
        requests = self._locks.send_many()
        self._await_log(daemon, " serves ")
        self.world.finish(requests)
        audit(self.world, daemon)

    def _configure(self, daemon: Daemon) -> None:
        daemon.configure(self.dice.options())
        self.world.note(f"{daemon} is configured with {daemon.options}")

    def _await_log(self, daemon: Daemon, text: str) -> None:
        log = ""

        def is_logged() -> bool:
            nonlocal log
            log += daemon.read_log()
            has_failed = "the running daemon continues" in log or "nothing changes" in log
            expect(not has_failed, f"{daemon} logs {log}")
            return text in log

        self.world.wait_until(is_logged, f"{daemon} does not log '{text}'")
        self.world.settle()

    def _check_options(self, daemon: Daemon) -> None:
        client = self.world.new_administrator(daemon)
        defaults = self.world.ask(client, "hello")["defaults"]
        expect(defaults["ttl_ms"] == daemon.options["lease.ttl"], f"{daemon} ignores lease.ttl")
        expect(defaults["now_ms"] == self.world.clock.now, f"{daemon} is not in virtual time")
        self.world.hang_up(client)

    # A daemon that ends.

    def restart(self) -> None:
        daemon = self.any_daemon()
        if daemon not in self.spared:
            self.stop(daemon)
            self._start_soon(daemon)

    def crash(self) -> None:
        daemon = self.any_daemon()
        if daemon in self.spared:
            return
        # The next renewal writes the journal anyway. Only a crash before it shows a missed write.
        for step in (self._locks.refresh, self._locks.use_token, self._sessions.change_grace):
            step()
        self.world.settle()
        requests = self._locks.send_many() if self.dice.chance(0.3) else []
        self.kill(daemon)
        self.world.finish(requests)
        self._start_soon(daemon)

    def fill_journal(self) -> None:
        """A session acquires so many locks that the journal has to grow, and releases them."""
        world, daemon = self.world, self.any_daemon()
        names = [f"bulk/{world.ledger.round}/{number:0300}" for number in range(BULK_KEYS)]
        world.ledger.keys |= {name: Key(name, "exclusive", limit=1) for name in names}
        client = world.new_client(daemon, self.any_uid())
        world.ask(client, "hello", **self.dice.named_hello(client))
        for first in range(0, BULK_KEYS, KEYS_PER_REQUEST):
            keys = names[first:][:KEYS_PER_REQUEST]
            world.ask(client, "try_lock", keys=keys, note=max(NOTES, key=len), ttl_ms=MINUTE)
        if daemon not in self.spared and self.dice.chance(0.5):
            self.kill(daemon)
            self.start(daemon)
            self._sessions.come_back(client)
        self.say_bye(client)
        for name in names:
            del world.ledger.keys[name]

    def stop(self, daemon: Daemon) -> None:
        """The daemon must exit with status 0, which also means that it has leaked no memory."""
        world = self.world
        clients = [client for client in self.clients() if client.daemon is daemon]
        world.note(f"{daemon} gets SIGTERM")
        daemon.read_log()
        daemon.is_stopping = True
        daemon.process.signal(signal.SIGTERM)
        self._await_log(daemon, "stopping")
        for client in clients:
            if client.connection is not None and self.dice.chance(0.7):
                for target in client.lost_locks():
                    world.notify(client, "unlock", **target)
        world.settle()
        if daemon.process is not None:
            world.advance(STOP_MS)
        world.wait_until(lambda: daemon.process is None, f"{daemon} does not stop")
        self._on_end(daemon, was_idle=True)

    def kill(self, daemon: Daemon) -> None:
        was_idle = self.world.is_settled
        self.world.note(f"{daemon} gets SIGKILL")
        daemon.process.kill()
        self.world.oracle.crashed_at = self.world.clock.now
        daemon.process = None
        self.world.read()
        self._on_end(daemon, was_idle)

    def _on_end(self, daemon: Daemon, was_idle: bool) -> None:
        for client in list(self.world.sessions.clients):
            if client.daemon is daemon:
                self.world.sessions.on_daemon_end(client, was_idle)
        self.world.oracle.ledger.on_daemon_end(daemon)
        self.world.settle()

    def _start_soon(self, daemon: Daemon) -> None:
        """Sometimes the other daemon goes on alone for some steps."""
        if any(other.is_up for other in self.world.daemons) and self.dice.chance(0.25):
            return
        if self.dice.chance(0.5):
            self.world.advance(self.dice.spread(1, self.dice.pace))
        self.start(daemon)
        for client in self.clients(State.AWAY):
            if client.daemon is daemon and self.dice.chance(0.7):
                self._sessions.come_back(client)

    def start(self, daemon: Daemon) -> None:
        world = self.world
        if not daemon.options or self.dice.chance(0.3):
            self._configure(daemon)
        world.advance(START_MS)
        world.note(f"{daemon} starts")
        daemon.start(world.clock)
        for client in world.sessions.clients:
            if client.daemon is daemon:
                world.sessions.on_daemon_start(client)
        world.settle()
        self._check_options(daemon)
        audit(world, daemon)

    def start_all(self) -> None:
        for daemon in self.world.daemons:
            if daemon.process is None:
                self.start(daemon)
