#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh BUILD
#
# Keeps a sandbox open until Ctrl-C, and shows the log of its daemon. BUILD/run has a link to the
# socket, and the developer's own options in rlockd.conf.d/*.conf. A reload applies them after the
# start and at each SIGHUP, so options that need a restart have no effect.
set -eu

build=$1
run=$(realpath -m "$build/run")

start_sandbox() {
    mkdir -p "$run/rlockd.conf.d"
    exec 9>"$run/lock"
    flock -n 9 || { echo "run: another 'make run' is using $run" >&2; exit 1; }
    local sandbox=("$build/rlock" sandbox -- "$0" "$build" inside)
    [ -t 0 ] || exec "${sandbox[@]}"
    # On a terminal, the sandbox becomes a job of its own in the foreground. So Ctrl-C does not
    # reach make, which would report an error.
    set -m
    setpriv --pdeathsig TERM "${sandbox[@]}"
}

show_daemon() {
    local daemon
    daemon=$(<"$RLOCK_SANDBOX/rlockd.pid")
    trap 'trap "" INT TERM HUP; exit 0' INT TERM HUP # a second signal must not stop the cleanup
    trap 'rm -f "$run/rlockd.sock"' EXIT
    ln -sf "$RLOCK_SOCKET" "$run/rlockd.sock"
    ln -s "$run/rlockd.conf.d" "$RLOCK_SANDBOX/rlockd.conf.d"
    [ -z "$(ls "$run/rlockd.conf.d")" ] || kill -HUP "$daemon"

    echo "rlockd runs as process $daemon; Ctrl-C ends it. Type in a second terminal, in $PWD:"
    printf '    export RLOCK_SOCKET=%q RLOCK_SANDBOX=%q\n' "$RLOCK_SOCKET" "$RLOCK_SANDBOX"
    echo "    $build/rlock run demo -- sleep 10"
    echo "    $build/rlock list"

    # In the background, because bash runs no trap while it waits for a command in the foreground.
    tail --lines=+1 --follow --pid="$daemon" "$RLOCK_SANDBOX/rlockd.log" >&2 &
    wait
    echo "run: rlockd has ended" >&2
    exit 1
}

if [ "${2-}" = inside ]; then
    show_daemon
else
    start_sandbox
fi
