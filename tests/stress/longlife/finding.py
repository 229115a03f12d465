# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""How the test reports a broken promise."""


class Finding(Exception):
    """The daemon has done something that the protocol or the manual does not allow."""


def expect(condition: object, message: str) -> None:
    if not condition:
        raise Finding(message)
