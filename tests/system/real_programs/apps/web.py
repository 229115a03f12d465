# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A WSGI application that locks at import and in each request."""

from typing import Callable

from job import run_job

run_job("import")


def application(environ: dict, start_response: Callable) -> list:
    run_job("request")
    start_response("200 OK", [("Content-Length", "0")])
    return []
