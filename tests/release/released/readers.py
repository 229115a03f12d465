# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""readers.py SOCKET N: N clients, each with a session, hold the key "many" as a shared lock.

Each line of the input names a step that all clients take: lock, resume or unlock. The step is
printed when it has succeeded for all of them. If it fails, the program ends.
"""

import json
import resource
import socket
import sys

KEY = "many"


class Reader:
    def __init__(self, path):
        self.path = path
        self.stream = self.token = self.fence = None

    def connect(self):
        if self.stream is not None:
            self.stream.close()
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.path)
            connection.settimeout(20)
            self.stream = connection.makefile("rw")

    def call(self, method, **params):
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        print(json.dumps(request), file=self.stream, flush=True)
        reply = {}
        while "id" not in reply:
            reply = json.loads(self.stream.readline())
            assert reply.get("method") != "lost", reply
        assert "result" in reply, reply
        return reply["result"]

    def lock(self):
        self.connect()
        self.token = self.call("hello", session={"grace_ms": 60000})["session"]["token"]
        self.fence = self.call("lock", key=KEY, mode="shared", ttl_ms=60000)["fence"]

    def resume(self):
        self.connect()
        resumed = self.call("hello", resume=self.token)["resumed"]
        held = [(lock["key"], lock["fence"]) for lock in resumed["held"]]
        assert held == [(KEY, self.fence)], resumed

    def unlock(self):
        self.call("unlock", key=KEY)


def main():
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    readers = [Reader(sys.argv[1]) for _ in range(int(sys.argv[2]))]
    for step in sys.stdin:
        for reader in readers:
            getattr(reader, step.strip())()
        print(step.strip(), flush=True)


main()
