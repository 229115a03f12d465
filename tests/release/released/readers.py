# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""readers.py SOCKET N: N clients, each with a session, hold the key "many" as a shared lock.

Each line of the input names a step that all clients take: lock, resume or unlock. The step is
printed when it has succeeded for all of them. If it fails, the program ends.
"""

import json
import resource
import secrets
import socket
import sys

REQUEST = {"key": "many", "mode": "shared", "ttl_ms": 60000, "renewed": False}
LOCK_ID = 1


class Reader:
    def __init__(self, path):
        self.path = path
        self.name = secrets.token_hex(16)
        self.stream = self.fence = None

    def connect(self):
        if self.stream is not None:
            self.stream.close()
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.path)
            connection.settimeout(20)
            self.stream = connection.makefile("rw")
        self.call("hello", name=self.name)

    def call(self, method, **params):
        call_id = LOCK_ID if method == "lock" else method
        request = {"jsonrpc": "2.0", "id": call_id, "method": method, "params": params}
        print(json.dumps(request), file=self.stream, flush=True)
        reply = {}
        while "id" not in reply:
            reply = json.loads(self.stream.readline())
            assert reply.get("method") != "lost", reply
        assert "result" in reply, reply
        return reply["result"]

    def lock(self):
        self.connect()
        self.fence = self.call("lock", **REQUEST)["fence"]

    def resume(self):
        self.connect()
        assert self.call("lock", **REQUEST, had=True)["fence"] == self.fence

    def unlock(self):
        self.call("unlock", lock=LOCK_ID)


def main():
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    readers = [Reader(sys.argv[1]) for _ in range(int(sys.argv[2]))]
    for step in sys.stdin:
        for reader in readers:
            getattr(reader, step.strip())()
        print(step.strip(), flush=True)


main()
