# shellcheck shell=bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Sourced by the scripts in tests/release/released, which need several daemons and restart Redis.
# Starts servers on Unix sockets in the current directory. They end with this shell: first the
# daemons in $rlockd_pid, and then Redis, so that the daemons can release their locks.

redis_pid='' rlockd_pid=''

# stage_begin NAME: locks this directory; the children do not inherit the descriptor.
stage_begin() {
    exec 9>lock
    flock -n 9 || { echo "$1: another 'make $1' is using $PWD" >&2; exit 1; }
    rm -f redis.sock
}

# stage_start PROGRAM...: starts it in a session of its own, so that Ctrl-C does not reach it: the
# programs must end in order. If this shell is killed, the kernel ends them.
stage_start() {
    setpriv --pdeathsig TERM setsid "$@" 9>&- </dev/null &
}

# stage_wait WHAT PID COMMAND...: waits until the command succeeds; fails if the process ends first.
stage_wait() {
    local what=$1 pid=$2
    shift 2
    for _ in $(seq 200); do
        "$@" >/dev/null 2>&1 && return 0
        kill -0 "$pid" 2>/dev/null || break
        sleep 0.05
    done
    echo "$what did not start, see $PWD" >&2
    return 1
}

stage_start_redis() {
    stage_start "${RLOCK_TEST_SERVER:-redis-server}" --port 0 --unixsocket redis.sock \
        --unixsocketperm 700 --save '' --appendonly no --maxmemory-policy noeviction \
        --logfile redis.log
    redis_pid=$!
    stage_wait Redis "$redis_pid" stage_ask_redis ping
}

# stage_ask_redis COMMAND: prints the reply, a line without its type. Fails if there is none.
stage_ask_redis() {
    echo "$1" | socat -t 5 - UNIX-CONNECT:redis.sock 2>/dev/null | tr -d '+:\r' | grep .
}

stage_end() {
    local pid
    for pid in $rlockd_pid $redis_pid; do
        { kill -CONT "$pid" && kill -TERM "$pid" && wait "$pid"; } 2>/dev/null || true
    done
}
