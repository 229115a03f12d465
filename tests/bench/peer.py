#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""redis-py's Lock or the module of rlockd, with their defaults, in processes that lock and unlock
as fast as they can:

    peer.py redis-py|python one|own|new SOCKET CLIENTS MS

Prints grants per second, grants per second to another client than the one before, and the longest
wait in ms, as contend.c does.
"""

import importlib
import itertools
import mmap
import os
import sys
import time

RUN_IN_S = 0.5


def open_redis(redis, path, keys):
    """Returns a function that locks the next key within a time, or returns None."""
    client = redis.Redis(unix_socket_path=path)
    client.ping()

    def take(timeout):
        lock = client.lock(next(keys), timeout=30)
        return lock if lock.acquire(blocking_timeout=timeout) else None

    return take


def open_daemon(rlock, path, keys):
    client = rlock.Client(path)
    client.call("ping")
    return lambda timeout: rlock.lock(next(keys), client=client).acquire()


def keys_of(kind, client):
    if kind == "new":
        return map(f"order/{os.getpid()}.{{}}".format, itertools.count())
    return itertools.repeat("bench" if kind == "one" else f"peer.{client}")


def work(take, self, board, start, end):
    """The board: the last holder, the hand-overs, then for each client its grants and longest wait
    in µs. The first two are written by all clients, each while it has the lock."""
    time.sleep(max(0, start - RUN_IN_S / 2 - time.monotonic()))
    while (asked := time.monotonic()) < end:
        lock = take(end - asked)
        if lock is None:
            break
        if asked >= start:
            board[2 + 2 * self] += 1
            board[1] += board[0] != self
            board[0] = self
            waited_us = int((time.monotonic() - asked) * 1e6)
            board[3 + 2 * self] = max(board[3 + 2 * self], waited_us)
        lock.release()


def main():
    who, keys, path = sys.argv[1:4]
    n, seconds = int(sys.argv[4]), int(sys.argv[5]) / 1000
    connect = open_redis if who == "redis-py" else open_daemon
    sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../proto/python"))
    module = importlib.import_module("redis" if who == "redis-py" else "rlock")
    board = memoryview(mmap.mmap(-1, 8 * (2 + 2 * n))).cast("q")
    start = time.monotonic() + RUN_IN_S + n * 0.01
    for i in range(n):
        if os.fork() == 0:
            work(connect(module, path, keys_of(keys, i)), i, board, start, start + seconds)
            os._exit(0)
    for _ in range(n):
        os.wait()
    print(f"{sum(board[2::2]) / seconds:.0f} {board[1] / seconds:.0f} {max(board[3::2]) / 1e3:.2f}")


main()
