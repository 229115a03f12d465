# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Gives one worker of a parallel test run its own daemon and Redis. Copy this file into your tests,
together with conftest.py for pytest or sandbox_case.py for Django."""

import os
from contextlib import contextmanager
from subprocess import PIPE, Popen
from typing import Iterator
from unittest import mock


@contextmanager
def sandbox() -> Iterator[None]:
    # The sandbox lasts until its input is closed, also if the worker is killed.
    command = ["rlock", "sandbox", "--", "sh", "-c", "printenv RLOCK_SOCKET; cat"]
    with Popen(command, stdin=PIPE, stdout=PIPE, text=True) as process:
        assert process.stdout is not None
        socket = process.stdout.readline().strip()
        if not socket:
            raise RuntimeError("rlock sandbox did not start")
        with mock.patch.dict(os.environ, RLOCK_SOCKET=socket):
            yield
