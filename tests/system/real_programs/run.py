# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: run.py ROW

Runs the server of a row of programs.ini on two hosts, through a killed worker, a restart of the
daemon, a reload and a shutdown. tests/system/real_programs/test_real_programs.c provides Redis and
both daemons.
"""

import os
import signal
import subprocess
import sys
import time
import unittest
from configparser import ConfigParser
from typing import Callable, Iterable, List

from referee import Job, Order, Referee, State
from server import HERE, WORKERS, Server, is_running

sys.path.insert(0, str(HERE / "../../libraries/python"))

from stage import LONG, redis, restart, rlock, skip_for_lack_of  # noqa: E402

# Seconds. After 30, gunicorn kills a worker that hangs at its exit, and does not report it.
EXIT_LIMIT = 28


class ServerTest(unittest.TestCase):
    def setUp(self) -> None:
        table = ConfigParser(interpolation=None)
        table.read(HERE / "programs.ini")
        self.row = table[sys.argv[1]]
        if subprocess.run(self.row["probe"], shell=True, capture_output=True).returncode != 0:
            skip_for_lack_of("the packages " + self.row["packages"])
        sockets = [os.environ["RLOCK_SOCKET"], os.environ["OTHER_RLOCK_SOCKET"]]
        self.daemons = [rlock.Client(path) for path in sockets]
        self.servers = [Server(self.row, i + 1, path) for i, path in enumerate(sockets)]
        self.referee = Referee()
        for server in self.servers:
            self.referee.listen(server.host, server.referee_socket)
            server.start()
            # The runner shows the output only after a failure.
            self.addCleanup(lambda s=server: print(f"\nThe log of {s.host}:\n{s.log()}"))

    def test_server(self) -> None:
        first, second = self.servers  # restart() acts on the daemon of the first
        self.import_together()
        self.contend(Order.LOCK_NEW)
        self.contend(Order.LOCK_GLOBAL)
        self.restart_daemon("end")
        self.kill_holder(first)
        self.restart_daemon("kill")
        self.reload(first, second)
        self.contend_beside_idle_workers()
        self.await_no_key()
        self.shut_down()
        self.await_no_key()

    # The steps

    def import_together(self) -> None:
        self.wait("an import on each host", lambda: len({j.host for j in self.imports()}) == 2)
        self.line_up(self.imports(), Order.LOCK_GLOBAL)
        self.take_turns()

    def contend(self, order: Order) -> None:
        self.line_up(self.occupy(*self.servers), order)
        self.take_turns()

    def kill_holder(self, server: Server) -> None:
        holder = self.line_up(self.occupy(*self.servers))
        os.kill(holder.pid, signal.SIGKILL)
        server.workers.remove(holder.pid)
        for job in self.referee.jobs():
            if job.pid == holder.pid:
                job.end()
        self.take_turns()

    def restart_daemon(self, how: str) -> None:
        self.line_up(self.occupy(*self.servers))
        restart(how)
        self.take_turns()

    def reload(self, busy: Server, other: Server) -> None:
        """One worker of `busy` holds the lock while that server's other workers exit. The waiters
        are on the other host, because a reload stops uWSGI's main thread until the worker's other
        threads have finished, which would be a deadlock with any lock."""
        holder, *spare = self.occupy(busy)
        self.skip(spare)
        self.line_up([holder, *self.occupy(other)])
        busy.reload()
        self.await_exit(busy.workers - {holder.pid})
        self.take_turns()
        other.reload()
        for server in self.servers:
            self.await_exit(server.workers)
            server.workers.clear()

    def contend_beside_idle_workers(self) -> None:
        """Leaves each server with a worker that has not locked in any request."""
        jobs = self.occupy(*self.servers)
        idle = {min(server.workers) for server in self.servers}
        self.skip([job for job in jobs if job.pid in idle])
        self.line_up([job for job in jobs if job.pid not in idle])
        self.take_turns()

    def shut_down(self) -> None:
        for server in self.servers:
            server.stop()
        for server in self.servers:
            self.await_exit([server.process.pid, *server.workers])
            server.check_log()
            self.assertEqual(server.process.wait(), 0)

    # Directing the jobs

    def imports(self) -> List[Job]:
        return [job for job in self.referee.jobs(State.ARRIVED) if job.occasion == "import"]

    def occupy(self, *servers: Server) -> List[Job]:
        """Gives each worker the row's number of jobs, which do not lock yet, and returns them."""
        per_worker = self.row.getint("jobs")
        jobs: List[Job] = []
        for server in servers:
            goal = len(jobs) + WORKERS * per_worker
            end = time.monotonic() + LONG
            while len(jobs) < goal:
                assert time.monotonic() < end, f"a worker on {server.host} accepts no request"
                job = self.request(server)
                server.workers.add(job.pid)
                assert len(server.workers) <= WORKERS, f"a worker on {server.host} was replaced"
                # The server chooses the worker, and an asynchronous one accepts any number.
                if sum(other.pid == job.pid for other in jobs) < per_worker:
                    jobs.append(job)
                else:
                    self.skip([job])
        return jobs

    def request(self, server: Server) -> Job:
        """Returns the job of a new request. Meanwhile, it serves the imports of new processes."""
        known = self.referee.jobs(State.ARRIVED)

        def serve_imports() -> None:
            if self.imports():
                self.line_up(self.imports(), Order.LOCK_GLOBAL)
                self.take_turns()

        def arrivals() -> List[Job]:
            serve_imports()
            # Another import can arrive right after those were served.
            arrived = self.referee.jobs(State.ARRIVED)
            return [job for job in arrived if job not in known and job.occasion != "import"]

        self.wait(f"the socket of {server.host}", lambda: serve_imports() or server.submit())
        self.wait(f"a request on {server.host}", arrivals)
        return arrivals()[0]

    def skip(self, jobs: List[Job]) -> None:
        for job in jobs:
            job.order(Order.SKIP)
        self.wait("the end of jobs", lambda: not self.referee.jobs(State.LEAVING))

    def line_up(self, jobs: List[Job], order: Order = Order.LOCK_NEW) -> Job:
        """Returns the first job, which then holds the lock, while all others wait for it."""
        holder, *others = jobs
        holder.order(order)
        self.wait("a free lock", lambda: holder.state is State.INSIDE)
        for job in others:
            job.order(order)
        self.await_waiters()
        return holder

    def take_turns(self) -> None:
        """Lets each job hold the lock until the daemons show that all remaining jobs wait."""
        while self.referee.jobs(State.INSIDE, State.WAITING):
            self.wait("the next holder", lambda: self.referee.jobs(State.INSIDE))
            self.await_waiters()
            self.referee.jobs(State.INSIDE)[0].order(Order.LEAVE)
            self.wait("the release", lambda: not self.referee.jobs(State.LEAVING))

    # Waiting

    def wait(self, what: str, condition: Callable[[], object], limit: float = LONG) -> None:
        """Fails as soon as the referee sees two holders, or a server logs an error."""
        end = time.monotonic() + limit
        while not condition():
            assert time.monotonic() < end, f"waited in vain for {what}: {self.referee.jobs()}"
            self.referee.read_reports(timeout=0.01)
            for server in self.servers:
                server.check_log()

    def total(self, gauge: str) -> int:
        return sum(daemon.call("stats")[gauge] for daemon in self.daemons)

    def await_waiters(self) -> None:
        """A job that has wrongly got the lock never counts as waiting. So this wait cannot end
        before the referee has seen that job enter."""
        count = len(self.referee.jobs(State.WAITING))
        self.wait(f"{count} waiters in the daemons", lambda: self.total("claims_waiting") == count)

    def await_exit(self, pids: Iterable[int]) -> None:
        self.wait(f"the exit of {pids}", lambda: not any(map(is_running, pids)), EXIT_LIMIT)

    def await_no_key(self) -> None:
        self.wait("idle daemons", lambda: self.total("leases_held") == 0)
        self.await_waiters()
        self.wait("a Redis without the key or its queue", lambda: redis("KEYS *account*") == "*0")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], warnings="ignore")
