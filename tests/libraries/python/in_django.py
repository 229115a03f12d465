# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests rlock.testing in the workers of Django's parallel test runner."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from stage import LONG, rlock

SETTINGS = """
import multiprocessing, rlock.testing

SECRET_KEY = "test"
rlock.testing.enable()
with rlock.lock("migrations"):
    pass
BOTH_WORKERS = multiprocessing.Barrier(2)
"""

# Both workers hold the same key at the same moment, and each of them excludes only itself.
TESTS = f"""
import rlock
from django.conf import settings
from django.test import SimpleTestCase

class Shipping(SimpleTestCase):
    def test(self):
        with rlock.lock("order/1", wait=0):
            settings.BOTH_WORKERS.wait({LONG})
            self.assertFalse(rlock.try_lock("order/1"))

class Refunds(Shipping):
    pass
"""


class Django(unittest.TestCase):
    def test_each_worker_has_its_own_locks(self) -> None:
        with tempfile.TemporaryDirectory() as project:
            Path(project, "settings.py").write_text(SETTINGS)
            Path(project, "test_shop.py").write_text(TESTS)
            package = Path(rlock.__file__).resolve().parents[1]
            done = subprocess.run(
                [sys.executable, *"-B -m django test --settings settings --parallel 2".split()],
                cwd=project,
                env={**os.environ, "PYTHONPATH": str(package)},
                capture_output=True,
                text=True,
                timeout=2 * LONG,
            )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("Ran 2 tests", done.stderr)


if __name__ == "__main__":
    unittest.main()
