# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the default password, and the warnings about files in /etc/rlockd, on an installed system
without systemd. precheck.sh and readme.sh in tests/release/service/ have systemd."""

import json
import os
import unittest

from roots import SystemStage, example, wait_until

PASSWORD = "etc/rlockd/rlockd.password"
MOUNTED = "run/secrets/rlockd/password"
LOCAL = "etc/rlockd/rlockd.conf.d/local.conf"
URL = "[redis]\nurl = unix:///run/redis.sock"
IN_CONTAINER = "export container=oci"
OK = "/etc/rlockd/rlockd.conf: ok\n"


class Password(SystemStage):
    def setUp(self):
        super().setUp()
        self.unpack(self.root / "opt")
        self.add_useradd()
        self.inside("/opt/install.sh")
        self.start_redis(options="--port 0 --unixsocketperm 777")
        os.link(self.directory / "redis.sock", self.root / "run/redis.sock")
        self.write(LOCAL, URL)
        self.daemon = None

    def redis(self, command):
        self.assertEqual(self.shell(f"redis-cli -s redis.sock {command}"), "OK\n")

    def write_secret(self, name, text):
        self.write(name, text)
        self.inside(f"chown rlockd:root /{name}; chmod 600 /{name}")

    def restart(self, prelude=""):
        if self.daemon is not None:
            self.daemon.terminate()
            self.finish(self.daemon)
        log = self.write("tmp/log", "")
        script = example("without-systemd-busybox")
        self.daemon = self.start_script(f"exec 2>/tmp/log\n{prelude}\n{script}")
        wait_until(lambda: " serves " in log.read_text())

    def expect_locks(self):
        self.inside("rlock run -w 60 key true")

    def check(self, prelude="", status=0):
        return self.inside(f"{prelude}\nsu -s /bin/sh -c '/usr/sbin/rlockd -t' rlockd", status)

    def doctor(self, finding_id, user="root"):
        """Returns the messages and remedies of the findings with that id."""
        report = self.inside(f"su -s /bin/sh -c 'rlock doctor --json' {user}", 1)
        findings = json.loads(report)["findings"]
        chosen = [finding for finding in findings if finding["id"] == finding_id]
        return "\n".join(line for one in chosen for line in [one["message"], *one["remedy"]])

    def await_refusal(self, error):
        wait_until(lambda: error in self.doctor("redis_unusable"))

    def test_file_is_used_as_people_save_it(self):
        self.redis("config set requirepass s3cret")
        for setting in [f"password_file = /{PASSWORD}", ""]:
            self.write(LOCAL, f"{URL}\n{setting}\n")
            for text in ["s3cret", "s3cret\n", "s3cret\n\n", "\ufeffs3cret\r\n \r\n"]:
                self.write_secret(PASSWORD, text)
                self.assertEqual(self.check(), OK)
                self.restart()
                self.expect_locks()

        self.write_secret("run/copies/redis-password", "s3cret\n")
        self.inside(f"chown root /{PASSWORD}")
        self.restart("export CREDENTIALS_DIRECTORY=/run/copies")
        self.expect_locks()

    def test_new_password_awaits_a_reload(self):
        self.write_secret(PASSWORD, "old\n")
        self.restart()
        self.write_secret(PASSWORD, "s3cret\n")
        self.assertIn(PASSWORD, self.doctor("pending_reload"))
        self.assertNotIn("s3cret", self.inside("rlock doctor", 1))
        self.inside(f"kill -HUP {self.daemon.pid}")
        wait_until(lambda: self.doctor("pending_reload") == "")

    def test_new_source_of_the_credential_awaits_a_restart(self):
        """Most versions of systemd copy the file only at the start. Only root can read it."""
        self.write(PASSWORD, "old\n")
        self.write_secret("run/copies/redis-password", "old\n")
        self.restart("export CREDENTIALS_DIRECTORY=/run/copies")
        self.assertEqual(self.doctor("pending_password", "rlockd"), "")
        self.write(PASSWORD, "old\r\n")
        self.assertEqual(self.doctor("pending_password"), "")

        self.inside(f"echo new >/{PASSWORD}; touch -t 200101010000 /{PASSWORD}")
        self.assertIn(PASSWORD, self.doctor("pending_password"))
        self.inside(f"kill -HUP {self.daemon.pid}")
        wait_until(lambda: f"reloaded: /{PASSWORD}" in self.log())
        self.inside("rlock admin replace")
        self.assertIn(PASSWORD, self.doctor("pending_password", "rlockd"))
        self.inside(f"rm /{PASSWORD}; kill -HUP {self.daemon.pid}")
        self.assertIn(PASSWORD, self.doctor("pending_password"))

    def test_leftover_file_does_no_harm(self):
        for text in ["old\n", "o\0l\0d\0", "x" * 20000, "\n\n"]:
            self.write_secret(PASSWORD, text)
            self.assertIn(OK, self.check())
            self.restart()
            self.expect_locks()

        self.write_secret(PASSWORD, "old\n")
        self.write_secret("etc/secret", "s3cret\n")
        self.redis("config set requirepass s3cret")
        for setting in ["?password=s3cret", "\npassword_file = /etc/secret"]:
            self.write_secret(LOCAL, URL + setting)
            self.restart()
            self.expect_locks()

    def test_named_user_never_falls_back_to_the_default_user(self):
        self.redis("acl setuser locks on '>s3cret' '~*' +@all")
        self.write(LOCAL, f"{URL}\nusername = locks\n")
        self.write_secret(PASSWORD, "old\n")
        self.restart()
        self.await_refusal("WRONGPASS")

    def test_slips_are_named(self):
        self.redis("config set requirepass s3cret")
        for setting, text, cause in [
            ("", "s3cret \n", "white space"),
            ("", '"s3cret"\n', "in quotes"),
            ("", "# Redis\ns3cret\n", "several lines"),
            (f"password_file = /{PASSWORD}", "s3cret \n\n", "white space"),
        ]:
            self.write(LOCAL, f"{URL}\n{setting}\n")
            self.write_secret(PASSWORD, text)
            self.assertIn(cause, self.check())
            self.restart()
            self.await_refusal("WRONGPASS")
            self.assertIn(cause, self.doctor("config_warning"))
            self.assertNotIn("s3cret", self.check() + self.inside("rlock doctor", 1))

    def test_other_readers_are_reported(self):
        self.redis("config set requirepass other")  # or doctor would wait for its test of a lock
        self.write_secret(LOCAL, f"{URL}?password=s3cret\n[sentinel]\npassword_file = /etc/secret")
        self.write_secret(PASSWORD, "s3cret\n")
        self.write_secret("etc/secret", "s3cret\n")
        self.restart()
        for name, owner, mode in [
            (PASSWORD, "root:root", 644),
            (PASSWORD, "root:rlockd", 640),
            (LOCAL, "root:rlockd", 640),
            ("etc/secret", "rlockd:alice", 640),
        ]:
            self.inside(f"chown {owner} /{name}; chmod {mode} /{name}")
            self.assertIn(f"/{name}: other users can read the password", self.check())
            self.assertIn(f"/{name}", self.doctor("exposed_password"))
            self.inside(f"chown rlockd /{name}; chmod 600 /{name}")
            self.assertEqual(self.check(), OK)
            self.assertEqual(self.doctor("exposed_password"), "")
        self.inside(f"chown alice /{PASSWORD}")
        self.assertIn(PASSWORD, self.doctor("exposed_password"))

    def prepare_pod(self):
        """Gives the daemon a further group, as fsGroup does, and mounts a missing Secret."""
        self.inside("echo pod:x:10541:rlockd >>/etc/group; mkdir -p /run/secrets/rlockd")
        self.inside(f"rm /{PASSWORD}")  # the image has none

    def write_mounted(self, text, group="pod", mode=440):
        self.write("tmp/new", text)
        self.inside(f"chown root:{group} /tmp/new; chmod {mode} /tmp/new; mv /tmp/new /{MOUNTED}")

    def log(self):
        return (self.root / "tmp/log").read_text()

    def test_mounted_password_is_used_as_soon_as_it_exists(self):
        self.prepare_pod()
        self.assertEqual(self.check(IN_CONTAINER), OK)
        self.restart(IN_CONTAINER)
        self.expect_locks()
        for login, password in [("", "first"), ("-a first", "second")]:
            self.shell(f"redis-cli -s redis.sock {login} config set requirepass {password}")
            self.shell(f"redis-cli -s redis.sock -a {password} client kill type normal")
            self.await_refusal(f"write the password of Redis into /{MOUNTED}")
            self.assertIn("Secret", self.doctor("redis_unusable"))
            self.write_mounted(f"{password}\r\n")
            self.inside("until rlock ping --redis; do sleep .05; done")
            self.expect_locks()
        self.assertNotIn("password_file", self.log())
        self.assertEqual(self.doctor("pending_reload"), "")

    def test_mounted_password_is_read_like_the_default_file(self):
        self.prepare_pod()
        for text, mode in [("", 440), ("", 644), ("\n", 440), ("\r\n\r\n", 440)]:
            self.write_mounted(text, mode=mode)
            self.assertEqual(self.check(IN_CONTAINER), OK)
            self.restart(IN_CONTAINER)
            self.expect_locks()
            self.assertNotIn("password", self.log())
        self.redis("config set requirepass s3cret")
        for text in ["s3cret\n\n", "\ufeffs3cret\r\n\r\n"]:
            self.write_mounted(text)
            self.assertEqual(self.check(IN_CONTAINER), OK)
            self.restart(IN_CONTAINER)
            self.expect_locks()
            self.assertEqual(self.doctor("new_password"), "")

    def test_mounted_password_can_precede_that_of_redis(self):
        self.prepare_pod()
        self.write_mounted("s3cret")
        self.restart(IN_CONTAINER)
        self.expect_locks()

    def test_mounted_password_overrides_no_other(self):
        self.prepare_pod()
        self.redis("config set requirepass s3cret")
        self.write_mounted("old")
        self.write_secret("etc/secret", "s3cret\n")
        for setting in ["?password=s3cret", "\npassword_file = /etc/secret"]:
            self.write_secret(LOCAL, URL + setting)
            self.restart(IN_CONTAINER)
            self.expect_locks()
        self.write(LOCAL, URL)
        self.write_secret(PASSWORD, "s3cret\n")
        self.restart(IN_CONTAINER)
        self.expect_locks()

    def test_mistakes_with_a_mounted_password_are_named(self):
        self.prepare_pod()
        for setting, cause in [
            ("?password=s3cret", f"move the password to /{MOUNTED}"),
            ("\npassword = s3cret", f"belongs in /{MOUNTED}"),
            (f"\npassword_file = /{MOUNTED}", "must name a file that exists"),
        ]:
            self.write(LOCAL, URL + setting)
            self.assertIn(cause, self.check(IN_CONTAINER, status=1))
        for text, group, mode, cause in [
            ("s3cret \n", "pod", 440, "white space"),
            ("s3cret", "pod", 644, "defaultMode"),
            ("s3cret", "root", 440, "fsGroup"),
        ]:
            self.write_mounted(text, group, mode)
            self.write(LOCAL, URL)
            self.assertIn(cause, self.check(IN_CONTAINER))
            self.assertEqual(self.check(), OK, "a machine has no such default")
            self.write(LOCAL, f"{URL}\npassword_file = /{MOUNTED}")
            self.assertIn(cause, self.check(IN_CONTAINER, status=int(cause != "white space")))

    def test_group_of_a_pod_is_private_unless_clients_have_it(self):
        self.prepare_pod()
        self.redis("config set requirepass other")
        self.inside("mkdir /run/rlockd")
        for prelude, group, listen, directory_mode, is_exposed in [
            (IN_CONTAINER, "pod", "", 755, False),
            ("", "pod", "", 755, True),
            (IN_CONTAINER, "rlockd", "", 755, True),
            (IN_CONTAINER, "pod", "group = pod", 755, True),
            (IN_CONTAINER, "pod", "", 2777, True),  # the socket inherits the directory's group
            (IN_CONTAINER, "pod", "mode = 0666", 2777, False),  # as for the manual's sidecar
        ]:
            with self.subTest((prelude, group, listen, directory_mode)):
                self.write_mounted("s3cret", group)
                self.inside("mkdir -p /run/pod; chown rlockd:pod /run/pod")
                self.inside(f"chmod g-s /run/pod; chmod {directory_mode} /run/pod")
                self.inside("ln -sf /run/pod/socket /run/rlockd/rlockd.sock")
                listen = f"[listen]\nsocket = /run/pod/socket\n{listen}"
                self.write(LOCAL, f"{URL}\npassword_file = /{MOUNTED}\n{listen}\n")
                self.restart(prelude)
                for said in [self.check(prelude), self.log(), self.doctor("exposed_password")]:
                    self.assertEqual("other users can read" in said, is_exposed, said)
                    self.assertEqual("fsGroup" in said, is_exposed and prelude != "", said)

    def test_ignored_files_are_named(self):
        self.redis("config set requirepass other")
        for name in ["local.conf~", ".local.conf.swp", "a.conf.dpkg-old", "a.conf.rpmsave"]:
            self.write(f"etc/rlockd/rlockd.conf.d/{name}", "")
        self.assertEqual(self.check(), OK)
        names = ["local.conf.txt", "local.CONF", "local", "local.conf ", "a\nb"]
        for name in names:
            self.write(f"etc/rlockd/rlockd.conf.d/{name}", "")
        self.restart()
        for said in [self.check(), self.doctor("config_warning")]:
            for name in names:
                self.assertIn(f'"{name}" is ignored'.replace("\n", r"\x0a"), said)


if __name__ == "__main__":
    unittest.main()
