#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: check_types.sh BUILD
#
# Checks rlock.mjs and the test double with tsc in strict mode, and that they have exactly the
# declared interfaces. Debian has tsc in node-typescript, and the types of Node.js in nodejs. Other
# builds of Node.js lack these types; then npm installs the version of Debian 12 below BUILD, once.
set -eu

here=$(dirname "$0")
module=$here/../../../proto/node
types=/usr/share/nodejs/@types
if [ ! -d "$types/node" ]; then
    types=$(realpath -m "$1")/node-types/node_modules/@types
    [ -d "$types/node" ] || npm install --silent --no-audit --no-fund --ignore-scripts \
        --prefix "$1/node-types" @types/node@18.18.14
fi

# Under its own name, an import of the source would find the declarations instead.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$module/rlock.mjs" "$work/source.mjs"
echo '/** @typedef {Lock} SourceLock */' >>"$work/source.mjs"
# As a source file, the declarations are checked despite --skipLibCheck.
sed -E 's/^export (class|const)/export declare \1/' "$module/rlock.d.mts" >"$work/rlock.mts"
cp -r "$module/double" "$work"
cp "$module/testing.cjs" "$work/testing_source.cjs"
sed 's/^export function/export declare function/' "$module/testing.d.cts" >"$work/testing.cts"
cp "$here/same_types.mts" "$work"
mkdir -p "$work/node_modules/@types"
ln -s "$types/node" "$work/node_modules/@types/node"
cd "$work"
# Debian's types of Node.js refer to packages that it does not always install.
tsc --noEmit --strict --allowJs --checkJs --skipLibCheck --target es2022 --lib es2022 \
    --module node16 --exactOptionalPropertyTypes same_types.mts
