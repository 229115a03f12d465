#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_node.sh BUILD
#
# Installs the module for Node.js outside the checkout, in the ways that its README describes. With
# each installation, Jest and a TypeScript program test a locked function: with the test double and
# no daemon, and in `rlock sandbox`. Needs npm, git, jest, tsc and Redis, but no network.
# NODE_TYPES is the folder of @types/node, if it is not that of Debian's nodejs.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
PATH=$(realpath "$1"):$PATH
readme=$top/proto/node/README.md
types=${NODE_TYPES:-/usr/share/nodejs/@types/node}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export RLOCK_SOCKET=$work/none.sock npm_config_cache=$work/cache npm_config_offline=true \
    npm_config_audit=false npm_config_fund=false npm_config_loglevel=error

# quietly COMMAND...: prints the output only after a failure.
quietly() {
    timeout 300 "$@" >"$work/output" 2>&1 || {
        echo "failed in $PWD: $*"
        cat "$work/output"
        return 1
    }
}

# Writes the README's example that begins with a comment with this file name.
extract_example() {
    sed -n "\\|^// $1\$|,/^\`\`\`/p" "$readme" | sed '$d' >"$1"
    test -s "$1"
}

enter_new_project() {
    cd "$(mktemp -d -p "$work")"
    echo '{}' >package.json
}

check_example() {
    cp "$top/proto/examples/client.mjs" .
    quietly rlock sandbox -- node client.mjs k
    grep -qx 'done' "$work/output"
}

check_jest() {
    extract_example report.js
    extract_example report.test.js
    extract_example backup.test.js
    cp "$top/tests/libraries/node/project/"*.test.js .
    quietly jest --cacheDirectory "$work/jest" report.test.js backup.test.js timers.test.js
    quietly rlock sandbox -- jest --runInBand --cacheDirectory "$work/jest" daemon.test.js
}

# As .cts the program is CommonJS, and as .mts an ES module.
check_typescript() {
    local program options=(--strict --skipLibCheck --target es2022 --types node)
    mkdir -p node_modules/@types
    ln -s "$types" node_modules/@types/node
    for program in job.ts job.cts job.mts; do
        cp "$top/tests/libraries/node/project/job.ts" "$program"
    done
    quietly tsc "${options[@]}" --module node16 job.cts job.mts
    quietly tsc "${options[@]}" --module commonjs job.ts # does not read "exports"
    for program in job.js job.cjs job.mjs; do
        quietly node "$program" double
        grep -qx passed "$work/output"
        quietly rlock sandbox -- node "$program" daemon
        grep -qx passed "$work/output"
    done
}

# check NAME SOURCE
check() {
    enter_new_project
    quietly npm install "$2"
    diff -r "$top/proto/node" node_modules/rlock
    check_example
    check_jest
    check_typescript
    echo "Node.js, $1: works"
}

# Runs each `npm install FOLDER` of the README, and then copies the project to another depth.
check_release_folders() {
    local commands command
    cp -r "$top/proto/node" "$work/share"
    commands=$(grep -oE 'npm install [-a-z ]*/usr/[a-z/]*' "$readme")
    while read -ra command; do
        enter_new_project
        quietly "${command[@]/#\/usr\/*/$work/share}"
        mkdir -p "$work/releases"
        cp -a "$PWD" "$work/releases"
        cd "$work/releases/${PWD##*/}"
        check_example
    done <<<"$commands"
    echo 'Node.js, a copy in a release folder: works'
}

cmp "$top/LICENSE" "$top/proto/node/LICENSE"
check_release_folders

cd "$work"
check 'the tarball of npm pack' "$work/$(npm pack --silent "$top/proto/node")"

# A repository of its own has the files of the working tree, and leaves the checkout unchanged.
export GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@localhost
export GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@localhost
mkdir -p "$work/repository/proto"
cd "$work/repository"
cp -r "$top/proto/node" proto
git init --quiet
git add .
git commit --quiet --message 'Add the module'
git branch node "$(git commit-tree -m 'rlock for Node.js' HEAD:proto/node)"
check 'a git URL' "git+file://$work/repository#node"
