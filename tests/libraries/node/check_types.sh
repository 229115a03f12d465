#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: check_types.sh BUILD
#
# Checks rlock.mjs and the test double with tsc in strict mode, and that they have exactly the
# declared interfaces. npm installs tsc and the types of Node.js below BUILD, once.
set -eu

here=$(dirname "$0")
module=$here/../../../proto/node
tools=$(realpath -m "$1")/typescript/node_modules
[ -d "$tools/@types/node" ] || npm install --silent --no-audit --no-fund --ignore-scripts \
    --prefix "$1/typescript" typescript@7.1.2 @types/node@26.6.13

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
ln -s "$tools/@types/node" "$work/node_modules/@types/node"
cd "$work"
"$tools/.bin/tsc" --noEmit --strict --allowJs --checkJs --skipLibCheck --types node \
    --target es2025 --lib es2025 --module nodenext --exactOptionalPropertyTypes same_types.mts
