# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A private Redis and two hosts for the tests of the manual. A host is a daemon of its own.
tests/release/test_manual.c runs the tests."""

import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import suppress
from pathlib import Path
from typing import Optional

from examples import TOP

sys.path.insert(0, str(TOP / "proto/python"))

import rlock  # noqa: E402

BUILD = (TOP / os.environ.get("RLOCK_BUILD", "build")).resolve()
LONG = 60  # seconds, which a good run never needs


def wait_until(condition):
    end = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < end, "never became true"
        time.sleep(0.005)


def configure_cluster_node():
    """Returns the lines of redis.conf for a node of a cluster without TLS."""
    bus = subprocess.check_output([TOP / "tests/lib/scripts/cluster_bus.sh"], text=True)
    return f"cluster-enabled yes\n{bus}"


def end_process_group(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    for pipe in filter(None, [process.stdin, process.stdout]):
        pipe.close()


@functools.lru_cache(maxsize=None)
def find_python(modules: str) -> Optional[str]:
    """Debian installs its modules for /usr/bin/python3, which might not run these tests."""
    for python in filter(shutil.which, [sys.executable, "/usr/bin/python3"]):
        if subprocess.run([python, "-c", f"import {modules}"], capture_output=True).returncode == 0:
            return python
    return None


class Host:
    def __init__(self, stage, name, redis_url, configuration="", program="rlockd"):
        self._stage = stage
        self._program = program
        self._killed = None
        self._conf = stage.directory / f"{name}.conf"
        self.socket = str(stage.directory / f"{name}.sock")
        self.configure(redis_url, configuration)
        self.start_daemon()
        self.await_locks()

    def configure(self, redis_url, configuration=""):
        self._conf.write_text(
            f"[listen]\nsocket = {self.socket}\n[redis]\nurl = {redis_url}\n{configuration}"
        )

    def start_daemon(self):
        self.daemon = self.start(f"exec {self._program} -c {self._conf} 2>>{self._conf}.log")
        self._stage.addCleanup(self._expect_no_crash, self.daemon)

    def _expect_no_crash(self, daemon):
        if daemon is not self._killed:
            self._stage.assertIn(daemon.poll(), [None, 0], Path(f"{self._conf}.log").read_text())

    def kill_daemon(self):
        self._killed = self.daemon
        self.daemon.kill()
        self.daemon.wait()

    def await_locks(self):
        self.run("rlock run -q -w 60 --connect-wait 60 ready true")

    def start(self, script):
        """Starts a shell script whose commands use this host's daemon."""
        return self._stage.start(script, RLOCK_SOCKET=self.socket)

    def run(self, script, status=0):
        """Returns the output of the script, which must exit with the status."""
        return self._stage.finish(self.start(script), status)

    def lock(self, key):
        return rlock.lock(key, client=rlock.Client(self.socket))

    def inspect(self, key):
        return json.loads(self.run(f"rlock show --json {key}"))

    def await_free(self, key):
        """Another host's daemon can confirm an unlock before Redis has executed it."""
        wait_until(lambda: self.inspect(key)["state"] == "free")

    def await_waiters(self, key, count):
        wait_until(lambda: self.inspect(key).get("waiting_count") == count)


class Stage(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp(prefix="rlockd-manual."))
        self.addCleanup(shutil.rmtree, self.directory)
        server = shutil.which(os.environ.get("RLOCK_TEST_SERVER", "redis-server"))
        self.provide("redis-server", f'exec {server} "$@"')
        self.provide("python3", f'exec {sys.executable} -B "$@"')

    def provide(self, name, script):
        """Creates a program that the examples call. It is in $PATH and in their directory."""
        path = self.directory / name
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def need_python(self, modules: str) -> str:
        """Returns an interpreter that can import the modules, or skips the test."""
        python = find_python(modules)
        if python is None:
            self.skipTest(f"one of these modules is not installed: {modules}")
        return python

    def provide_job(self, name):
        """The job prints its name and arguments, and works until the test closes its input."""
        self.provide(name, f'echo {name} "$@"; cat')

    def as_in_cron(self, script):
        """Gives the script the $PATH of cron, with the build in place of an installed rlock. The
        programs of provide() are then found only by their full paths, in /usr/local/bin."""
        script = script.replace("/usr/local/bin/", f"{self.directory}/")
        return f"PATH={BUILD}:/usr/bin:/bin; {script}"

    def provide_make(self, options):
        """make uses the programs under test, and neither installs nor builds anything."""
        build = self.directory / "build"
        build.mkdir()
        for program in ["rlock", "rlockd"]:
            (build / program).symlink_to(BUILD / program)
        make = f"{shutil.which('make')} -s -o deps -o all"
        self.provide(
            "make", f"MAKEFLAGS= exec {make} -C {TOP} MAKE='{make}' BUILD={build} {options} \"$@\""
        )

    def environment(self, **variables):
        return {
            **os.environ,
            "PATH": f"{self.directory}:{BUILD}:{os.environ['PATH']}",
            "PYTHONPATH": str(TOP / "proto/python"),
            "TMPDIR": str(self.directory),
            **variables,
        }

    def start(self, script, **variables):
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "sh", "-ec", script],
            cwd=self.directory,
            env=self.environment(**variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.addCleanup(end_process_group, process)
        return process

    def finish(self, process, status=0):
        """Closes the input of the process, and returns the rest of its output."""
        process.stdin.close()
        output = process.stdout.read()
        self.assertEqual(process.wait(LONG), status, output)
        return output

    def expect_line(self, process, expected):
        """Skips the lines in which rlock reports that it waits, or that other hosts see no note."""
        line = process.stdout.readline()
        while line.startswith(("rlock: waiting", "rlock: the note is visible only")):
            line = process.stdout.readline()
        self.assertEqual(line, expected + "\n")

    def start_redis(self, name="redis", options="--port 0"):
        """Returns the process and its URL."""
        socket = self.directory / f"{name}.sock"
        process = self.start(
            f"exec redis-server {options} --unixsocket {socket} --save '' "
            f"--dbfilename {name}.rdb --logfile {name}.log"
        )
        wait_until(socket.exists)
        return process, f"unix://{socket}"

    def start_hosts(self, configuration=""):
        self.redis, url = self.start_redis()
        self.one = Host(self, "one", url, configuration)
        self.two = Host(self, "two", url, configuration)

    def run_python(self, host, code, **names):
        """Runs the code in this process, as a program on the host. Returns its global names."""
        os.environ["RLOCK_SOCKET"] = host.socket
        exec(code, names)
        return names
