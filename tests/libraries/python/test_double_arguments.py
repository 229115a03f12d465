# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that each argument of rlock.testing is obeyed. tests/lint/arguments.py reads the lines that
begin with "Effect of"."""

import unittest

from stage import rlock

import rlock.testing


class Arguments(unittest.TestCase):
    def setUp(self):
        self.locks = rlock.testing.enable()
        self.addCleanup(self.locks.disable)

    # Effect of testing.Controller.make_busy(key)
    # Effect of testing.Controller.make_free(key)
    def test_busy_and_free(self):
        self.locks.make_busy("a")
        self.locks.make_busy("b")
        self.locks.make_free("b")
        self.assertEqual([bool(rlock.try_lock(key)) for key in "abc"], [False, True, True])
        self.assertRaises(rlock.HeldError, self.locks.make_busy, "c")

    # Effect of testing.Controller.lose(key)
    def test_lose(self):
        held = [rlock.try_lock(key) for key in "ab"]
        self.locks.lose("a")
        self.assertEqual([lock.valid() for lock in held], [False, True])

    def test_a_key_must_be_valid(self):
        for act in (self.locks.make_busy, self.locks.make_free, self.locks.lose):
            for key in (b"k", 7, None, ["a", "b"], "", "rlockd:k"):
                self.assertRaises(rlock.ArgumentError, act, key)


if __name__ == "__main__":
    unittest.main()
