# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Each worker of `pytest -n 4` (pytest-xdist) runs this fixture once."""

# The linter can run without pytest.
# mypy: warn-unused-ignores=False, disallow-untyped-decorators=False

from typing import Iterator

import pytest  # type: ignore

from sandbox import sandbox


@pytest.fixture(scope="session", autouse=True)
def worker_sandbox() -> Iterator[None]:
    with sandbox():
        yield
