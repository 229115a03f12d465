# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests that deps.sh installs a compiler, and what a static OpenSSL needs. Scripts play apt and
dpkg."""

import unittest

from roots import TOP, RootStage

# The file `installed` lists the packages. pkg-config knows libcrypto once its package is there.
PROGRAMS = {
    "id": "echo 0",
    "dpkg": "echo amd64",
    "dpkg-query": "sed 's/^/installed /' installed",
    "apt-cache": '! echo "$2" | grep -qE "${UNAVAILABLE-^$}"',
    "apt-get": 'printf "%s\\n" "$@" >>installed',
    "pkg-config": 'grep -qx libssl-dev installed && echo "$LIBS"',
    "aarch64-linux-gnu-pkg-config": 'grep -qx libssl-dev:arm64 installed && echo "$LIBS"',
}
DEBIAN_13 = "-lcrypto -lz -lzstd -ldl -pthread"
UBUNTU_26_04 = "-lcrypto -l:libjitterentropy.a -lz -lzstd -ldl -pthread"


class Deps(RootStage):
    def setUp(self) -> None:
        super().setUp()
        for name, script in PROGRAMS.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{script}\n").chmod(0o755)
        # If Redis were missing, deps.sh would write this machine's policy-rc.d.
        self.installed = self.write("installed", "redis-server\n")

    def install(self, libs: str, options: str = "") -> list[str]:
        deps = f"'{TOP}/daemon/tools/deps.sh' {options}"
        self.shell(f"cd root; CC= LIBS='{libs}' PATH=bin:$PATH {deps}")
        return list(self.installed.read_text().split())

    def test_new_machine(self) -> None:
        installed = self.install(UBUNTU_26_04)
        self.assertLess({"libjitterentropy3-dev", "zlib1g-dev", "libzstd-dev"}, set(installed))
        self.assertEqual(self.install(UBUNTU_26_04), installed)

    def test_upgraded_machine(self) -> None:
        self.assertNotIn("libjitterentropy3-dev", self.install(DEBIAN_13))
        self.assertIn("libjitterentropy3-dev", self.install(UBUNTU_26_04))

    def test_cross_build(self) -> None:
        self.assertIn("libjitterentropy3-dev:arm64", self.install(UBUNTU_26_04, "--cross aarch64"))

    def provide_compiler(self, name: str, version: str) -> None:
        self.write(f"bin/{name}", f"#!/bin/sh\necho {version}\n").chmod(0o755)

    def hide_compiler(self, name: str) -> None:
        self.write(f"bin/{name}", "#!/bin/sh\nexit 127\n").chmod(0o755)

    def test_clang_is_installed_only_if_gcc_is_too_old(self) -> None:
        self.provide_compiler("gcc", "16.2.0")
        self.assertNotIn("clang-22", self.install(DEBIAN_13))
        self.provide_compiler("gcc", "14")
        self.provide_compiler("gcc-16", "16")
        self.assertNotIn("clang-22", self.install(DEBIAN_13))
        self.hide_compiler("gcc-16")
        self.assertIn("clang-22", self.install(DEBIAN_13))

    def test_clang_replaces_an_old_cross_compiler(self) -> None:
        self.provide_compiler("gcc", "16")
        self.provide_compiler("aarch64-linux-gnu-gcc", "12")
        self.hide_compiler("aarch64-linux-gnu-gcc-16")
        self.assertIn("clang-22", self.install(DEBIAN_13, "--cross aarch64"))

    def test_source_of_clang_is_named_if_apt_lacks_it(self) -> None:
        self.hide_compiler("gcc-16")
        for gcc, package in [("12", ""), ("16", "clang-tidy-22"), ("16", "libclang-rt-22-dev")]:
            self.provide_compiler("gcc", gcc)
            deps = f"'{TOP}/daemon/tools/deps.sh' {package}"
            said = self.shell(f"cd root; CC= UNAVAILABLE=clang PATH=bin:$PATH {deps} 2>&1", 1)
            self.assertRegex(said, f"(?s)no package {package or 'clang-22'}.*bookworm-security")
            self.assertNotIn("make", self.installed.read_text().split())

    def test_notices(self) -> None:
        self.shell(f"cd '{TOP}'; tests/lint/notices.sh /libjitterentropy.a /libz.a /libzstd.a")


if __name__ == "__main__":
    unittest.main()
