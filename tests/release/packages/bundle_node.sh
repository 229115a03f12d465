#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: bundle_node.sh BUILD
#
# Installs the tarball of the module for Node.js outside the checkout, and builds programs with
# Nitro, esbuild and Rollup. Each build is moved away from its project, and must then lock.
# install_node.sh runs, too, with the latest Jest and tsc. Bun runs a program without a build, if
# micromamba can install it.
#
# The tools come from the npm registry, and Bun from conda-forge. They are kept in BUILD/bundlers.
# Exit status 77: it cannot run here.
set -euo pipefail

here=$(realpath "$(dirname "$0")")
top=$(realpath "$here/../../..")
build=$(realpath "$1")
tools=$build/bundlers
programs=$top/tests/libraries/node/project
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export RLOCK_SOCKET=$work/none.sock npm_config_audit=false npm_config_fund=false \
    npm_config_loglevel=error

cannot_run() {
    echo "bundlers: cannot run: it needs $1" >&2
    exit 77
}

# quietly COMMAND...: prints the output only after a failure.
quietly() {
    timeout 600 "$@" >"$work/output" 2>&1 || {
        echo "failed in $PWD: $*"
        cat "$work/output"
        return 1
    }
}

install_tools() {
    command -v npm >/dev/null || cannot_run npm
    quietly npm install --prefix "$tools" --no-package-lock esbuild@0 jest@30 typescript@7 \
        @types/node@26 rollup@5 @rollup/plugin-node-resolve@16
    PATH=$build:$tools/node_modules/.bin:$PATH
}

# Nitro looks for its own runtime in the project.
build_programs() {
    local format
    cp -r "$programs/nitro" "$work/project"
    cd "$work/project"
    echo '{ "type": "module" }' >package.json
    quietly npm install nitropack@2 "$work/$(cd "$work" && npm pack --silent "$top/proto/node")"
    quietly node_modules/.bin/nitro build --preset node-server
    cp -a .output "$work/release"

    cp "$programs/job.ts" .
    for format in esm:mjs cjs:cjs; do
        quietly esbuild job.ts --bundle --platform=node "--format=${format%:*}" \
            "--outfile=$work/release/job.${format#*:}"
    done

    # Without a plugin for CommonJS.
    cp "$top/proto/examples/client.mjs" .
    quietly rollup client.mjs --file "$work/release/client.mjs" \
        --plugin "$tools/node_modules/@rollup/plugin-node-resolve/dist/cjs/index.js"

    cd "$work/release"
    rm -rf "$work/project"
}

# expect LINE COMMAND...
expect() {
    quietly "${@:2}"
    grep -qx "$1" "$work/output" || {
        echo "no line \"$1\" from: ${*:2}"
        cat "$work/output"
        return 1
    }
}

check_programs() {
    local version program
    version="Node.js $(node --version)"
    expect passed rlock sandbox -- \
        node "$programs/ask_server.mjs" server/index.mjs "$(mktemp -u -p "$work")"
    echo "$version, a Nitro server: works"
    for program in job.mjs job.cjs; do
        expect passed node "$program" double
        expect passed rlock sandbox -- node "$program" daemon
    done
    echo "$version, bundles of esbuild: work"
    expect 'done' rlock sandbox -- node client.mjs k
    echo "$version, a bundle of Rollup: works"
    NODE_TYPES=$tools/node_modules/@types/node "$here/install_node.sh" "$build"
}

check_bun() {
    local bun=$tools/bun/bin/bun
    if ! command -v micromamba >/dev/null; then
        echo "Bun: skipped, because it needs micromamba"
        return
    fi
    [ -x "$bun" ] ||
        quietly micromamba create -y -p "$tools/bun" --override-channels -c conda-forge bun
    mkdir -p "$work/bun/node_modules"
    cp -r "$top/proto/node" "$work/bun/node_modules/rlock"
    cp "$programs/job.ts" "$work/bun"
    expect passed "$bun" --no-install "$work/bun/job.ts" double
    expect passed rlock sandbox -- "$bun" --no-install "$work/bun/job.ts" daemon
    echo "Bun $("$bun" --version): works"
}

install_tools
check_bun
build_programs
check_programs
