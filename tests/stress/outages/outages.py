# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: outages.py [CASE...]

`make outages`: README's cron line on three hosts, through the usual outages of Redis. Time is real,
and all servers have their default settings. The job must finish exactly once, without output.

Commands and library locks are held beside the job, and must survive if Guarantees promises it. Each
case prints the seconds from its fault until a master accepts writes and until a new lock is
granted, and how many holders have survived. All cases run at the same time.
"""

import multiprocessing
import signal
import socket
import subprocess
import sys
import time
import traceback
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "release/manual"))

from examples import example  # noqa: E402
from hosts import Host, Stage  # noqa: E402

# Times are in seconds.
TTL = 30
COMMAND_SURVIVES = 16
LIBRARY_SURVIVES = 17
TIME_LIMIT = 300  # of a case; it also ends each wait
HOLDERS = 10  # of each kind
HOLDER_INTERVAL = 1.1  # between their starts, so that the fault meets every phase of the renewals

STATUS_LOST = 75
CLUSTER_BUS_DISTANCE = 10000
TAG = "{backup}"  # puts a key on the same master of a cluster as the job's key
ROW = "{:<28}{:>8}{:>11}{:>11}{:>15}  {}"


def wait_until(condition):
    while not (result := condition()):
        time.sleep(0.1)
    return result


class Server:
    """A Redis or a Sentinel."""

    def __init__(self, stage, configuration="", flags=""):
        self.port = stage.reserve_ports()
        self.address = f"127.0.0.1:{self.port}"
        self._stage = stage
        self._script = f"cd {self.port}; exec redis-server ./conf {flags} >>log"
        directory = stage.directory / str(self.port)
        directory.mkdir()
        (directory / "conf").write_text(f"bind 127.0.0.1\nport {self.port}\n{configuration}\n")
        self.start()

    def start(self):
        self._process = self._stage.start(self._script)
        wait_until(lambda: self.call("ping") == "PONG")

    def stop(self, signal_number):
        self._process.send_signal(signal_number)
        self._process.wait()

    def call(self, command):
        arguments = ["redis-cli", "-h", "127.0.0.1", "-p", str(self.port), *command.split()]
        return subprocess.run(arguments, capture_output=True, text=True).stdout.strip()

    def await_reply(self, command, text):
        wait_until(lambda: text in self.call(command))

    def accepts_writes(self):
        return self.call(f"set {TAG}probe 1") == "OK"


class Outage(Stage):
    """`master` has the job's key before the fault, and `successor` has it afterwards."""

    sentinels = ()

    def reserve_ports(self):
        """Returns a port, and also reserves that of its cluster bus; see tests/lib/port.h."""

        def reserve(port):
            holder = socket.socket()
            self.addCleanup(holder.close)
            holder.bind(("127.0.0.1", port))
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            return holder.getsockname()[1]

        while True:
            port = reserve(0)
            with suppress(OSError, OverflowError):
                reserve(port + CLUSTER_BUS_DISTANCE)
                return port

    def start_daemons(self, servers, configuration=""):
        url = "redis://" + ",".join(server.address for server in servers)
        self.hosts = [Host(self, f"web{i}", url, configuration) for i in range(3)]

    def start_single(self):
        self.master = self.successor = Server(self)
        self.start_daemons([self.master])

    def start_sentinels(self):
        self.master = Server(self)
        self.successor = Server(self, f"replicaof 127.0.0.1 {self.master.port}")
        self.successor.await_reply("info replication", "master_link_status:up")
        monitor = f"sentinel monitor main 127.0.0.1 {self.master.port} 2"
        self.sentinels = [Server(self, monitor, "--sentinel") for _ in range(3)]
        for sentinel in self.sentinels:
            sentinel.await_reply("info sentinel", "slaves=1,sentinels=3")
        self.start_daemons(self.sentinels, "mode = sentinel\n[sentinel]\nmaster = main\n")

    def start_cluster(self):
        nodes = [Server(self, "cluster-enabled yes") for _ in range(6)]
        addresses = " ".join(node.address for node in nodes)
        nodes[0].call(f"--cluster create {addresses} --cluster-replicas 1 --cluster-yes")
        for node in nodes:
            node.await_reply("cluster info", "cluster_state:ok")
        (self.master,) = filter(Server.accepts_writes, nodes)
        link = f"master_port:{self.master.port}\nmaster_link_status:up"
        (self.successor,) = wait_until(lambda: [n for n in nodes if link in n.call("info")])
        self.start_daemons(nodes, "mode = cluster\n")

    def start_holders(self):
        self.commands, self.locks = {}, {}
        for i in range(HOLDERS):
            time.sleep(HOLDER_INTERVAL)
            key = f"{TAG}command{i}"
            self.commands[key] = self.hosts[0].start(f"exec rlock run {key} deploy")
            self.expect_line(self.commands[key], "deploy")
            key = f"{TAG}library{i}"
            self.locks[key] = self.hosts[0].lock(key)
            self.locks[key].acquire()

    def start_lines(self):
        line = self.as_in_cron(example("first-cron").split(maxsplit=5)[-1])
        return {host: host.start(f"export TZ={self.zone}; {line}") for host in self.hosts}

    def await_winner(self, lines):
        """Returns the host that runs the job, as soon as the other hosts have skipped it."""
        wait_until(lambda: sum(line.poll() is None for line in lines.values()) <= len(self.runs()))
        self.assertEqual(len(self.runs()), 1, "the job must start once")
        return next(host for host in self.hosts if host.socket in self.runs())

    def runs(self):
        return (self.directory / "runs").read_text().splitlines()

    def restart(self, downtime):
        self.master.stop(signal.SIGTERM)
        time.sleep(downtime)
        self.master.start()

    def kill_master(self):
        self.master.stop(signal.SIGKILL)

    def kill_master_and_host(self):
        daemon = self.hosts.pop().daemon
        daemon.kill()
        self.kill_master()
        daemon.wait()
        daemon.returncode = 0  # otherwise, Host reports a crash

    def request_failover(self):
        if self.sentinels:
            self.sentinels[0].await_reply("sentinel failover main", "OK")
        else:
            self.successor.await_reply("cluster failover", "OK")

    def await_successor(self):
        wait_until(self.successor.accepts_writes)
        for sentinel in self.sentinels:
            sentinel.await_reply("sentinel get-master-addr-by-name main", str(self.successor.port))

    def count_survivors(self):
        """Waits until each holder has been renewed or has lost its lock."""
        began = time.monotonic()

        def is_renewed(key):
            return time.monotonic() + int(self.successor.call(f"pttl {key}")) / 1000 > began + TTL

        for key, command in self.commands.items():
            wait_until(lambda: command.poll() is not None or is_renewed(key))
            output = command.communicate()[0]
            self.assertIn(command.returncode, [0, STATUS_LOST], output)
        for key, lock in self.locks.items():
            wait_until(lambda: lock.lost.is_set() or is_renewed(key))
        n_commands = sum(command.returncode == 0 for command in self.commands.values())
        return n_commands, sum(lock.valid() for lock in self.locks.values())

    def check_job(self, lines):
        winner = self.await_winner(lines)
        for line in lines.values():
            self.assertEqual(self.finish(line), "")
        self.assertTrue((self.directory / "finished").exists())
        other = next(host for host in self.hosts if host is not winner)
        # The result reaches Redis after the job has ended.
        wait_until(lambda: "running" not in other.run("rlock jobs backup"))
        self.assertRegex(other.run("rlock jobs backup"), r"\nbackup +ok .* exit=0 ")
        for line in self.start_lines().values():
            self.assertEqual(self.finish(line), "")
        self.assertEqual(self.runs(), [winner.socket])

    def check(self, start_servers, cause_fault, fault_precedes_job=False):
        self.zone = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during the test
        (self.directory / "runs").touch()
        self.provide("backup", 'echo "$RLOCK_SOCKET" >>runs; cat && touch finished')
        self.provide_job("deploy")
        start_servers(self)
        if not fault_precedes_job:
            lines = self.start_lines()
            self.await_winner(lines)
        self.start_holders()

        fault_at = time.monotonic()
        cause_fault(self)
        if fault_precedes_job:
            lines = self.start_lines()
        self.await_successor()
        outage = time.monotonic() - fault_at
        self.hosts[0].run(f"rlock run -w forever {TAG}new true")
        stall = time.monotonic() - fault_at
        n_commands, n_locks = self.count_survivors()
        self.figures = [f"{outage:.1f} s", f"{stall:.1f} s"]
        self.figures += [f"{n_commands} of {HOLDERS}", f"{n_locks} of {HOLDERS}"]

        self.check_job(lines)
        if outage <= COMMAND_SURVIVES:
            self.assertEqual(n_commands, HOLDERS, "all commands must survive")
        if outage <= LIBRARY_SURVIVES:
            self.assertEqual(n_locks, HOLDERS, "all library locks must survive")


# The arguments of Outage.check().
CASES = {
    "restart": (Outage.start_single, lambda outage: outage.restart(downtime=0)),
    "down-15s": (Outage.start_single, lambda outage: outage.restart(downtime=15)),
    "down-60s": (Outage.start_single, lambda outage: outage.restart(downtime=60)),
    "sentinel-planned": (Outage.start_sentinels, Outage.request_failover),
    "sentinel-killed": (Outage.start_sentinels, Outage.kill_master),
    "sentinel-killed-with-host": (Outage.start_sentinels, Outage.kill_master_and_host, True),
    "cluster-planned": (Outage.start_cluster, Outage.request_failover),
    "cluster-killed": (Outage.start_cluster, Outage.kill_master),
}


def run_case(name):
    """Runs in a process of its own, which the servers do not outlive."""
    outage = Outage()
    outage.figures = ["-"] * 4
    signal.signal(signal.SIGALRM, lambda *_: outage.fail(f"not finished after {TIME_LIMIT} s"))
    signal.alarm(TIME_LIMIT)
    outage.setUp()
    failure = ""
    try:
        outage.check(*CASES[name])
    except Exception:
        failure = "\n" + traceback.format_exc()
        for log in sorted(outage.directory.glob("*.log")):
            failure += f"--- {log.name}\n{log.read_text()}"
    finally:
        has_passed = outage.doCleanups() and not failure
    print(ROW.format(name, *outage.figures, "passed" if has_passed else "FAILED" + failure))
    sys.exit(0 if has_passed else 1)


def main(names):
    if not set(names) <= set(CASES):
        sys.exit(f"outages: the cases are: {' '.join(CASES)}")
    print(ROW.format("CASE", "OUTAGE", "NEW LOCK", "COMMANDS", "LIBRARY LOCKS", "RESULT"))
    processes = [multiprocessing.Process(target=run_case, args=[name]) for name in names]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    return 1 if any(process.exitcode for process in processes) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or list(CASES)))
