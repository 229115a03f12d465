# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: write.py OLD_BUILD NAME

Writes fixtures/NAME with the rlockd and rlock in OLD_BUILD. NAME is the commit of that build. A
fixture is written once, when a format gets a new version, and is never changed. Its files are:

    dump.rdb     the keys in Redis, with the record of a job if the writer has jobs
    journal.gz   the journal
    state.gz     the state for a replacement, unless today's daemon does not take over that version
    facts.json   what the test cannot know otherwise, such as tokens
"""

import gzip
import json
import shutil
import signal
import sys
import unittest
from pathlib import Path

from past import BUILD, FIXTURES, Past

# Takes the place of the daemon's program. It agrees to take over, and saves what it inherits.
SUCCESSOR = """
case $3 in
--can-take-over=*) echo "${3#*=}" >version; echo yes ;;
--take-over=*) cat "/proc/$$/fd/${3#*=}" >state; find /proc/$$/fd -type l -printf '%f %l\\n' >fds ;;
esac
"""
# Keeps the name of this machine out of the fixture.
AS_WEB1 = "unshare --map-root-user --uts sh -c 'hostname web1; exec ./rlockd \"$@\"' sh"


class Writer(Past):
    def knows(self, host, command):
        return host.run(f"rlock {command} >/dev/null 2>&1 || echo unknown") == ""

    def acquire_locks(self, host):
        """Returns the facts about them."""
        take = "rlock take --ttl 1h --for 2h"
        token = host.run(f"{take} --note 'a note' one 2>/dev/null").strip()
        host.run(f"{take} --shared readers; {take} --limit 1 few")
        fence = host.run("rlock run --at-least 1h cooldown -- printenv RLOCK_FENCE")
        has_pauses = "--pause" in host.run("rlock jobs --help 2>&1 || true")
        has_jobs = has_pauses or self.knows(host, "jobs")  # with pauses, an empty list fails
        if has_jobs:
            host.run("rlock run --once-per 1d --overdue 2d nightly -- sh -c 'exit 3'", 3)
            host.run("until rlock jobs nightly | grep -q exit=3; do sleep 0.1; done")
        if has_pauses:
            host.run("rlock run --once-per 1d paused -- true; rlock jobs --pause paused")
            host.run("rlock end-cooldown paused")
        return {
            "token": token,
            "fence_of_one": host.inspect("one")["fence"],
            "fence_of_cooldown": int(fence),
            "has_history": self.knows(host, "history"),
            "has_jobs": has_jobs,
            "has_pauses": has_pauses,
        }

    def find_descriptors(self):
        """Returns the numbers that the state has for the daemon's files."""
        targets = dict(line.split(" ", 1)[::-1] for line in self.read("fds").splitlines())
        patterns = {"socket": "socket:", "lock": ".sock.lock", "journal": "/journal"}
        return {
            name: int(next(number for target, number in targets.items() if pattern in target))
            for name, pattern in patterns.items()
        }

    def read(self, name):
        return (self.directory / name).read_text()

    def runTest(self):
        old_build, fixture = Path(sys.argv[1]), FIXTURES / sys.argv[2]
        for program in ["rlockd", "rlock"]:
            shutil.copy(old_build / program, self.directory)
        self.begin(0)
        host = self.start_host(AS_WEB1)
        facts = self.acquire_locks(host)

        (self.directory / "rlockd").unlink()
        self.provide("rlockd", SUCCESSOR)
        host.daemon.send_signal(signal.SIGUSR2)
        self.finish(host.daemon)
        host.run("redis-cli -s redis.sock save")

        fixture.mkdir(parents=True)
        shutil.copy(self.directory / "redis.rdb", fixture / "dump.rdb")
        files = {"journal.gz": self.journal}
        if host.run(f"{BUILD}/rlockd -c host.conf --can-take-over={self.read('version')}"):
            files["state.gz"] = self.directory / "state"
            facts["descriptors"] = self.find_descriptors()
        for name, path in files.items():
            (fixture / name).write_bytes(gzip.compress(path.read_bytes(), mtime=0))
        (fixture / "facts.json").write_text(json.dumps(facts, indent=2) + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.exit(not unittest.TextTestRunner().run(Writer()).wasSuccessful())
