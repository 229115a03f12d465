# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The application of web.py, imported after gevent has patched the standard library."""

from gevent import monkey

monkey.patch_all()

from web import application  # noqa: E402, F401
