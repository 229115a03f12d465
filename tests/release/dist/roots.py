# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""A root directory without libraries, for the tests of the archive and the RPM."""

import os
import platform
import shlex
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "manual"))

from examples import TOP, example  # noqa: E402
from hosts import BUILD, LONG, Stage, wait_until  # noqa: E402

__all__ = ["DIST", "LONG", "TOP", "RootStage", "SystemStage", "example", "find", "wait_until"]

DIST = BUILD / "checked"
os.environ["PATH"] += ":/usr/sbin:/sbin"


def find(pattern):
    (path,) = DIST.glob(pattern)
    return path


class RootStage(Stage):
    def setUp(self):
        super().setUp()
        self.root = self.directory / "root"
        self.write("dev/null", "")
        (self.root / "proc").mkdir()

    def shell(self, script, status=0):
        return self.finish(self.start(script), status)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def unpack(self, directory, machine=platform.machine()):
        directory.mkdir(exist_ok=True)
        archive = find(f"rlockd-*-linux-{machine}.tar.gz")
        self.shell(f"tar -xzf {archive} --strip-components=1 -C {directory}")

    def with_mounts(self, command):
        """Returns a line of shell that runs the command while the root has /dev/null and /proc.
        Only that command sees the mounts."""
        mounts = f"mount --bind /dev/null {self.root}/dev/null; mount -R /proc {self.root}/proc"
        return "exec unshare --mount sh -ec " + shlex.quote(f"{mounts}; exec {command}")

    def start_inside(self, command, variables=""):
        environment = f"env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin {variables}"
        return self.start(self.with_mounts(f"{environment} chroot {self.root} {command}"))


class SystemStage(RootStage):
    """The root has BusyBox, a Redis beside it, and no systemd."""

    def setUp(self):
        super().setUp()
        self.write("etc/passwd", "root:x:0:0::/:/bin/sh\nalice:x:1000:1000::/:/bin/sh\n")
        self.write("etc/group", "root:x:0:\nalice:x:1000:\n")
        for name in ["bin", "run", "tmp", "var/tmp"]:
            (self.root / name).mkdir(parents=True)
        shutil.copy("/bin/busybox", self.root / "bin")
        self.shell(f"chroot {self.root} /bin/busybox --install -s /bin")

    def add_program(self, name):
        """Copies a program of this machine, with its libraries."""
        path = shutil.which(name)
        self.shell(f"cp -L --parents -t {self.root} {path} $(ldd {path} | grep -o '/[^ ]*')")

    def add_useradd(self):
        self.add_program("useradd")
        self.add_program("groupadd")

    def start_script(self, script):
        return self.start_inside(f"/bin/sh -ec {shlex.quote(script)}")

    def inside(self, script, status=0):
        return self.finish(self.start_script(script), status)

    def list_files(self):
        return {
            str(Path(directory, name).relative_to(self.root))
            for directory, _, names in os.walk(self.root)
            for name in names
        }

    def start_daemon(self, example_text=None):
        """Starts the daemon as the manual says, with a Redis, and returns its pid."""
        self.start_redis(options="--port 0 --unixsocketperm 777")
        os.link(self.directory / "redis.sock", self.root / "run/redis.sock")
        self.write("etc/rlockd/rlockd.conf.d/local.conf", "[redis]\nurl = unix:///run/redis.sock\n")
        script = example_text or example("without-systemd-busybox")
        daemon = self.start_script(f"exec 2>/tmp/log\n{script}")
        self.inside("rlock run -w 60 --connect-wait 60 ready true")
        # An init system sends its signals to the process that it has started.
        self.assertTrue(self.is_daemon(Path(f"/proc/{daemon.pid}/exe")))
        return str(daemon.pid)

    def is_daemon(self, exe):
        """Whether that link in /proc leads to the installed program."""
        try:
            return exe.samefile(self.root / self.daemon_path)
        except OSError:
            return False

    def start_job(self):
        """Its command works until finish_job(). A lost lock would terminate it."""
        job = self.start_script("exec rlock run job -- sh -c 'echo $RLOCK_FENCE; cat'")
        job.fence = job.stdout.readline()
        self.assertRegex(job.fence, r"^\d+$")
        return job

    def finish_job(self, job):
        self.assertRegex(self.inside("rlock show --json job"), rf'"fence": *{job.fence.strip()}\b')
        self.inside("rlock run -n -E 9 job true", 9)
        self.assertEqual(self.finish(job), "")
