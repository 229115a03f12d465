# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: outages.py [CASE...]

`make outages`: README's cron line on three hosts, through the usual outages of Redis. Time is real,
and all servers have their default settings. The job must finish exactly once, and may print only
the warnings of a long outage.

Commands, jobs with and without --on-success, and locks in each language are held beside the job.
All must survive, and a waiter on another host must get each key only after its release. Each case
prints the seconds from its fault until a master accepts writes and until a new lock is granted, and
how many holders have survived. All cases run at the same time.
"""

import multiprocessing
import re
import signal
import socket
import subprocess
import sys
import time
import traceback
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "release/manual"))

from case_clients import Program, build_clients  # noqa: E402
from examples import TOP, example  # noqa: E402
from hosts import BUILD, Host, Stage, configure_cluster_node  # noqa: E402

# Times are in seconds.
TTL = 120
TIME_LIMIT = 420  # of a case; it also ends each wait
# Each kind of holder starts at these times before the fault. The worst moment for a fault is just
# before a renewal, which is every 40 seconds for a library and every 12 seconds for a command.
HOLDER_AGES = [39.5, 23.5, 1]
# A longer outage can last until 60% of the ttl has passed since a command's last renewal.
SILENT_OUTAGE_MAX = 55
RISK_WARNING = r"rlock: .* is (at risk: .*|safe again)\n"

# The options of each kind of command.
COMMANDS = {"command": "", "job": "--once-per 1d", "on-success": "--once-per 1d --on-success"}

CLUSTER_BUS_DISTANCE = 10000
TAG = "{backup}"  # puts a key on the same master of a cluster as the job's key
COLUMNS = ["OUTAGE", "NEW LOCK", "COMMANDS", "JOBS", "LIBRARY LOCKS", "STILL WAITING"]
ROW = "{:<26}{:>8}{:>10}{:>10}{:>8}{:>15}{:>15}  {}"


def wait_until(condition):
    while not (result := condition()):
        time.sleep(0.1)
    return result


def sleep_until(moment: float) -> None:
    time.sleep(max(moment - time.monotonic(), 0))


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
        nodes = [Server(self, configure_cluster_node()) for _ in range(6)]
        addresses = " ".join(node.address for node in nodes)
        nodes[0].call(f"--cluster create {addresses} --cluster-replicas 1 --cluster-yes")
        for node in nodes:
            node.await_reply("cluster info", "cluster_state:ok")
        (self.master,) = filter(Server.accepts_writes, nodes)
        link = f"master_port:{self.master.port}\nmaster_link_status:up"
        (self.successor,) = wait_until(lambda: [n for n in nodes if link in n.call("info")])
        self.start_daemons(nodes, "mode = cluster\n")

    def start_holders(self, clients: dict[str, str]) -> None:
        """Returns when the fault is due. Each key has a waiter on another host."""
        here, there = self.hosts[:2]
        self.commands, self.locks, self.waiters = {}, {}, {}
        for age in HOLDER_AGES:
            for language, client in clients.items():
                self.locks[f"{TAG}{language}/{age}"] = Program(here, client)
        for program in self.locks.values():  # a slow start must not delay the locks below
            self.assertIn("fence", program.call("lock", key=f"ready/{program.process.pid}"))
            self.assertEqual(program.call("unlock"), {})

        fault_at = time.monotonic() + max(HOLDER_AGES)
        for age in HOLDER_AGES:
            sleep_until(fault_at - age)
            for language in clients:
                key = f"{TAG}{language}/{age}"
                self.assertIn("fence", self.locks[key].call("lock", key=key))
            for kind, options in COMMANDS.items():
                key = f"{TAG}{kind}/{age}"
                script = f"export TZ={self.zone}; exec rlock run {options} {key} deploy"
                self.commands[key] = here.start(script)
                self.expect_line(self.commands[key], "deploy")
            for kind in [*clients, *COMMANDS]:
                key = f"{TAG}{kind}/{age}"
                self.waiters[key] = there.start(f"exec rlock run -q -w forever {key} true")
        for key in self.waiters:
            there.await_waiters(key, 1)
        sleep_until(fault_at)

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

    def check_holders(self) -> None:
        """A ttl must have passed since the fault, so that only a renewed lock is still valid."""
        lost = {key for key, command in self.commands.items() if command.poll() is not None}
        lost |= {key for key, lock in self.locks.items() if lock.call("valid") != {"valid": True}}
        served = {key for key, waiter in self.waiters.items() if waiter.poll() is not None}
        commands = {key for key in self.commands if key.startswith(f"{TAG}command/")}
        jobs = {*self.commands} - commands
        for keys in commands, jobs, {*self.locks}:
            self.figures.append(f"{len(keys - lost)} of {len(keys)}")
        self.figures.append(f"{len(self.waiters) - len(served)} of {len(self.waiters)}")
        self.assertFalse(lost, "all holders must survive")
        self.assertFalse(served, "all waiters must still wait")

        for key, lock in self.locks.items():
            self.assertEqual(lock.call("unlock"), {}, key)
        for key in commands:
            self.finish(self.commands[key])
        for key in jobs:
            self.finish_job(self.commands[key])
            self.expect_success(self.hosts[1], key)
            self.assertIsNone(self.waiters[key].poll(), f"{key} must have a cooldown")
            self.hosts[1].run(f"rlock end-cooldown {key}")
        for waiter in self.waiters.values():
            self.finish(waiter)

    def finish_job(self, job: subprocess.Popen[str]) -> None:
        output = self.finish(job)
        if self.outage > SILENT_OUTAGE_MAX:
            output = re.sub(RISK_WARNING, "", output)
        self.assertEqual(output, "", job.args)

    def expect_success(self, host: Host, key: str) -> None:
        # The result reaches Redis after the job has ended.
        wait_until(lambda: "running" not in host.run(f"rlock jobs {key}"))
        self.assertRegex(host.run(f"rlock jobs {key}"), rf"\n{re.escape(key)} +ok .* exit=0 ")

    def check_job(self, lines):
        winner = self.await_winner(lines)
        for line in lines.values():
            self.finish_job(line)
        self.assertTrue((self.directory / "finished").exists())
        self.expect_success(next(host for host in self.hosts if host is not winner), "backup")
        for line in self.start_lines().values():
            self.assertEqual(self.finish(line), "")
        self.assertEqual(self.runs(), [winner.socket])

    def check(self, clients, start_servers, cause_fault, fault_precedes_job=False):
        self.zone = f"NOON{time.gmtime().tm_hour - 12:+}"  # no day ends during the test
        (self.directory / "runs").touch()
        self.provide("backup", 'echo "$RLOCK_SOCKET" >>runs; cat && touch finished')
        self.provide_job("deploy")
        start_servers(self)
        if not fault_precedes_job:
            lines = self.start_lines()
            self.await_winner(lines)
        self.start_holders(clients)

        fault_at = time.monotonic()
        cause_fault(self)
        if fault_precedes_job:
            lines = self.start_lines()
        self.await_successor()
        self.outage = time.monotonic() - fault_at
        self.hosts[0].run(f"rlock run -w forever {TAG}new true")
        stall = time.monotonic() - fault_at
        self.figures += [f"{self.outage:.1f} s", f"{stall:.1f} s"]

        sleep_until(fault_at + TTL)
        self.check_holders()
        self.check_job(lines)


# The last arguments of Outage.check().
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


def run_case(name, clients):
    """Runs in a process of its own, which the servers do not outlive."""
    outage = Outage()
    outage.figures = []
    signal.signal(signal.SIGALRM, lambda *_: outage.fail(f"not finished after {TIME_LIMIT} s"))
    signal.alarm(TIME_LIMIT)
    outage.setUp()
    failure = ""
    try:
        outage.check(clients, *CASES[name])
    except Exception:
        failure = "\n" + traceback.format_exc()
        for log in sorted(outage.directory.glob("*.log")):
            failure += f"--- {log.name}\n{log.read_text()}"
    finally:
        has_passed = outage.doCleanups() and not failure
    figures = outage.figures + ["-"] * (len(COLUMNS) - len(outage.figures))
    print(ROW.format(name, *figures, "passed" if has_passed else "FAILED" + failure))
    sys.exit(0 if has_passed else 1)


def main(names):
    if not set(names) <= set(CASES):
        sys.exit(f"outages: the cases are: {' '.join(CASES)}")
    clients = build_clients(TOP, BUILD, BUILD / "outages")
    print(ROW.format("CASE", *COLUMNS, "RESULT"), flush=True)
    processes = [multiprocessing.Process(target=run_case, args=[name, clients]) for name in names]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    return 1 if any(process.exitcode for process in processes) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or list(CASES)))
