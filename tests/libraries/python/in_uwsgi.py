# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""uWSGI reports the exception of a request as Python reports an uncaught one, and goes on."""

import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from stage import LONG, Case, rlock, state, wait_until

SITE = """
import rlock
lock = rlock.lock("k").acquire()
def application(environ, start_response): 1 / 0
"""


class Worker(Case):
    def test_a_failed_request_is_no_crash(self):
        with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as browser:
            Path(directory, "web.py").write_text(SITE)
            options = "--master --lazy-apps --enable-threads --die-on-term --http-socket web.sock"
            command = ["uwsgi_python3", *options.split(), "--module", "web"]
            command += ["--pythonpath", str(Path(rlock.__file__).resolve().parents[1])]
            command += ["--env", "PYTHONDONTWRITEBYTECODE=1", "--logto", "log"]
            with subprocess.Popen(command, cwd=directory) as server:
                try:
                    wait_until(lambda: state() == "held")
                    browser.settimeout(LONG)
                    browser.connect(f"{directory}/web.sock")
                    browser.sendall(b"GET / HTTP/1.0\r\n\r\n")
                    # A worker that is ended before it has logged its request skips `atexit`.
                    wait_until(lambda: "GET / =>" in Path(directory, "log").read_text())
                finally:
                    server.terminate()
            self.assertIn("ZeroDivisionError", Path(directory, "log").read_text())
        wait_until(lambda: state() != "held")
        self.assertNotEqual(state(), "resting")


if __name__ == "__main__":
    unittest.main()
