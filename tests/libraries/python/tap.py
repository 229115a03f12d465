# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Records the requests that the module sends to the real daemon."""

import json
import os
import socket
import tempfile
import threading
from contextlib import suppress
from unittest import mock

from stage import Case

DAEMON = os.environ["RLOCK_SOCKET"]


class Tap:
    """A socket that passes everything on to the daemon. A request is on record before the daemon
    gets it."""

    def __init__(self):
        self._requests = []
        self._directory = tempfile.TemporaryDirectory()
        self.path = self._directory.name + "/socket"
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(self.path)
        self._listener.listen()
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def sent(self, method):
        """The parameters of each request with this method."""
        return [each.get("params") for each in self._requests if each["method"] == method]

    def last(self, method):
        return self.sent(method)[-1]

    def last_id(self, method):
        return [each["id"] for each in self._requests if each["method"] == method][-1]

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._listener.close()
        self._directory.cleanup()

    def _accept(self):
        with suppress(OSError):  # the listener was shut down
            while True:
                client = self._listener.accept()[0]
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with suppress(OSError), client, socket.socket(socket.AF_UNIX) as daemon:
            daemon.connect(DAEMON)
            threading.Thread(target=self._reply, args=(daemon, client), daemon=True).start()
            with client.makefile("rb") as lines:
                for line in lines:
                    self._requests.append(json.loads(line))
                    daemon.sendall(line)

    def _reply(self, daemon, client):
        with suppress(OSError):
            while replies := daemon.recv(65536):
                client.sendall(replies)


class TappedCase(Case):
    """A test in which $RLOCK_SOCKET is `self.tap`."""

    def setUp(self):
        super().setUp()
        self.tap = self.open_tap()
        environment = mock.patch.dict(os.environ, RLOCK_SOCKET=self.tap.path)
        environment.start()
        self.addCleanup(environment.stop)

    def open_tap(self):
        tap = Tap()
        self.addCleanup(tap.close)
        return tap

    def assert_nearly(self, sent_ms, seconds):
        """For a time of some minutes, of which the module subtracts what has passed."""
        self.assertLessEqual(sent_ms, seconds * 1000 + 1)
        self.assertGreater(sent_ms, (seconds - 60) * 1000)
