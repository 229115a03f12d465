#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: wide_windows.sh NEW OLD WORK
#
# After one lock with a ttl of 24 hours, a daemon of version 0.2.0 asks each recovery to wait 30
# hours for it. That window is on Redis's list, in the daemon's journal, and in the memory of its
# peers. Tests that no recovery waits that long after the daemon has been upgraded.
set -eu

new=$1 old=$2 work=$3 host_pid='' peer_pid=''
# shellcheck source=tests/release/released/checks.sh
. "$(dirname "$0")/checks.sh"

wide_window_ms=108000000
stall_max_ms=31000

has_wide_entry() {
    stage_ask_redis 'zrange rlockd:hosts 0 -1' | grep " $wide_window_ms\$"
}

# During a recovery, a score below 10^12 is the time for which the recovery waits for a daemon.
longest_wait_ms() {
    stage_ask_redis 'zrevrangebyscore rlockd:hosts 999999999999 0 withscores limit 0 1' |
        grep -xE '[0-9]+'
}

# Starts an old daemon with the lock `long`, and a new peer that knows the old daemon's window. Each
# check has a directory and a Redis of its own.
begin() {
    cd "$(mktemp -d check.XXXXXX)"
    trap stage_end EXIT
    stage_start_redis
    cp "$old/rlockd" program
    start host ./program
    at host "$old/rlock" take --ttl 24h --for 24h long >token
    has_wide_entry
    start peer "$new/rlockd"
    at peer "$new/rlock" run -w 20s fresh -- true
}

kill_host() {
    kill -KILL "$host_pid"
    wait "$host_pid" || true
}

replace_host() {
    cp "$new/rlockd" next
    mv next program
    at host "$old/rlock" admin replace
    until_true test "/proc/$host_pid/exe" -ef program
}

both_grant_locks() {
    at host "$new/rlock" run -w 20s fresh -- true
    at peer "$new/rlock" run -w 20s fresh -- true
}

long_lock_is_held() {
    exits 1 at peer "$new/rlock" run -n long -- true
    at host "$new/rlock" give long "$(cat token)"
}

# The upgraded host dies, and Redis loses its data. The peer names the host from its own memory.
stall_is_short() {
    until_true exits 1 has_wide_entry
    both_grant_locks
    kill_host
    stage_ask_redis flushall
    until_true longest_wait_ms
    local wait_ms
    wait_ms=$(longest_wait_ms)
    echo "the recovery waits for $wait_ms ms"
    [ "$wait_ms" -le "$stall_max_ms" ]
}

is_replaced_with_the_lock() {
    begin
    replace_host
    both_grant_locks
    exits 1 at peer "$new/rlock" run -n long -- true
    stall_is_short
}

is_replaced_after_the_lock() {
    begin
    at host "$old/rlock" give long "$(cat token)"
    replace_host
    stall_is_short
}

opens_the_journal() {
    begin
    kill_host
    start host "$new/rlockd"
    both_grant_locks
    exits 1 at peer "$new/rlock" run -n long -- true
    stall_is_short
}

# The recovery is already waiting 30 hours for the old daemon when its successor starts.
ends_a_running_stall() {
    begin
    kill_host
    stage_ask_redis flushall
    until_true longest_wait_ms
    [ "$(longest_wait_ms)" -gt "$wide_window_ms" ]
    start host "$new/rlockd"
    both_grant_locks
    long_lock_is_held
    stall_is_short
}

# The peer is stopped meanwhile, so it still has the old window in its memory.
is_named_by_a_late_peer() {
    begin
    kill -STOP "$peer_pid"
    replace_host
    until_true exits 1 has_wide_entry
    stage_ask_redis flushall
    kill -CONT "$peer_pid"
    both_grant_locks
    long_lock_is_held
    stall_is_short
}

if ! is_release 0.2.0; then
    exit 0 # no other version has such windows
fi
rm -rf "$work/windows"
mkdir -m 700 "$work/windows"
cd "$work/windows"
export LD_LIBRARY_PATH=$new
check is_replaced_with_the_lock "a replacement ends a window of 30 hours, and keeps the lock"
check is_replaced_after_the_lock "it does so after that lock has been released, too"
check opens_the_journal "a new daemon does not take such a window from the journal"
check ends_a_running_stall "it ends a recovery that is waiting 30 hours for its predecessor"
check is_named_by_a_late_peer "a peer that still knows the wide window causes no stall"
[ "$n_failed" = 0 ]
