# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""half_done.py SOCKET COMMAND...: what clients have begun when the daemon is replaced goes on.

The command is run twice, and puts a program in the place of the running one. Meanwhile a session
waits for its client, half of a line has come, a batch waits in its middle, and a lock for several
keys has got one of them. A session with a token, which only the old daemon can begin, holds a lock.
"""

import json
import socket
import subprocess
import sys

PATH, *COMMAND = sys.argv[1:]
SESSION = {"name": "5f0c2a9e81d34b67", "closes_for_good": False}


def connect():
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(20)
    connection.connect(PATH)
    return connection, connection.makefile()


def request(method, **params):
    call_id = 1 if method == "lock" else method
    return {"jsonrpc": "2.0", "id": call_id, "method": method, "params": params}


def send(client, message):
    client[0].sendall(json.dumps(message).encode() + b"\n")


def call(client, method, **params):
    send(client, request(method, **params))
    reply = json.loads(client[1].readline())
    assert "result" in reply, reply
    return reply["result"]


def wait_for(client, key, **state):
    while not state.items() <= call(client, "inspect", key=key).items():
        pass


def main():
    holder, away, line, batch, several, with_token = (connect() for _ in range(6))
    call(with_token, "hello", session={"grace_ms": 60000})
    call(with_token, "lock", key="token")
    call(holder, "lock", key="busy")
    call(away, "hello", **SESSION)
    fence = call(away, "lock", key="away")["fence"]
    away[1].close()
    away[0].close()
    line[0].sendall(b'{"jsonrpc":"2.0","id":1,"me')
    send(
        batch,
        [
            request("lock", key="busy"),
            request("unlock", key="busy"),
            {**request("lock", key="busy", ttl_ms=40000, note="again"), "id": "again"},
            request("refresh", key="busy", ttl_ms=50000),
            {**request("unlock", key="busy"), "id": "last"},
            request("ping"),
        ],
    )
    wait_for(holder, "busy", waiting_count=1)
    send(several, request("lock", keys=["a part", "busy"], note="several"))
    wait_for(holder, "busy", waiting_count=2)

    for _ in range(2):
        subprocess.run(COMMAND, check=True)

    call(with_token, "refresh", key="token")
    call(with_token, "unlock", key="token")
    line[0].sendall(b'thod":"ping"}\n')
    assert json.loads(line[1].readline())["result"] == "pong"
    call(holder, "unlock", key="busy")
    grants = json.loads(several[1].readline())["result"]["grants"]
    assert [grant["key"] for grant in grants] == ["a part", "busy"], grants
    wait_for(holder, "busy", waiting_count=1)
    (waiter,) = call(holder, "inspect", key="busy", limit=1)["waiting"]
    assert waiter["note"] == "again", waiter
    call(several, "unlock", keys=["a part", "busy"])
    replies = json.loads(batch[1].readline())
    assert len(replies) == 6 and all("result" in reply for reply in replies), replies
    results = {reply["id"]: reply["result"] for reply in replies}
    assert results["again"]["ttl_ms"] == 40000, results
    assert results["refresh"]["ttl_ms"] == 50000, results
    client = connect()
    call(client, "hello", **SESSION)
    assert call(client, "lock", key="away", had=True)["fence"] == fence
    call(client, "unlock", lock=1)


main()
