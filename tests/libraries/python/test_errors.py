# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that mocks, pickle, copy and Celery can build every error class, and how messages quote
keys."""

import copy
import json
import pickle
import unittest
from unittest import mock

from stage import rlock

import rlock.compat as compat
from rlock._errors import name_keys, with_keys

REASONS = {
    rlock.Error: "internal",
    rlock.ArgumentError: "invalid_params",
    rlock.BusyError: "held",
    rlock.DeadlockError: "timeout",
    rlock.DeniedError: "denied",
    rlock.HeldError: "held",
    rlock.LostError: "not_held",
    rlock.NotHeldError: "not_held",
    rlock.UnavailableError: "unavailable",
    rlock.WaitTimeoutError: "timeout",
    compat.UnavailableError: "unavailable",
}
KINDS = [*REASONS, compat.LockError, compat.LockNotOwnedError]


def examples():
    yield from (kind("a message") for kind in KINDS)
    yield from (kind() for kind in KINDS)
    for kind in REASONS.keys() - {rlock.ArgumentError}:
        yield kind("a message", "limit", key="k", holder={"host": "web1"})
    yield from (name_keys(kind("a message"), ["a", "b"]) for kind in REASONS)


class Errors(unittest.TestCase):
    def test_all_classes_are_listed(self):
        for module in (rlock, compat):
            for name in module.__all__:
                if name.endswith("Error"):
                    self.assertIn(getattr(module, name), KINDS)

    def test_one_class_catches_a_busy_key(self):
        rlock.call("lock", key="k")
        self.addCleanup(rlock.call, "unlock", key="k")
        for wait, kind in [(0, rlock.HeldError), (0.01, rlock.WaitTimeoutError)]:
            with self.assertRaises(rlock.BusyError) as caught:
                rlock.lock("k", wait=wait).acquire()
            self.assertIs(type(caught.exception), kind)
        self.assertTrue(issubclass(rlock.WaitTimeoutError, TimeoutError))
        self.assertFalse(issubclass(rlock.UnavailableError, rlock.BusyError))

    def test_a_mock_raises_a_class(self):
        for kind in KINDS:
            with self.subTest(kind):
                self.assertRaises(kind, mock.Mock(side_effect=kind))

    def test_attributes_have_defaults(self):
        for kind, reason in REASONS.items():
            with self.subTest(kind):
                data = {"why": "unknown"} if reason == "not_held" else {}
                for error in (kind(), kind("a message"), kind(message="a message")):
                    self.assertEqual((error.reason, error.data, error.holder), (reason, data, None))
                self.assertEqual(str(kind("a message")), "a message")

    def test_given_attributes_are_kept(self):
        error = rlock.LostError("lost", "other")
        self.assertEqual((error.args, error.reason, error.data), (("lost",), "other", {}))
        self.assertEqual(rlock.LostError(why="forced").data, {"why": "forced"})
        self.assertEqual(rlock.HeldError(holder={"host": "web1"}).holder, {"host": "web1"})

    def test_pickle_and_copy_keep_everything(self):
        for error in examples():
            for other in (
                pickle.loads(pickle.dumps(error)),
                copy.copy(error),
                copy.deepcopy(error),
            ):
                self.assertIs(type(other), type(error))
                self.assertEqual((str(other), vars(other)), (str(error), vars(error)))

    def test_class_and_args_keep_the_message(self):
        """This is how Celery stores an error in JSON. tests/release/manual has a real worker."""
        for error in examples():
            other = type(error)(*json.loads(json.dumps(error.args)))
            self.assertEqual((type(other), str(other)), (type(error), str(error)))


class Keys(unittest.TestCase):
    def test_format(self):
        for keys, suffix in [
            ([], ""),
            (["order/7"], ' [key "order/7"]'),
            (["no"], ' [key "no"]'),
            (["b", "a"], ' [keys "b", "a"]'),
            ("abcde", ' [keys "a", "b", "c", "d", "e"]'),
            ("abcdefg", ' [keys "a", "b", "c", "d", "e", and 2 more]'),
            (['é "\\'], r' [key "é \"\\"]'),
            (["\n\x1b\x7f\x9b\u2028\udce9"], r' [key "\n\u001b\u007f\u009b\u2028\udce9"]'),
        ]:
            self.assertEqual(with_keys("no", keys), "no" + suffix)
            self.assertEqual(with_keys("no" + suffix, keys), "no" + suffix)

    def test_a_message_that_quotes_some_keys(self):
        self.assertEqual(with_keys('"a" is held', ["a"]), '"a" is held')
        self.assertEqual(with_keys('"a" is held', ["a", "b"]), '"a" is held [keys "a", "b"]')


if __name__ == "__main__":
    unittest.main()
