# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The mail server. Each attempt adds its pid to the file `attempts`. Attempt N then waits for line
N of the file `replies`, and sends the invoices if that line is "accept"."""

import os
import time
from pathlib import Path
from typing import List


def append(name: str, value: object) -> None:
    with open(name, "a") as file:
        file.write(f"{value}\n")


def read(name: str) -> List[str]:
    return Path(name).read_text().splitlines()


def send_invoices(account_id: int) -> None:
    append("attempts", os.getpid())
    number = len(read("attempts"))
    while len(read("replies")) < number:
        time.sleep(0.01)
    if read("replies")[number - 1] != "accept":
        raise ConnectionError("the mail server is busy")
    append("sent", account_id)
