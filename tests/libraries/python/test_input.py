# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests arguments that programs pass by mistake, or from elsewhere: the call works, or says which
argument is wrong. Other calls go on."""

import decimal
import math
import os
import pathlib
import unittest

from stage import Case, rlock, wait_until


class Input(Case):
    def setUp(self):
        super().setUp()
        self.held = rlock.lock("held").acquire()
        self.n_connections = rlock.call("stats")["connections"]

    def tearDown(self):
        """The connection that all share has not been closed meanwhile."""
        wait_until(lambda: rlock.call("stats")["connections"] == self.n_connections)
        self.assertTrue(self.held.valid())
        self.held.release()

    def test_no_text(self):
        latin_1 = os.fsdecode(b"caf\xe9.txt")
        for text in ("a\0b", "half an emoji: \ud83d", latin_1):
            for ask in (
                lambda: rlock.lock(text),
                lambda: rlock.lock("k", text),
                lambda: rlock.lock("k", note=text),
                lambda: rlock.call("inspect", key=text),
                lambda: rlock.call("unlock", keys=["k", text]),
                lambda: rlock.call("inspect", **{text: 1}),
                lambda: rlock.call(text),
            ):
                with self.assertRaises(TypeError) as caught:
                    ask()
                self.assertIsInstance(caught.exception, rlock.Error)
                self.assertEqual(caught.exception.reason, "invalid_params")
        with rlock.lock("\U0001f600", "café", "\\u0000") as l:
            self.assertTrue(l.valid())

    def test_what_json_cannot_say(self):
        nested = []
        for _ in range(100):
            nested = [nested]
        nested_in_itself = []
        nested_in_itself.append(nested_in_itself)
        for value in (math.nan, math.inf, 10**400, nested, nested_in_itself, {"a\0": 1}):
            with self.assertRaisesRegex(rlock.Error, "limit"):
                rlock.call("list", limit=value)
        with self.assertRaises(rlock.Error):
            rlock.call("list", prefix=[0] * 20000)
        with self.assertRaisesRegex(TypeError, "limit"):
            rlock.call("list", limit=decimal.Decimal(1))

    def test_key_functions_can_return_the_same_key(self):
        @rlock.lock(lambda a, b: f"account/{a}", lambda a, b: f"account/{b}", wait=0)
        def transfer(a, b):
            return rlock.is_held(f"account/{a}") and rlock.is_held(f"account/{b}")

        self.assertTrue(transfer(7, 7) and transfer(7, 3))
        self.assertEqual(rlock.lock("b", "a", "b").keys, ("b", "a"))

    def test_timeout(self):
        for timeout in (0, -1, math.nan, "1"):
            with self.assertRaisesRegex(rlock.ArgumentError, "timeout must be"):
                rlock.Client(timeout=timeout)

    def test_keys(self):
        self.assertRaisesRegex(TypeError, "key", rlock.is_held, ["k"])
        for keys in ([], [["a", "b"]], [b"k"], ["k", 10], [None]):
            with self.assertRaisesRegex(TypeError, "key"):
                rlock.lock(*keys)

    def test_numbers(self):
        for name in ("wait", "ttl", "at_least", "max_hold"):
            for value in ("10", math.nan, [1], 10**400):
                with self.assertRaisesRegex(TypeError, f"{name} must be a number"):
                    rlock.lock("k", **{name: value})
        with self.assertRaises(ValueError):
            rlock.lock("k", ttl=math.nan)
        with self.assertRaisesRegex(TypeError, "ttl must be a number"):
            self.held.refresh(ttl="10")
        with rlock.lock("k", wait=decimal.Decimal("0.5"), ttl=decimal.Decimal(20)) as l:
            self.assertTrue(l.valid())

    def test_path(self):
        client = rlock.Client(pathlib.Path(os.environ["RLOCK_SOCKET"]))
        self.assertEqual(client.call("ping"), "pong")
        client.close()
        with self.assertRaises(TypeError):
            rlock.Client(5)

    def test_yes_and_no(self):
        for value in ("false", "no", "0"):
            with self.assertRaisesRegex(TypeError, "shared"):
                rlock.lock("k", shared=value)
            with self.assertRaisesRegex(rlock.Error, "auto_refresh"):
                rlock.lock("k", auto_refresh=value).acquire()


if __name__ == "__main__":
    unittest.main()
