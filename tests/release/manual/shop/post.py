# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: python3 -m shop.post PATH...

Passes a request for each path through Django, and prints its status or the class of its error."""

import sys
from pathlib import Path

import django
from django.test import Client

django.setup()
for path in sys.argv[1:]:
    response = Client(raise_request_exception=False).post(path)
    print(response.exc_info[0].__name__ if response.exc_info else response.status_code, flush=True)
    Path("ended").touch()
