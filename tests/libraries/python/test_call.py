# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests copies of a Client, and the example of rlock.call() in the package's README."""

import copy
import pickle
import re
import unittest
from pathlib import Path

from stage import Case, rlock, run_program, state

README = Path(__file__).parents[3] / "proto/python/README.md"


class Copies(Case):
    def test_a_copy_of_a_used_client_has_its_own_locks(self) -> None:
        client = self.open_client()
        with rlock.lock("k", client=client) as lock:
            for make in (copy.copy, copy.deepcopy, lambda old: pickle.loads(pickle.dumps(old))):
                other = make(client)
                self.assertEqual(other.path, client.path)
                other.call("lock", key="other")
                other.close()
                self.assertEqual((lock.valid(), state(), state("other")), (True, "held", "free"))


class Detached(Case):
    def test_another_program_of_the_same_user_releases_the_lock(self) -> None:
        section = README.read_text("utf-8").split("## Calling other methods")[1]
        acquire, release = re.findall("(?s)```python\n(.*?)```", section)[0].split("\n\n")
        token = run_program(f"import rlock\n{acquire}\nprint(token, end='')", "-B").stdout.decode()
        self.assertEqual(state("deploy"), "held")
        done = run_program(f"import rlock\ntoken = {token!r}\n{release}", "-B")
        self.assertEqual((done.stderr, state("deploy")), (b"", "free"))


if __name__ == "__main__":
    unittest.main()
