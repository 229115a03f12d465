# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Directs the jobs of an application step by step, and checks that they exclude each other.

A job is one use of the lock, at import or in a request. It connects to $REFEREE_SOCKET, reports
each step in a line, and waits for an order of one byte:

    job                     referee
    arrived OCCASION PID
                            n: lock with a new object; g: with the global one; s: skip the lock
    entered FENCE
                            l: leave the block
    finished

So the referee knows who is inside the lock at each moment, without comparing times."""

import select
import socket
from enum import Enum, auto
from typing import List, Optional


class Order(Enum):
    LOCK_NEW = b"n"
    LOCK_GLOBAL = b"g"
    SKIP = b"s"
    LEAVE = b"l"


class State(Enum):
    """CONNECTED -> ARRIVED -> WAITING -> INSIDE -> LEAVING -> ENDED. A skip leads from ARRIVED to
    LEAVING, and a kill from any state to ENDED."""

    CONNECTED = auto()
    ARRIVED = auto()
    WAITING = auto()
    INSIDE = auto()
    LEAVING = auto()
    ENDED = auto()


class Job:
    def __init__(self, host: str, connection: socket.socket) -> None:
        self.host = host
        self.connection = connection
        self.state = State.CONNECTED
        self.occasion = ""  # "import" or "request"
        self.pid = 0
        self.fence: Optional[int] = None

    def __repr__(self) -> str:
        fence = "" if self.fence is None else f", fencing token {self.fence}"
        return f"<{self.occasion} in process {self.pid} on {self.host}: {self.state.name}{fence}>"

    def order(self, order: Order) -> None:
        self.connection.sendall(order.value)
        self.state = State.LEAVING if order in (Order.SKIP, Order.LEAVE) else State.WAITING

    def end(self) -> None:
        self.connection.close()
        self.state = State.ENDED


class Referee:
    def __init__(self) -> None:
        self._hosts = {}  # the name of the host for each listening socket
        self._jobs: List[Job] = []
        self._last_fence = 0

    def listen(self, host: str, path: str) -> None:
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(path)
        listener.listen()
        self._hosts[listener] = host

    def jobs(self, *states: State) -> List[Job]:
        """The jobs in these states; by default, all that have not ended."""
        if states:
            return [job for job in self._jobs if job.state in states]
        return [job for job in self._jobs if job.state is not State.ENDED]

    def read_reports(self, timeout: float) -> None:
        jobs = {job.connection: job for job in self.jobs()}
        for ready in select.select([*self._hosts, *jobs], [], [], timeout)[0]:
            if ready in jobs:
                self._read_report(jobs[ready])
            else:
                self._jobs.append(Job(self._hosts[ready], ready.accept()[0]))

    def _read_report(self, job: Job) -> None:
        # A job writes each line at once, and then waits. So one read returns one whole line.
        word, *values = job.connection.recv(256).decode().split() or [""]
        if (job.state, word) == (State.CONNECTED, "arrived"):
            job.occasion, job.pid = values[0], int(values[1])
            job.state = State.ARRIVED
        elif (job.state, word) == (State.WAITING, "entered"):
            self._enter(job, int(values[0]))
        elif (job.state, word) == (State.LEAVING, "finished"):
            job.end()
        else:
            raise AssertionError(f"{job} has failed, or its process has ended")

    def _enter(self, job: Job, fence: int) -> None:
        job.state, job.fence = State.INSIDE, fence
        holders = self.jobs(State.INSIDE)
        assert holders == [job], f"two jobs hold the lock: {holders}"
        assert fence > self._last_fence, f"{job} follows the fencing token {self._last_fence}"
        self._last_fence = fence
