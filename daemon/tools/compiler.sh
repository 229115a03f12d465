#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: compiler.sh [MACHINE]
#
# Prints the command of the default compiler for this machine, or for aarch64 or x86_64. The source
# needs GCC 16 or Clang 22. Debian 12 and 13 have an older GCC, so deps.sh installs Clang there.
set -eu

target=${1:+$1-linux-gnu}
for gcc in "${target:+$target-}"gcc "${target:+$target-}"gcc-16; do
    if version=$("$gcc" -dumpversion 2>/dev/null) && [ "${version%%.*}" -ge 16 ]; then
        echo "$gcc"
        exit
    fi
done
echo "clang-22${target:+ --target=$target}"
