#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: old_glibc.sh BUILD
#
# Builds the programs in BUILD/old_glibc with conda-forge's GCC 16 and its packages of what RHEL 8
# has: glibc 2.28, the headers of Linux 4.18, OpenSSL 1.1.1 and libuv 1.41. The other libraries are
# this machine's. Then takes a lock with these programs, on this machine's glibc.
# Exit status 77: it cannot run here.
set -euo pipefail

if ! command -v micromamba >/dev/null || [ "$(uname -m)" != x86_64 ]; then
    echo "old_glibc: cannot run: it needs micromamba, on x86-64" >&2
    exit 77
fi
build=$(realpath -m "$1/old_glibc")
conda=$build/conda
compiler=$conda/bin/x86_64-conda-linux-gnu-gcc
[ -x "$compiler" ] || micromamba create -y -q -p "$conda" --override-channels -c conda-forge \
    gcc_impl_linux-64=16 sysroot_linux-64=2.28 openssl=1.1.1 libuv=1.41 jansson=2.14 ncurses

# The compiler must not see this machine's glibc, so it gets links to the other libraries alone.
mkdir -p "$build/host"
ln -sf /usr/include/{hiredis,microhttpd.h,uuid,xxhash.h,ut{hash,list}.h} "$build/host"
for name in hiredis microhttpd uuid xxhash; do
    ln -sf "$(gcc -print-file-name="lib$name.so")" "$build/host"
done

export PKG_CONFIG_PATH=$conda/lib/pkgconfig
make BUILD="$build" CC="$compiler" WERROR=1 CFLAGS=-O2 \
    CPPFLAGS="-isystem $conda/include -isystem $build/host" \
    LDFLAGS="-L$conda/lib -L$build/host -Wl,-rpath,$conda/lib,--allow-shlib-undefined" all
"$build/rlock" sandbox -- "$build/rlock" run key true
