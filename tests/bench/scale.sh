# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: what very many connections, locks and hosts cost, and the other loads that have
# a program or tool of their own.
#
# These loads measure the memory of waiters and of locks without a session. The other memory figures
# in performance.md are the growth of the daemon's RssAnon, of the journal's blocks and of
# used_memory in Redis, while a Python program acquires 20,000 locks, or opens 1,500 connections and
# sends a ping on each. For those figures, the daemon runs without huge pages.

# counter NAME: one of the numbers of the daemon at $socket
counter() {
    RLOCK_SOCKET=$socket "$build/rlock" stats --json | sed "s/.*\"$1\":\([0-9]*\).*/\1/"
}

# stand THING COUNT MS: runs stand.c with the servers that $who needs
stand() {
    start_redis local 10
    start_hosts "$who" 1
    run_client "$build/bench/stand" "$1" "$sockets" "$2" "$3" \
        "${daemon_pid:-$redis_pid}" "$redis_pid"
}

measure_waiting() {
    if [ "$who" = few ]; then stand waiting 100 "$ms"; else stand waiting "$crowd" "$ms"; fi
}

# shellcheck disable=SC2016 # for awk
many_connections() {
    in_turns "$rounds" 'few many' measure_waiting
    row "A hand-over with $crowd waiting, µs, beside one with 100" rlockd many '($4 / $1)' '<= 3' \
        few '($4 / $1)'
    row '  memory for each of them, KiB' rlockd many '($2 / 1024)' '<= 6'
    in_turns "$rounds" rlockd stand idle "$crowd" "$ms"
    row "$crowd connections that do nothing, % of a core" rlockd rlockd '($4 / 1e4)' '<= 0.1'
}

# Each lock is renewed after a third of its ttl of 30 s. Prints the µs of a renewal, and for a
# daemon also its share of a core and its bytes for a lock.
measure_leases() {
    if [ "$who" = direct ]; then
        stand direct "$leases" 10000 >"$dir/leases"
        awk '{ print ($3 + $5) / $1 }' "$dir/leases"
    else
        stand leases "$leases" 10000 >"$dir/leases"
        awk '{ print ($4 + $5) / $1, $4 / 1e4, $2 }' "$dir/leases"
    fi
}

many_leases() {
    in_turns $(((rounds + 1) / 2)) "$rivals" measure_leases
    compare "$leases held locks, ttl 30 s: µs a renewal" 1 rlockd '<= 1.5'
    compare "  the daemon's part of a core, %" 2
    compare '  memory for a lock, bytes' 3
}

measure_replacement() {
    start_redis local 10
    start_hosts "$who" 1
    run_client "$build/bench/pause" "$socket" 1000 10 5
}

replacement() {
    in_turns "$rounds" "${old:+old_plain }plain" measure_replacement
    load='A replacement, 1000 clients with 10 locks each, ms'
    if [ -n "$old" ]; then
        row "$load" 'the old rlockd' old_plain 1 '' old_plain 1
        row "$load" rlockd plain 1 '<= 1.5' old_plain 1
    else
        row "$load" rlockd plain 1 ''
    fi
}

# A thousand daemons take long to start, so all rounds use the same ones.
measure_many_hosts() {
    start_redis local 10
    start_hosts small "$hosts"
    for _ in $(seq "$rounds"); do
        contend paired one "$sockets" "$hosts" 3000 "$redis"
    done
}

many_hosts() {
    in_turns 1 rlockd measure_many_hosts
    row "$hosts hosts in turns on one key: scripts for a grant" rlockd rlockd 9 ''
}

# Prints how long a command under a lock takes, in µs, as the mean of 50 times.
measure_command() {
    start_redis local 10
    start_hosts rlockd 1
    if [ "$who" = flock ]; then
        set -- flock "$dir/flock" true
    else
        set -- "$build/rlock" run start -- true
    fi
    began=$(date +%s%N)
    for _ in $(seq 50); do RLOCK_SOCKET=$socket "$@"; done
    echo $((($(date +%s%N) - began) / 50000))
}

command_under_lock() {
    in_turns "$rounds" 'flock rlock' measure_command
    row 'A command under a lock, µs' 'flock F true' flock 1 '' flock 1
    row 'A command under a lock, µs' 'rlock run K -- true' rlock 1 '' flock 1
}

measure_system_calls() {
    start_redis local 10
    start_hosts plain 1
    timeout -k 1 20 strace -f -c -o "$dir/strace" -p "$daemon_pid" 2>"$dir/strace.log" &
    tracer=$!
    until [ -s "$dir/strace.log" ]; do sleep 0.1; done # it says that it has attached
    before=$(counter handovers)
    contend awaited one "$socket" 64 "$ms" >/dev/null
    after=$(counter handovers)
    kill "$tracer"
    wait "$tracer" 2>/dev/null || :
    awk -v n=$((after - before)) '$NF == "total" { print $4 / n }' "$dir/strace"
}

system_calls() {
    command -v strace >/dev/null || return 0
    in_turns 1 rlockd measure_system_calls
    row 'System calls for a hand-over, 64 clients' rlockd rlockd 1 ''
}
