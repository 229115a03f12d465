# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: what the renewals of many running `rlock run` commands cost Redis and the
# daemon. The command requests renewals itself, so OLD runs with the rlock of its own directory.
#
# The commands have distinct keys and a local Redis. They start at least 10 ms apart, and are then
# measured for one ttl, which is a multiple of each interval between renewals, in one round. The
# processor times include what the idle servers use.

# start_master REPLICAS: like start_redis(), but also with a TCP port, which a replica needs
start_master() {
    redis=$dir/redis.sock
    port=$(python3 -c 'import socket
print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    start redis "$server" --bind 127.0.0.1 --port "$port" --unixsocket "$redis" --save '' \
        --dir "$(mktemp -d -p "$dir")" --repl-diskless-sync-delay 0
    redis_pid=$pid
    await_socket "$redis"
    for replica in $(seq "$1"); do
        start replica "$server" --port 0 --unixsocket "$dir/replica$replica.sock" --save '' \
            --dir "$(mktemp -d -p "$dir")" --replicaof 127.0.0.1 "$port"
    done
    until [ "$(redis-cli -s "$redis" info replication | grep -c state=online)" -eq "$1" ]; do
        kill -0 "$pid"
        sleep 0.05
    done
}

# measure_running REPLICAS COUNT [OPTION...]: prints the scripts, the µs of Redis and the µs of the
# daemon in a second. The starts are spread out, because simultaneous renewals share a script call.
measure_running() {
    start_master "$1"
    start_hosts "$who" 1
    n_commands=$2 rlock=$build/rlock
    shift 2
    [ "$who" != old ] || rlock=$(dirname "$old")/rlock
    zone=NOON$(($(date -u +%-H) - 12)) # no day ends during the measurement
    # The commands read from a FIFO, so they all end with its only writer.
    [ -p "$dir/work" ] || mkfifo "$dir/work"
    server_pids=$pids
    start writer sleep 600 3<>"$dir/work"
    writer_pid=$pid job_pids=''
    for number in $(seq "$n_commands"); do
        start job env TZ="$zone" "$rlock" run --socket "$socket" "$@" "job/$number" cat "$dir/work"
        job_pids="$job_pids $pid"
        sleep 0.01
    done
    until [ "$(counter leases_held)" -eq "$n_commands" ]; do
        kill -0 "$pid"
        sleep 0.05
    done
    "$build/bench/idle" 120000 "$redis" "$redis_pid" "$daemon_pid"
    kill "$writer_pid"
    pids=$server_pids
    for pid in $job_pids; do wait "$pid"; done # fails if a command has lost its lock
}

# running LOAD REPLICAS COUNT [OPTION...]
# shellcheck disable=SC2016 # for awk
running() {
    load=$1
    shift
    in_turns 1 "${old:+old }rlockd" measure_running "$@"
    compare "$load: scripts/s" 1
    compare '  processor time of Redis, % of a core' '($2 / 1e4)'
    compare '  processor time of the daemon, % of a core' '($3 / 1e4)'
}
