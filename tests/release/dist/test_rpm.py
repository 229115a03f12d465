# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the RPM in a scratch root. tests/release/service/dist.sh tests it with systemd."""

import platform
import re
import unittest
from pathlib import Path

from roots import TOP, SystemStage, find


class Rpm(SystemStage):
    daemon_path = "usr/sbin/rlockd"

    def setUp(self):
        super().setUp()
        self.package = find(f"rlockd-*.{platform.machine()}.rpm")

    def rpm(self, arguments):
        return self.shell(self.with_mounts(f"rpm --root {self.root} --dbpath /rpm {arguments}"))

    def build_newer_package(self):
        """It has the same files, except for one more line in the configuration."""
        version = self.rpm(f"-qp --qf '%{{VERSION}}' {self.package}")
        self.shell(
            f"mkdir new; rpm2archive - <{self.package} | tar -xz -C new; "
            "echo '; newer' >>new/etc/rlockd/rlockd.conf; "
            f"rpmbuild -bb --buildroot $PWD/new --define 'rlockd_version {version}.1' "
            '--define "_topdir $PWD/top" --define "_rpmdir $PWD" --define "_dbpath $PWD/top/db" '
            f"--define '_sourcedir {TOP}/systemd/dist' {TOP}/systemd/dist/rlockd.spec"
        )
        return next(self.directory.glob("*.rpm"))

    def test_installs_upgrades_and_erases(self):
        self.add_useradd()
        # No package in this root provides the shell, which is all that the RPM needs.
        needs = self.rpm(f"-qp --requires {self.package}").splitlines()
        self.assertEqual({need for need in needs if "rpmlib" not in need}, {"/bin/sh"})
        self.assertNotIn("scriptlet", self.rpm(f"-i --nodeps {self.package}"))
        self.assertEqual(self.rpm("-V --nodeps rlockd"), "")

        exe = Path("/proc", self.start_daemon(), "exe")
        job = self.start_job()
        self.write("etc/rlockd/rlockd.conf", "; changed\n")
        old_inode = exe.stat().st_ino
        self.assertNotIn("scriptlet", self.rpm(f"-U --nodeps {self.build_newer_package()}"))
        self.assertRegex(self.rpm("-q rlockd"), r"^rlockd-\S+\.1-1\.\w+\n$")
        self.assertTrue(self.is_daemon(exe))
        self.assertNotEqual(exe.stat().st_ino, old_inode)
        self.finish_job(job)
        self.assertEqual((self.root / "etc/rlockd/rlockd.conf").read_text(), "; changed\n")

        self.assertNotIn("scriptlet", self.rpm("-e rlockd"))
        self.assertEqual(
            {name for name in self.list_files() if re.match("(usr|etc)/.*rlock", name)},
            {
                "etc/rlockd/rlockd.conf.d/local.conf",
                "etc/rlockd/rlockd.conf.rpmnew",
                "etc/rlockd/rlockd.conf.rpmsave",
                "etc/rlockd/rlockd.password",
            },
        )

    def test_the_manuals_commands_work_with_the_default_of_rpm_6(self) -> None:
        manual = (TOP / "daemon/docs/installing.md").read_text()
        install, reinstall = re.findall(r"\brpm ((?:-U|--reinstall)(?: --\w+)*)", manual)
        for options in [install, reinstall]:
            self.rpm(f"{options} --nodeps --define '_pkgverify_level all' {self.package}")

    def test_has_the_files_of_the_archive(self):
        self.rpm(f"-i --nodeps --noscripts {self.package}")
        archive = self.directory / "archive"
        self.unpack(archive)
        for folder in ["bin", "sbin", "lib", "share"]:
            # Units and manual pages name the prefix.
            self.shell(f"diff -r -I /usr/ archive/{folder} root/usr/{folder}")
        self.shell("! grep -r /usr/local root/usr/lib")


if __name__ == "__main__":
    unittest.main()
