# shellcheck shell=bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Sourced by the scripts that run checks in the booted system. A check is a function, and each of
# its lines must succeed.

# check FUNCTION DESCRIPTION: runs it, and shows its output if it fails. A failure ends the run,
# because later checks would fail for the state that it has left, or wait for ever.
check() {
    local function=$1 status
    shift
    # systemd limits starts in a row. Those of earlier checks must not count.
    systemctl reset-failed 'rlockd*'
    # Not in a condition, where bash ignores lines that fail. Not into a pipe, which background
    # processes would keep open.
    (set -e; "$function") >check.log 2>&1
    status=$?
    if [ "$status" != 0 ]; then
        echo "  FAILED  $*"
        { tail -20 check.log; systemctl status --no-pager -n 8 rlockd.{service,socket}; } |
            sed 's/^/          /'
        exit 1
    fi
    echo "  ok      $*"
}

# await COMMAND...: waits until it succeeds.
await() {
    for _ in $(seq 300); do
        ! "$@" >/dev/null 2>&1 || return 0
        sleep 0.1
    done
    echo "in vain: $*"
    return 1
}

fails() {
    ! "$@"
}

as() {
    local user=$1
    shift
    runuser -u "$user" -- "$@"
}

# runs NAME: whether a process has this name. This system has no pgrep.
runs() {
    grep -qsx "$1" /proc/[0-9]*/comm
}

main_pid() {
    systemctl show -P MainPID rlockd
}

# is_new PID: whether another daemon runs by now.
is_new() {
    [ "$(main_pid)" != 0 ] && [ "$(main_pid)" != "$1" ] && systemctl -q is-active rlockd
}

configure() {
    printf '%s\n' "$@" >/etc/rlockd/rlockd.conf.d/check.conf
}

# use_own_redis FILE: adds the URL of this system's Redis. `configure` overrides base.conf.
use_own_redis() {
    printf '[redis]\nurl = redis://127.0.0.1\n' >>"$1"
}

# awaits_its_url FILE: checks a new installation, whose installer has printed this file.
awaits_its_url() {
    local command status
    grep -F 'url = redis://HOST' "$1"
    fails runs rlockd
    fails systemctl -q is-failed rlockd.service
    # The first client finds systemd's socket, and the later ones find none.
    for command in 'run -w forever demo true' 'run -n demo true' ping; do
        status=0
        # shellcheck disable=SC2086 # several words
        timeout 60 runuser -u nobody -g rlockd -- rlock $command 2>refusal || status=$?
        cat refusal
        [ "$status" = 69 ]
        grep -F 'redis.url is not set' refusal
    done
    await systemctl -q is-failed rlockd.service
    [ "$(systemctl show -P NRestarts rlockd)" = 0 ]
    systemctl reset-failed 'rlockd*'
}

# example NAME: prints that example of the manual; see tests/release/manual/examples.py.
example() {
    cat "/root/examples/$1"
}

# Runs the commands on standard input. The packages were made outside, and root needs no sudo.
type_in() {
    bash -ec "sudo() { \"\$@\"; }; make() { test \"\$1\" = deb -o \"\$1\" = dist; }; $(cat)" \
        </dev/null
}
