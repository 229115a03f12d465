# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: the loads of paced.c, in which locks on new keys arrive at a given rate.
#
# At 20 locks a second, Redis's periodic tasks would cost as much as the locks. So Redis runs them
# once a second instead of ten times, and what the idle servers still use is subtracted.

# pace SOCKET RATE HOLD-MS MS SEED [METER...]
pace() {
    if [ "$who" = direct ]; then manner=direct; else manner=awaited; fi
    run_client "$build/bench/paced" $manner "$@"
}

start_warm_servers() {
    start_redis remote 1
    start_hosts "$who" 1
    pace "$sockets" 2000 1 100 1 >/dev/null
}

# Prints the µs that Redis and the daemon use in a second.
measure_idle() {
    start_warm_servers
    # shellcheck disable=SC2086 # direct has no daemon
    "$build/bench/idle" 3000 "$redis_pid" $daemon_pid
}

# measure_paced RATE HOLD-MS MS: prints the four waits of paced.c, and then for each lock: the µs of
# the clients and the daemon, the µs of Redis, and the scripts
measure_paced() {
    start_warm_servers
    # shellcheck disable=SC2086 # direct has no daemon
    pace "$sockets" "$@" "$round" "$dir/redis.sock" "$redis_pid" $daemon_pid >"$dir/paced"
    paste "$dir/idle/$who" "$dir/paced" | awk -F '\t' '{
        split($1, idle, " ")
        split($2, run, " ")
        print run[1], run[2], run[3], run[4], run[5] + run[9] - idle[2] * run[6],
            run[8] - idle[1] * run[6], run[7] }'
}

# paced ROUNDS RATE HOLD-MS MS [REDIS-MUST-BE SCRIPTS-MUST-BE]: a load and its rows
paced() {
    if [ ! -d "$dir/idle" ]; then
        in_turns 1 "$rivals" measure_idle
        mv "$dir/runs" "$dir/idle"
    fi
    in_turns "$1" "$rivals" measure_paced "$2" "$3" "$4"
    n_locks=$(($2 * $4 / 1000))
    compare "$2 locks/s held for $3 ms, remote Redis: acquire, µs" 1
    [ $n_locks -lt 500 ] || compare '  acquire, 99th percentile, µs' 2
    compare '  release, µs' 3
    [ $n_locks -lt 500 ] || compare '  release, 99th percentile, µs' 4
    compare '  processor time of clients and daemon, µs a lock' 5
    compare '  processor time of Redis, µs a lock' 6 rlockd "${5-}"
    compare '  scripts for a lock' 7 rlockd "${6-}"
}

# The rows of what paced() has subtracted.
idle_rows() {
    rm -rf "$dir/runs"
    mv "$dir/idle" "$dir/runs"
    compare 'Idle, subtracted above: processor time of Redis, µs/s' 1
    compare '  processor time of the daemon, µs/s' 2
}

# count_instructions RATE: sets $count to all instructions of a Redis that serves evenly spaced
# locks for 4 seconds
count_instructions() {
    start_redis local 1 valgrind --tool=callgrind --callgrind-out-file="$dir/callgrind"
    start_hosts "$who" 1
    pace "$sockets" "$1" 1 4000 even >/dev/null
    end_servers TERM
    count=$(awk '$1 == "summary:" { print $2 }' "$dir/callgrind")
}

# The start-up and the idle work are the same in both counts, and cancel. At 40 locks a second, no
# release waits for another, so each acquire and each release is a call of its own.
measure_instructions() {
    count_instructions 1
    few=$count
    count_instructions 40
    echo $(((count - few) / (4 * (40 - 1))))
}

# instructions MUST-BE
instructions() {
    if ! command -v valgrind >/dev/null; then
        echo "bench: valgrind is missing, so Redis's instructions are not counted" >&2
        return
    fi
    in_turns 1 "$rivals" measure_instructions
    compare "A lock and unlock that come alone: Redis's instructions" 1 rlockd "$1"
}
