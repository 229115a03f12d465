# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""For Django's `manage.py test --parallel`, derive the tests from this class. It needs Python 3.11
or later."""

# Django has no type hints of its own.
# mypy: warn-unused-ignores=False, disallow-subclassing-any=False

from django.test import TestCase  # type: ignore

from sandbox import sandbox


class SandboxTestCase(TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.enterClassContext(sandbox())
        super().setUpClass()
