# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""What the application works on. Each run of work.sh is connected to it for as long as it lives, so
the tests see the work that is done, whatever rlock and Kubernetes report."""

import queue
import select
import socket
import threading
from contextlib import suppress

from cluster import ADDRESS, LONG


class Run:
    def __init__(self, connection):
        connection.settimeout(LONG)
        self._connection = connection
        self._lines = connection.makefile()
        self.pod = self._lines.readline().strip()
        self.has_finished = False

    def is_alive(self):
        poller = select.poll()
        poller.register(self._connection, select.POLLRDHUP)
        return not poller.poll(0)

    def _expect(self, expected):
        line = self._lines.readline().strip()
        assert line == expected, f"the run in {self.pod} says {line!r}, not {expected!r}"

    def await_sigterm(self):
        self._expect("stopping")

    def await_kill(self):
        self._expect("")

    def exit(self, status):
        self._connection.sendall(f"{status}\n".encode())
        self._expect(f"exit {status}")

    def finish(self):
        """Completes the work. This fails if the run has been told to stop."""
        self.exit(0)
        self.has_finished = True

    def close(self):
        self._lines.close()
        self._connection.close()


class Storage:
    def __init__(self):
        self.runs = []
        self.overlaps = 0  # runs that began while another run was alive
        self._new_runs = queue.Queue()
        self._listener = socket.create_server((ADDRESS, 7000))
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def _accept(self):
        with suppress(OSError):
            while True:
                connection, _ = self._listener.accept()
                self.overlaps += any(run.is_alive() for run in self.runs)
                self.runs.append(Run(connection))
                self._new_runs.put(self.runs[-1])

    def next_run(self):
        return self._new_runs.get(timeout=LONG)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._listener.close()
        for run in self.runs:
            run.close()
