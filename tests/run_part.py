# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: run_part.py FILE [ARGUMENT...]

Runs a program that calls unittest.main(), with only the tests of $RLOCK_TEST_PART. See parts.h."""

import itertools
import os
import runpy
import sys
import unittest


def select_part(number, n_parts):
    """unittest loads classes and tests in the order of their names, so all parts agree."""
    list_all = unittest.defaultTestLoader.getTestCaseNames
    turns = itertools.cycle(range(1, n_parts + 1))

    def list_part(test_class):
        return [name for name in list_all(test_class) if next(turns) == number]

    unittest.defaultTestLoader.getTestCaseNames = list_part


if __name__ == "__main__":
    select_part(*map(int, os.environ.get("RLOCK_TEST_PART", "1/1").split("/")))
    del sys.argv[0]
    sys.path[0] = os.path.dirname(os.path.realpath(sys.argv[0]))
    runpy.run_path(os.path.abspath(sys.argv[0]), run_name="__main__")
