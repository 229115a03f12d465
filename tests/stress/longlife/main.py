# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The long-life test: two real daemons and a real Redis in seeded random use, in virtual time.
No check depends on the machine's speed.

Clients use every method and parameter at random, and the test fails if one is never used. They run
as seven users if the test runs as root. The daemons are reloaded, replaced, restarted and killed.
The test deletes the records and cooldowns of jobs, but does not disturb held locks in Redis or the
connections to it; `make soak` and `make failovers` do. An assertion, a sanitizer's report or a leak
is a finding. The other checks are in oracle.py, progress.py, ledger.py, sessions.py, audit.py,
job_ledger.py, use_schedules.py and traces.py."""

import argparse
import os
import random
import shutil
import sys
import tempfile
import time
import traceback
from pathlib import Path

from clock import DAY
from dice import Dice, new_keys
from finding import Finding, expect
from life import Life
from protocol import methods_and_parameters
from world import World

# However slow the machine is, a run has this many steps.
STEPS_MIN = 4000

# After this many steps, a method or parameter that was never used is not bad luck.
STEPS_TO_USE_ALL = 20000

# Fencing tokens follow the wall clock and last until 2054. So a long run begins a new life, with
# new servers and today's date, at this age.
AGE_MAX = 5 * 365 * DAY

TRACE_LINES_SHOWN = 40
LOG_LINES_SHOWN = 30
LINE_SHOWN_MAX = 300


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=1, help="how long to run, in real time")
    parser.add_argument("--seed", type=int, default=random.randrange(1, 10**6))
    parser.add_argument("build", type=Path, help="has rlockd and preload/clock.so")
    return parser.parse_args()


def live(world: World, dice: Dice, deadline: float) -> None:
    life = Life(world, dice)
    while life.n_steps < STEPS_MIN or (time.monotonic() < deadline and world.clock.now < AGE_MAX):
        life.live_period()
    while methods_and_parameters() - world.used and life.n_steps < STEPS_TO_USE_ALL:
        life.live_period()
    life.end()
    unused = sorted(methods_and_parameters() - world.used)
    expect(not unused, f"the test never uses {', '.join(unused)}")
    print(
        f"longlife: {life.n_steps} steps, {world.ledger.n_grants} grants,"
        f" {world.clock.now // DAY} days: no finding",
        flush=True,
    )


def report(world: World, directory: Path) -> None:
    """Prints the end of the logs and the last steps, and saves many more steps."""
    for daemon in world.daemons:
        if daemon.log.exists():
            print(f"\nThe log of {daemon} ends with:")
            print(*daemon.log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:], sep="\n")
    print("\nThe last steps, with the virtual time in milliseconds:")
    for line in list(world.trace)[-TRACE_LINES_SHOWN:]:
        print(line[:LINE_SHOWN_MAX])
    (directory / "steps").write_text("\n".join(world.trace) + "\n", encoding="utf-8")
    if world.redis.process.status is None:
        commands = world.redis.last_commands()
        (directory / "commands").write_text("\n".join(commands) + "\n", encoding="utf-8")
    print(f"\nEarlier steps, Redis's last commands, the logs and the journals are in {directory}")


def main() -> int:
    arguments = parse_arguments()
    started = time.monotonic()
    deadline = started + 60 * arguments.minutes
    dice = Dice(arguments.seed)
    print(f"longlife: seed {arguments.seed}", flush=True)
    if os.getuid() != 0:
        print("longlife: all clients have the same user, because several users need root")
    while True:
        directory = Path(tempfile.mkdtemp(prefix="longlife-"))
        directory.chmod(0o755)
        world = World(arguments.build.resolve(), directory, new_keys())
        try:
            live(world, dice, deadline)
        except Exception as error:
            report(world, directory)
            if not isinstance(error, Finding):
                traceback.print_exc(file=sys.stdout)
            print(f"longlife: FINDING after {time.monotonic() - started:.0f} s: {error}")
            print(
                f"To repeat it: make longlife MINUTES={arguments.minutes:g} SEED={arguments.seed}"
            )
            return 1
        finally:
            world.close()
        shutil.rmtree(directory)
        if time.monotonic() >= deadline:
            return 0


if __name__ == "__main__":
    sys.exit(main())
