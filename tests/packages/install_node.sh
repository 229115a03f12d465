#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_node.sh BUILD
#
# Installs the module for Node.js outside the checkout, in the ways that its README describes, and
# takes a lock with each installation. Needs npm, git and Redis, but no network.
set -eu

top=$(realpath "$(dirname "$0")/../..")
build=$(realpath "$1")
work=$(mktemp -d)
pids=()
export RLOCK_SOCKET=$work/rlockd.sock npm_config_cache=$work/cache npm_config_offline=true

finish() {
    kill "${pids[@]}" 2>/dev/null || true
    wait
    rm -rf "$work"
}
trap finish EXIT

start_servers() {
    timeout 120 "${RLOCK_TEST_SERVER:-redis-server}" --port 0 --unixsocket "$work/redis.sock" \
        --save '' --dir "$work" >"$work/redis.log" &
    pids+=($!)
    printf '[listen]\nsocket = %s\n[redis]\nurl = unix://%s\n[session]\njournal = none\n' \
        "$RLOCK_SOCKET" "$work/redis.sock" >"$work/rlockd.conf"
    timeout 120 "$build/rlockd" -c "$work/rlockd.conf" 2>"$work/rlockd.log" &
    pids+=($!)
}

# check NAME SOURCE: installs the package in a new project, and runs the example there.
check() {
    local project file
    project=$(mktemp -d -p "$work")
    cp "$top/proto/examples/client.mjs" "$project"
    npm install --loglevel error --no-audit --no-fund --prefix "$project" "$2" >/dev/null
    for file in README.md LICENSE rlock.d.mts; do
        cmp "$top/proto/node/$file" "$project/node_modules/rlock/$file"
    done
    timeout 60 node "$project/client.mjs" k | grep -x 'done' >/dev/null
    echo "Node.js, $1: works"
}

cmp "$top/LICENSE" "$top/proto/node/LICENSE"
start_servers
cd "$work"

check 'the tarball of npm pack' "$work/$(npm pack --silent "$top/proto/node")"

# A repository of its own has the files of the working tree, and leaves the checkout unchanged.
export GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@localhost
export GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@localhost
mkdir -p repository/proto
cp -r "$top/proto/node" repository/proto
cd repository
git init --quiet
git add .
git commit --quiet --message 'Add the module'
git branch node "$(git commit-tree -m 'rlock for Node.js' HEAD:proto/node)"
check 'a git URL' "git+file://$work/repository#node"
