# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: the loads of `rlock run --any`, with four members and waiters on three hosts.
#
# performance.md also has figures for a larger pool and for `lease.describe = no`. No load here
# measures them. They are the script calls of one waiter, counted for 10 seconds.

# start_job NUMBER ARG...: starts `rlock run` on the host whose turn it is, and sets $pid
start_job() {
    job_socket=$dir/host$(($1 % 3 + 1)).sock
    shift
    start job "$build/rlock" run --socket "$job_socket" -q -w forever "$@"
}

# Reads lines "SECONDS start|end [MEMBER]" in the order of their times, and prints the ms from each
# end to the next start on that member. The permits of a semaphore have no names, so a job that
# starts counts as using the permit that has been free the longest.
idle_times() {
    awk '$2 == "end" { freed_at[$3, ++n_freed[$3]] = $1 }
        $2 == "start" && n_used[$3] < n_freed[$3] {
            print ($1 - freed_at[$3, ++n_used[$3]]) * 1000 }'
}

# Starts 48 jobs at once, and prints the median and the longest idle time. Their lengths are random,
# because a job starts right after a poll, and a fixed length would end at a fixed phase.
measure_idle_members() {
    start_redis remote 10
    start_hosts rlockd 3
    if [ "$who" = pool ]; then set -- --any 0-3; else set -- --limit 4; fi
    # shellcheck disable=SC2016 # for the job's shell
    job='date "+%s.%N start $RLOCK_SLOT"; sleep "$0"; date "+%s.%N end $RLOCK_SLOT"'
    lengths=$(awk -v seed="$round" 'BEGIN {
        srand(seed); for (i = 0; i < 48; i++) print 0.2 + 0.2 * rand() }')
    : >"$dir/job.log"
    server_pids=$pids job_pids='' n_jobs=0
    for length in $lengths; do
        start_job $n_jobs "$@" gpu sh -c "$job" "$length"
        job_pids="$job_pids $pid" n_jobs=$((n_jobs + 1))
    done
    for pid in $job_pids; do wait "$pid"; done
    pids=$server_pids
    LC_ALL=C sort -n "$dir/job.log" | idle_times | summarize | cut -f 1,3
}

# idle_members MEDIAN-MUST-BE
idle_members() {
    in_turns "$rounds" 'semaphore pool' measure_idle_members
    compare 'Four members, jobs on 3 hosts: a freed one is idle, ms' 1 pool "$1"
    compare '  the longest idle time, ms' 2
}

# Prints how many requests wait behind the first waiter.
count_queued() {
    for host in 1 2 3; do
        socket=$dir/host$host.sock counter claims_waiting
    done | awk '{ sum += $1 } END { print sum }'
}

# Prints the scripts and the µs of Redis in a second. Each of four hosts holds one member, so the
# host of the first waiter makes no difference. A later waiter makes one call in 5 seconds.
measure_pool_waiters() {
    start_redis local 1
    start_hosts rlockd 4
    for member in 0 1 2 3; do
        "$build/rlock" take --socket "$dir/host$((member + 1)).sock" --for 1m "gpu/$member" \
            >/dev/null
    done
    if [ "$who" = one_waiter ]; then n_waiters=1; else n_waiters=12; fi
    for waiter in $(seq "$n_waiters"); do start_job "$waiter" --any 0-3 gpu true; done
    until [ "$(count_queued)" -eq $((n_waiters - 1)) ]; do
        kill -0 "$pid"
        sleep 0.05
    done
    "$build/bench/idle" 5000 "$dir/redis.sock" "$redis_pid"
}

# pool_waiters MUST-BE
pool_waiters() {
    in_turns "$rounds" 'one_waiter twelve_waiters' measure_pool_waiters
    compare 'Waiting for four members that are all held: scripts/s' 1 twelve_waiters "$1"
    compare '  processor time of Redis, µs/s' 2 twelve_waiters "$1"
}
