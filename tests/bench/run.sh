#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Compares the daemon with programs that lock without it, and prints a table. It fails only if a
# program fails. This file lists the loads and their limits; the files that it includes run them.
#
#   RLOCK_BUILD  where the programs are (build)      ROUNDS   how often each is run (5)
#   BENCH_JSON   a file for the table as JSON (none) MS_EACH  how long a saturated run takes (600)
#   LEASES       how many locks are held (100000)    HOSTS    how many want one key (1000)
#   OLD          another rlockd, to measure beside this one (none)
#   ROWS         one or more of these groups of rows (all)
#
#     paced      20 and 500 locks a second, held for 5 ms and for 200 ms
#     redis      what a lock costs Redis: alone, at 500 locks a second, and with 64 clients
#     keys       one client, a repeated key, hand-overs, and a few hot keys among many
#     languages  the modules, each beside a Redis library; with a JDK, Java beside Go, and from
#                JDK 21 on also in a virtual thread
#     local      the other loads with Redis on the same host
#     pool       --any: how long a freed member is idle, and what waiters cost Redis
#     running    1,000 running commands, and 900 scheduled jobs; needs an rlock beside OLD
#     skips      what a skipped job costs Redis; needs valgrind, and an rlock beside OLD
#     scale      very many connections, locks and hosts; the command; system calls
#
# "direct" is a C program that sends SET NX PX and an unlock script. redis-py, node-redlock,
# go-redis, valgrind and strace are used if they are installed. Each further host is another daemon.
# A remote Redis is behind distance.c, a quarter of a millisecond away. A cycle is a lock and its
# unlock.
#
# A limit detects a regression; it is not a goal. A limit on speed is a ratio to another program in
# the same run. Choose it so that unchanged code meets it even in its worst round, on a fast machine
# and on a slow one. Only a value that hardly depends on the machine has an absolute limit.
#
# The time of a replacement has a limit only if OLD is given. A "no" in the table marks a missed
# limit, and needs an explanation. A slowdown of less than a third can stay within the limits; to
# see it, pass the previous commit's daemon as OLD.
set -eu

build=${RLOCK_BUILD:-build}
rounds=${ROUNDS:-5}
ms=${MS_EACH:-600}
leases=${LEASES:-100000}
hosts=${HOSTS:-1000}
old=${OLD:-}
all_groups='paced redis keys languages local pool running skips scale'
groups=${ROWS:-$all_groups}
here=$(dirname "$0")
server=${RLOCK_TEST_SERVER:-redis-server}
rivals="direct ${old:+old }rlockd"

# shellcheck source=tests/bench/servers.sh
. "$here/servers.sh"
# shellcheck source=tests/bench/rows.sh
. "$here/rows.sh"
# shellcheck source=tests/bench/paced.sh
. "$here/paced.sh"
# shellcheck source=tests/bench/saturated.sh
. "$here/saturated.sh"
# shellcheck source=tests/bench/pool.sh
. "$here/pool.sh"
# shellcheck source=tests/bench/running.sh
. "$here/running.sh"
# shellcheck source=tests/bench/skips.sh
. "$here/skips.sh"
# shellcheck source=tests/bench/scale.sh
. "$here/scale.sh"

# is_among WORD 'WORD...'
is_among() { case " $2 " in *" $1 "*) ;; *) return 1 ;; esac }

wants() { is_among "$1" "$groups"; }

for group in $groups; do
    if ! is_among "$group" "$all_groups"; then
        echo "bench: ROWS has \"$group\", which is none of: $all_groups" >&2
        exit 64
    fi
done

# The daemon needs three descriptors for a connection.
# shellcheck disable=SC3045 # every sh here has it
ulimit -n "$(ulimit -H -n)"
# shellcheck disable=SC3045
crowd=$(ulimit -n)
[ "$crowd" != unlimited ] && [ "$crowd" -lt 30200 ] && crowd=$(((crowd - 200) / 3)) || crowd=10000

dir=$(mktemp -d /tmp/rlockd-bench.XXXXXX)
journals=$(mktemp -d /dev/shm/rlockd-bench.XXXXXX) # in tmpfs, as with the service
: >"$dir/rows"

finish() {
    status=$?
    trap - EXIT INT TERM
    end_servers KILL
    [ "$status" -eq 0 ] || tail -n 5 "$dir"/*.log >&2 || :
    rm -rf "$dir" "$journals"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

if wants languages || wants local; then find_peers; fi

if wants paced; then
    paced "$rounds" 20 5 2000
    paced "$rounds" 20 200 2000
fi
if wants paced || wants redis; then
    paced $((3 * rounds)) 500 5 1000 '<= 1.8' '<= 1.3'
    ! wants paced || paced "$rounds" 500 200 2000
    idle_rows
fi

if wants redis; then
    instructions '<= 4.3'
    # The scheduler decides how many requests share a script call, so these rounds differ the most.
    saturate $((3 * rounds)) "$rivals piped" remote new 64
    compare 'New keys, 64 clients, remote Redis: cycles/s' 1 rlockd '>= 0.45'
    compare '  processor time of Redis, µs a cycle' 9 rlockd '<= 1.25'
fi

if wants keys; then
    saturate "$rounds" "$rivals piped" remote new 1
    compare 'New keys, one client, remote Redis: cycles/s' 1 rlockd '>= 1.3'
    saturate "$rounds" "$rivals piped" remote zipf 16 4 awaited
    compare 'Zipf, 16 clients on 4 hosts, remote Redis: cycles/s' 1 rlockd '>= 0.5'
    compare '  the 99th percentile of the wait, ms' 8 rlockd '<= 0.9'
    saturate "$rounds" "$rivals" remote own 1
    compare 'Same key, one client, remote Redis: cycles/s' 1 rlockd '>= 11'
    saturate "$rounds" "$rivals" remote one 2 2 paired
    # shellcheck disable=SC2016 # for awk
    compare 'Two hosts in turns, remote Redis: µs a hand-over' '(1e6 / ($2 > 0 ? $2 : 1))'
    compare '  scripts for a grant' 10
    saturate "$rounds" "$rivals notified$peers" local one 64
    compare 'One key, 64 clients, local Redis: hand-overs/s' 2 rlockd '>= 3' notified '>= 4'
    compare '  the longest wait, ms' 3 rlockd '<= 0.2' notified '<= 0.2'
fi

if wants languages; then
    languages 'New keys, each language, remote Redis: µs a cycle' remote new '<= 0.9' '<= 0.9'
    languages 'New keys, each language, local Redis: µs a cycle' local new '<= 2' ''
    languages 'Same key, each language, remote Redis: µs a cycle' remote own '' ''
fi

if wants local; then
    saturate "$rounds" "$rivals piped" local new 1
    compare 'New keys, one client, local Redis: cycles/s' 1
    saturate "$rounds" "$rivals piped" local new 64
    compare 'New keys, 64 clients, local Redis: cycles/s' 1
    compare '  processor time of Redis, µs a cycle' 9
    saturate "$rounds" "$rivals piped notified$peers" local own 1
    compare 'Same key, one client, local Redis: cycles/s' 1 rlockd '>= 0.8' notified '>= 1.5'
    saturate "$rounds" "$rivals piped notified plain$peers" local own 64
    compare 'Same key for each of 64 clients, local Redis: cycles/s' 1 \
        rlockd '>= 0.75' notified '>= 1'
    compare '  processor time of Redis, µs a cycle' 9 plain '<= 1'
    saturate "$rounds" "$rivals notified" local one 16 2 paired
    compare 'One key, two hosts with 8 clients each: hand-overs/s' 2 rlockd '>= 6' notified '>= 8'
    row "  the first host's share, %" rlockd rlockd 5 ''
    row '  the longest wait in grants, beside the mean' rlockd rlockd 6 '<= 4' rlockd 7
    beside_poller
fi

if wants pool; then
    idle_members 'value <= 100' # the time between two polls
    pool_waiters '<= 2'
fi

if wants running; then
    running '1000 running commands' 0 1000
    running '1000 running commands, with a replica' 1 1000
    # Redis records at most 900 jobs of one user.
    running '900 running scheduled jobs' 0 900 --once-per 1d
    running '900 running scheduled jobs, with a replica' 1 900 --once-per 1d
fi

if wants skips; then
    skips 'A skip of rlock run' command 'value <= 380000'
    skips 'A skip of a library' library 'value <= 140000'
fi

if wants scale; then
    command_under_lock
    many_connections
    many_leases
    replacement
    many_hosts
    system_calls
fi

print_table
