#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: crowd.sh BUILD [HOSTS] [TIMES]
#
# Measures how long new locks wait when Redis forgets everything and very many hosts have to set
# theirs again: HOSTS daemons (1000) on one Redis, each with a lock. After each FLUSHALL, one of
# them is asked for a new lock. Prints for each time (5) after how many milliseconds it is granted,
# and how many of them Redis has worked: the daemons take the others, as all of them are on one
# machine.
set -eu

build=$(cd "$1" && pwd)
hosts=${2:-1000}
times=${3:-5}
dir=$(mktemp -d /tmp/rlockd-crowd.XXXXXX)
pids=''

finish() {
    status=$?
    trap - EXIT INT TERM
    # shellcheck disable=SC2086 # a list
    kill $pids 2>/dev/null || true
    wait
    rm -rf "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM

redis() {
    redis-cli -s "$dir/redis.sock" "$@" >/dev/null
}

"${RLOCK_TEST_SERVER:-redis-server}" --port 0 --unixsocket "$dir/redis.sock" --save '' \
    --maxclients 20000 >"$dir/redis.log" 2>&1 &
pids=$!
while ! redis ping 2>/dev/null; do sleep 0.1; done

i=0
while [ $i -lt "$hosts" ]; do
    i=$((i + 1))
    printf '[listen]\nsocket = %s/%d.sock\n[limits]\nconnections = 10\n[redis]\nurl = unix://%s\n' \
        "$dir" $i "$dir/redis.sock" >"$dir/$i.conf"
    "$build/rlockd" -c "$dir/$i.conf" 2>>"$dir/rlockd.log" &
    pids="$pids $!"
    # The client holds its lock until its standard input ends, as this script does.
    while [ ! -S "$dir/$i.sock" ]; do sleep 0.01; done
    RLOCK_SOCKET=$dir/$i.sock "$build/rlock" hold -q "lock-$i" >/dev/null 2>&1 &
    pids="$pids $!"
done
while [ "$(redis-cli -s "$dir/redis.sock" zcard rlockd:hosts)" -lt "$hosts" ]; do sleep 0.5; done
sleep 11 # by then all daemons know each other: they ask for the list every ten seconds

now_ms() {
    echo $(($(date +%s%N) / 1000000))
}

# All processor time of Redis, in milliseconds.
worked_ms() {
    redis-cli -s "$dir/redis.sock" info cpu |
        awk -F: '/^used_cpu_(sys|user):/ { sum += $2 } END { printf "%d\n", sum * 1000 }'
}

i=0
while [ $i -lt "$times" ]; do
    i=$((i + 1))
    worked_before_ms=$(worked_ms)
    began_ms=$(now_ms)
    redis flushall
    RLOCK_SOCKET=$dir/1.sock "$build/rlock" run -q "new-$i" true
    echo "$(($(now_ms) - began_ms)) $(($(worked_ms) - worked_before_ms))"
    while [ "$(redis-cli -s "$dir/redis.sock" --scan --pattern 'lock-*' | wc -l)" -lt "$hosts" ]; do
        sleep 0.1
    done
done | sort -n
n_lost=$(grep -c 'lost key=' "$dir/rlockd.log" || true)
echo "$n_lost locks lost"
[ "$n_lost" -eq 0 ]
