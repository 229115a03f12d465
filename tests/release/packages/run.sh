#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh BUILD
#
# Installs the packages in BUILD and the modules of each language in a fresh Debian, as their users
# do, and takes a lock with each; and makes and runs the image of conf/Containerfile. It needs root.
# Exit status 77: it cannot run here.
set -eu

build=$1
here=$(dirname "$0")
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

rm -rf "$build/debian/$release"
"$here/../../lib/scripts/debian.sh" "$build" "$release" true
"$here/image.sh" "$build" "$build/debian/$release"

# Debian's Node.js is too old for the module, so the system gets a copy of this machine's. Debian's
# Jest runs only with Debian's Node.js.
mkdir -p "$build/node"
cp "$(command -v node)" "$build/node"
ldd "$build/node/node" | grep -oE '/[^ ]*/lib(atomic|stdc\+\+|gcc_s)\.so[^ ]*' |
    xargs -r cp -t "$build/node"
npm install --silent --no-audit --no-fund --ignore-scripts --prefer-offline \
    --prefix "$build/node" jest@30.5.2
exec "$here/../../lib/scripts/debian.sh" "$build" "$release" \
    tests/release/packages/languages.sh "$build"
