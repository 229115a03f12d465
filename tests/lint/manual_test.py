#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Spoils a copy of the source in one place, and expects the lint of the manual to name it."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
MANUAL = [sys.executable, "-B", "tests/lint/manual.py"]
METRICS = ["tests/lint/metrics.sh"]
NEW_OPTION = 'OPTION(log, colour, YES_NO, x, 0, 1, NOW, "no", "x")\nOPTION(log, level,'

# The lint, the file, the text and its replacement, and what the lint must print.
MISTAKES = [
    (MANUAL, "README.md", "docs/recipes.md", "docs/recipe.md", "docs/recipe.md"),
    (MANUAL, "daemon/docs/guarantees.md", "### The window", "### A window", "#the-window"),
    (MANUAL, "README.md", "[etcd]: ", "[etcd3]: ", "etcd3"),
    (MANUAL, "daemon/config/options.def", "OPTION(log, level,", NEW_OPTION, "log.colour"),
    (MANUAL, "daemon/docs/configuration.md", "| `ttl` | `30s`", "| `ttl` | `20s`", "lease.ttl"),
    (MANUAL, "daemon/docs/configuration.md", "| `grants` |", "| `grant` |", "log.grant"),
    (MANUAL, "proto/cli/syntax/syntax.c", '"--verbose"', '"--chatty"', "--chatty"),
    (MANUAL, "proto/cli/syntax/syntax.c", '"-q"', '"-Q"', "-Q"),
    (MANUAL, "proto/cli/syntax/syntax.c", 'name = "doctor"', 'name = "nurse"', "nurse"),
    (MANUAL, "daemon/main.c", '{"show-config",', '{"dump",', "--dump"),
    (MANUAL, "proto/client/README.md", "`rlock_inherit`", "", "rlock_inherit"),
    (MANUAL, "daemon/docs/recipes.md", "<!-- example: cron -->\n", "", "no name"),
    (MANUAL, "README.md", "## Speed\n", "## Speed\n\n  ```\n  true\n  ```\n", "no name"),
    (MANUAL, "daemon/docs/recipes.md", "example: cron -->", "example: at -->", "example at"),
    (MANUAL, "README.md", "[redis]\n", "[lease]\nprefix = a:\n[redis]\n", "lease.prefix"),
    (METRICS, "daemon/base/stats.def", "STAT(grants,", "STAT(gifts,", "rlockd_gifts_total"),
    (METRICS, "daemon/docs/metrics.md", "`RlockdLate`", "`RlockdSlow`", "RlockdLate"),
]


class TestLint(unittest.TestCase):
    def setUp(self):
        self.copy = Path(tempfile.mkdtemp(prefix="rlockd-manual."))
        self.addCleanup(shutil.rmtree, self.copy)
        for folder in ["conf", "daemon", "proto", "tests"]:
            shutil.copytree(
                TOP / folder, self.copy / folder, ignore=shutil.ignore_patterns("corpus")
            )
        shutil.copy(TOP / "README.md", self.copy)

    def lint(self, command):
        return subprocess.run(command, cwd=self.copy, capture_output=True, text=True)

    def test_each_mistake_is_named(self):
        for command in [MANUAL, METRICS]:
            result = self.lint(command)
            self.assertEqual(result.returncode, 0, result.stderr)
        for command, name, text, replacement, complaint in MISTAKES:
            with self.subTest(complaint):
                path = self.copy / name
                original = path.read_text("utf-8")
                path.write_text(original.replace(text, replacement, 1), "utf-8")
                result = self.lint(command)
                path.write_text(original, "utf-8")
                self.assertEqual(result.returncode, 1)
                self.assertIn(complaint, result.stderr)


unittest.main()
