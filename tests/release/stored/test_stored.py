# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: test_stored.py FIXTURE [TEST...]

What an earlier release has stored opens whole. Today's daemon also gets each kind of file alone, so
that no other can make up for a reader that is missing. write.py describes the files.
"""

import gzip
import json
import shutil
import sys
import unittest

from past import FIXTURES, HERE, Past, PastHost

FIXTURE = FIXTURES / sys.argv.pop(1)
FACTS = json.loads((FIXTURE / "facts.json").read_text())
JOURNAL = gzip.decompress((FIXTURE / "journal.gz").read_bytes())
JOURNAL_VERSION = JOURNAL[8]  # see struct journal_head
# The same journal after a start of 0.8.0 that has not reached Redis. It has no recovery record.
CONVERTED = FIXTURE / "converted.gz"
LEASE_MS = 3600000


class Stored(Past):
    def restore_journal(self, content=JOURNAL):
        self.journal.touch(mode=0o600)
        self.journal.write_bytes(content)

    def expect_locks(self, host, has_cooldown=True):
        """Another host finds each key locked as it was."""
        fence = host.run("rlock run -q -w 60 fresh -- printenv RLOCK_FENCE")
        self.assertGreater(int(fence), FACTS["fence_of_cooldown"])
        for arguments in ["one", "readers", "--limit 1 few"]:
            host.run(f"rlock run -n {arguments} -- true", 1)
        host.run("rlock run -n --shared readers -- true")
        if has_cooldown:
            self.assertEqual(host.inspect("cooldown")["state"], "resting")
        if FACTS["has_jobs"]:
            self.assertEqual(host.run("rlock run -qE0 --once-per 1d nightly -- echo ran"), "")
            (job,) = json.loads(host.run("rlock jobs --json nightly", 1))["jobs"]
            self.assertEqual(job["state"], "failed")
            self.assertEqual(job["overdue_ms"], 2 * 86400000)
            self.assertEqual(job["last_run"]["exit_status"], 3)
        if FACTS.get("has_pauses"):
            self.expect_records_decide(host)

    def expect_records_decide(self, host: PastHost) -> None:
        """The records have the period's run, a pause, and the end of a cooldown."""
        host.run("redis-cli -s redis.sock del nightly")
        for key in ["nightly", "paused"]:
            host.run(f"rlock run --once-per 1d {key} -- true", 1)
        host.run("rlock jobs --resume paused; rlock run --once-per 1d paused -- true")

    def expect_daemon_continues(self, host, has_cooldown=True):
        """The daemon has its locks in Redis, and knows all about them."""
        other = PastHost(self, "other", self.url, "[session]\njournal = none\n")
        self.expect_locks(other, has_cooldown)
        lock = host.inspect("one")
        self.assertEqual((lock["fence"], lock["holder"]["note"]), (FACTS["fence_of_one"], "a note"))
        if FACTS["has_history"]:
            (grant,) = json.loads(host.run("rlock history --json cooldown"))["grants"]
            self.assertEqual(grant["fence"], FACTS["fence_of_cooldown"])
        # On the lock's own host, the token works only for the user who has written the fixture.
        other.run(f"rlock give one {FACTS['token']}; rlock run -q -w 60 one -- true")
        self.assertNotIn("damaged", (self.directory / "host.conf.log").read_text())

    def remove_wide_windows(self):
        """One writer has asked recoveries to wait for it for longer than its leases last."""
        redis = "redis-cli -s redis.sock"
        for member in self.finish(self.start(f"{redis} zrange rlockd:hosts 0 -1")).splitlines():
            if member and int(member.split()[1]) > LEASE_MS:
                self.finish(self.start(f"{redis} zrem rlockd:hosts '{member}'"))

    def test_keys_in_redis(self):
        shutil.copyfile(FIXTURE / "dump.rdb", self.directory / "redis.rdb")
        self.begin(300)  # the writer's daemon has dropped off the list of hosts
        self.remove_wide_windows()
        self.expect_locks(self.start_host())

    def test_journal(self):
        self.begin(60)
        self.restore_journal()
        # Version 1 has no record for the cooldown of a released lock.
        self.expect_daemon_continues(self.start_host(), has_cooldown=JOURNAL_VERSION > 1)

    def test_journal_with_its_keys(self):
        shutil.copyfile(FIXTURE / "dump.rdb", self.directory / "redis.rdb")
        self.begin(60)
        self.restore_journal()
        self.expect_daemon_continues(self.start_host())

    if CONVERTED.exists():

        def test_journal_that_was_converted_without_redis(self):
            self.begin(120)
            self.restore_journal(gzip.decompress(CONVERTED.read_bytes()))
            self.expect_daemon_continues(self.start_host(), has_cooldown=False)

    if "descriptors" in FACTS:

        def test_state_for_a_replacement(self):
            self.begin(60)
            self.restore_journal()  # a replacement reads only the history from it
            socket = self.directory / "host.sock"
            program = f"python3 {HERE}/predecessor.py {FIXTURE} {socket} {self.journal}"
            self.expect_daemon_continues(self.start_host(program))


if __name__ == "__main__":
    unittest.main()
