#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Compares the daemon with programs that lock without it, on one Redis, in turns, and prints medians
# and ratios as a table. It fails only if a program fails.
#
# Each server and client gets a session of its own. The kernel shares processors among sessions
# first, so many clients in the same session would slow down the servers.
#
#   RLOCK_BUILD  where the programs are (build)      ROUNDS   how often each is run (5)
#   BENCH_JSON   a file for the table as JSON (none) MS_EACH  how long each run takes (300)
#   LEASES       how many locks are held (100000)    HOSTS    how many want one key (1000)
#   OLD          another rlockd, to measure beside this one (none)
#   ROWS         "languages": only the rows of the modules and their peers (all rows)
#
# "direct" is a C program that sends SET NX PX and an unlock script. It runs twice in each round:
# the difference is the noise of the machine. redis-py, node-redlock, go-redis and strace are used
# if they are installed, as are the languages of our modules. Each further host is another daemon
# on that Redis. "far" is the same Redis behind distance.c, a quarter of a millisecond away; the
# table calls it remote. A cycle is a lock and its unlock.
set -eu

build=${RLOCK_BUILD:-build}
rounds=${ROUNDS:-5}
ms=${MS_EACH:-300}
leases=${LEASES:-100000}
hosts=${HOSTS:-1000}
old=${OLD:-}
here=$(dirname "$0")
tab=$(printf '\t')
server=${RLOCK_TEST_SERVER:-redis-server}

# The daemon needs three descriptors for a connection.
# shellcheck disable=SC3045 # every sh here has it
ulimit -n "$(ulimit -H -n)"
# shellcheck disable=SC3045
crowd=$(ulimit -n)
[ "$crowd" != unlimited ] && [ "$crowd" -lt 30200 ] && crowd=$(((crowd - 200) / 3)) || crowd=10000

dir=$(mktemp -d /tmp/rlockd-bench.XXXXXX)
journals=$(mktemp -d /dev/shm/rlockd-bench.XXXXXX) # in tmpfs, as with the service
pids=''

# end_last: ends the process that was started last
end_last() {
    if kill "${pids%% *}" 2>/dev/null; then wait "${pids%% *}" 2>/dev/null || :; fi
    pids=${pids#* }
}

finish() {
    status=$?
    trap - EXIT INT TERM
    while [ -n "$pids" ]; do end_last; done
    [ "$status" -eq 0 ] || tail -n 5 "$dir"/*.log >&2
    rm -rf "$dir" "$journals"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# start_redis NAME: starts one, and sets $pid
start_redis() {
    setsid "$server" --port 0 --unixsocket "$dir/$1.sock" --save '' --appendonly no \
        --dir "$dir" >"$dir/$1.log" 2>&1 &
    pid=$!
    pids="$pid $pids"
    "$contend" direct one "$dir/$1.sock" 1 100 >/dev/null # waits for it, and warms it up
}

# daemon NAME LINGER [REDIS]: starts one, and sets $pid and $socket. A NAME with "old" runs $OLD
daemon() {
    socket=$dir/$1.sock program=$build/rlockd journal=$journals/$1 large_pages=1
    rm -f "$journal"
    case $1 in
    *old*) program=$old ;;
    host*) journal=none large_pages=0 ;; # so many daemons would not fit into memory
    esac
    cat >"$dir/$1.conf" <<-END
	[listen]
	socket = $socket
	[redis]
	url = unix://$dir/${3:-redis}.sock
	[lease]
	linger = $2
	[limits]
	connections = $((crowd + 10))
	connections_per_user = $((crowd + 10))
	memory_per_user = 1g
	[session]
	journal = $journal
	END
    # The same settings as in the service.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=$large_pages:glibc.malloc.tcache_count=2048 \
        setsid "$program" -c "$dir/$1.conf" >>"$dir/rlockd.log" 2>&1 &
    pid=$!
    pids="$pid $pids"
    until [ -S "$socket" ]; do
        kill -0 "$pid"
        sleep 0.01
    done
}

# run NAME PROGRAM...: one run, its numbers appended to DIR/NAME
run() {
    name=$1
    shift
    setsid -w "$@" >>"$dir/$name"
}

# median NAME COLUMN: a number, or an expression of awk in parentheses
median() {
    case $2 in [0-9]*) set -- "$1" "\$$2" ;; esac
    awk "{ print $2 }" "$dir/$1" | sort -g |
        awk '{ value[NR] = $1 } END { print value[int((NR + 1) / 2)] }'
}

# calc EXPRESSION
calc() { awk "BEGIN { printf \"%.3f\", $1 }"; }

# row LOAD WHO VALUE DIRECT MUST-BE: a line of the table. MUST-BE is a limit for the ratio, or for
# the value if there is no ratio
row() { printf '%s\t%s\t%s\t%s\t%s\n' "$@" >>"$dir/rows"; }

contend=$build/bench/contend
start_redis redis
redis=$pid
daemon rlockd auto
daemon second auto
daemon plain 0
plain=$pid
setsid "$build/bench/distance" "$dir/far.sock" "$dir/redis.sock" 250 2>"$dir/distance.log" &
pids="$! $pids"
until [ -S "$dir/far.sock" ]; do sleep 0.1; done
for host in rlockd second third fourth; do daemon "far_$host" auto far; done
# New daemons wait for half a minute if they find an old one on a Redis that has just started.
RLOCK_SOCKET=$socket "$build/rlock" run -q first true
if [ -n "$old" ]; then
    daemon old auto
    for host in old old_second old_third old_fourth; do daemon "far_$host" auto far; done
fi
daemon crowd auto

peers=''
python3 -c 'import redis' 2>/dev/null && peers="$peers redis-py"
node -e 'require("redlock"); require("ioredis")' 2>/dev/null && peers="$peers node-redlock"

# The module of each language, and the library that its programs would use otherwise.
languages=python
! command -v node >/dev/null || languages="$languages node"
gocode=/usr/share/gocode
if [ -e "$gocode/src/gopkg.in/redis.v5" ] && command -v go >/dev/null; then
    mkdir -p "$dir/go/src"
    ln -s "$PWD/proto/go" "$dir/go/src/rlock"
    GO111MODULE=off GOPATH=$dir/go:$gocode GOCACHE=$dir/cache \
        go build -o "$dir/peer" "$here/peer.go"
    languages="$languages go go-redis"
fi

# measure KEYS CLIENTS WHO...: each once. far_WHO: with Redis at a distance
measure() {
    keys=$1 clients=$2
    shift 2
    for name in "$@"; do
        who=${name#far_}
        manner=$who at=$dir/rlockd.sock of_redis=$dir/redis.sock second=$dir/second.sock
        [ "$who" = "$name" ] ||
            at=$dir/far_rlockd.sock of_redis=$dir/far.sock second=$dir/far_second.sock
        case $who in
        direct | piped | *-*) at=$of_redis ;; # also redis-py, go-redis
        again) manner=direct at=$of_redis ;;
        hosts_old) manner=paired at=$dir/far_old.sock,$dir/far_old_second.sock ;;
        four) manner=awaited at=$at,$second,$dir/far_third.sock,$dir/far_fourth.sock ;;
        four_old)
            manner=awaited at=$dir/far_old.sock,$dir/far_old_second.sock
            at=$at,$dir/far_old_third.sock,$dir/far_old_fourth.sock
            ;;
        hosts_*) manner=${who#hosts_} at=$at,$second ;;
        plain | old) manner=awaited at=$dir/$name.sock ;;
        esac
        set -- "$keys" "$at" "$clients" "$ms"
        case $who in
        redis-py | python) set -- python3 "$here/peer.py" "$who" "$@" ;;
        node-redlock | node) set -- node "$here/peer.cjs" "$who" "$@" ;;
        go*) set -- "$dir/peer" "$who" "$keys" "$at" "$ms" ;;
        *) set -- "$contend" "$manner" "$@" "$redis" "$dir/redis.sock" ;;
        esac
        run "$keys.$clients.$name" "$@"
    done
}

# start_up NAME COMMAND...: how long the command takes, in µs, the mean of 50 times
start_up() {
    name=$1
    shift
    began=$(date +%s%N)
    for _ in $(seq 50); do "$@"; done
    echo $((($(date +%s%N) - began) / 50000)) >>"$dir/start.$name"
}

# stand THING SOCKET COUNT MS: once, with the daemon that was started last
stand() { run "stand.$1.$3" "$build/bench/stand" "$@" "$pid" "$redis"; }

# counter NAME: one of the daemon's numbers
counter() {
    RLOCK_SOCKET=$socket "$build/rlock" stats --json | sed "s/.*\"$1\":\([0-9]*\).*/\1/"
}

# Waits until the daemon has noticed the end of all connections.
await_quiet() {
    for _ in $(seq 100); do
        [ "$(counter connections)" != 1 ] || return 0
        sleep 0.1
    done
    return 1
}

# Each module runs beside the library that its programs would use otherwise.
measure_languages() {
    for peer in $peers $languages; do
        measure new 1 "far_$peer" "$peer"
        measure own 1 "far_$peer"
    done
}

# language LOAD NAME PEER MODULE TEXT MUST-BE: rows in µs for a module and its peer, if both ran
language() {
    [ -e "$dir/$2$3" ] && [ -e "$dir/$2$4" ] || return 0
    theirs=$(calc "1e6 / $(median "$2$3" 1)")
    row "$1" "$3" "$theirs" "$theirs" ''
    row "$1" "rlockd, from $5" "$(calc "1e6 / $(median "$2$4" 1)")" "$theirs" "$6"
}

# languages LOAD NAME PYTHON-MUST-BE OTHERS-MUST-BE
languages() {
    language "$1" "$2" redis-py python Python "$3"
    language "$1" "$2" node-redlock node Node.js "$4"
    language "$1" "$2" go-redis go Go "$4"
}

language_rows() {
    languages 'New keys, each language, remote Redis: µs a cycle' new.1.far_ '<= 0.75' '<= 0.75'
    languages 'New keys, each language, local Redis: µs a cycle' new.1. '<= 1' ''
    languages 'Same key, each language, remote Redis: µs a cycle' own.1.far_ '' ''
}

print_table() {
    model=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
    machine="$(nproc) cores, ${model:-$(uname -m)}, Linux $(uname -r | cut -d- -f1)"
    machine="$machine, Redis $("$server" --version | sed 's/.* v=\([^ ]*\).*/\1/')"
    awk -F "$tab" -v machine="$machine" -v rounds="$rounds" -v ms="$ms" \
        -v json="${BENCH_JSON:-}" -f "$here/table.awk" "$dir/rows"
}

if [ "${ROWS:-}" = languages ]; then
    for _ in $(seq "$rounds"); do measure_languages; done
    language_rows
    print_table
    exit
fi

for _ in $(seq "$rounds"); do
    # shellcheck disable=SC2086 # a list
    {
        for clients in 1 64; do
            measure new $clients far_direct far_awaited ${old:+far_old} far_piped far_again
            measure new $clients direct awaited ${old:+old} piped again
        done
        measure zipf 16 far_direct far_four ${old:+far_four_old} far_piped far_again
        measure own 1 far_direct far_awaited ${old:+far_old} far_piped far_again
        measure one 2 far_direct far_hosts_paired ${old:+far_hosts_old}
        measure own 1 direct awaited ${old:+old} piped notified again $peers
        measure own 64 direct awaited ${old:+old} piped notified again plain $peers
        measure one 64 direct awaited ${old:+old} notified again $peers
        measure one 16 direct hosts_paired hosts_notified again
    }
    measure_languages
    start_up flock flock "$dir/flock" true
    RLOCK_SOCKET=$dir/rlockd.sock start_up rlock "$build/rlock" run start -- true
    stand waiting "$socket" "$crowd" "$ms"
    await_quiet
    stand waiting "$socket" 100 "$ms"
    stand idle "$socket" "$crowd" "$ms"
    await_quiet
done

# Each lock is renewed after a third of its ttl of 30 s. A fresh daemon shows what memory it needs.
for _ in $(seq "$rounds"); do
    for who in new ${old:+old}; do
        daemon "${who}_leases" auto
        [ "$who" = old ] || stand direct "$dir/redis.sock" "$leases" 10000
        run "leases.$who" "$build/bench/stand" leases "$socket" "$leases" 10000 "$pid" "$redis"
        while [ "$(counter keys)" != 0 ]; do sleep 0.1; done
        end_last
        daemon "${who}_replaced" 0
        run "pause.$who" "$build/bench/pause" "$socket" 1000 10 5
        end_last
    done
done

# Very many hosts get a Redis of their own, so that they do not disturb the other rows.
others=$pids sockets=''
start_redis crowded
for host in $(seq "$hosts"); do
    daemon "host$host" auto crowded
    sockets=$sockets,$socket
done
for _ in $(seq "$rounds"); do
    run one.hosts "$contend" paired one "$sockets" "$hosts" 3000 "$dir/crowded.sock"
done
while [ "$pids" != "$others" ]; do end_last; done

if awk '$4 + 0 != 0 { found = 1 } END { exit !found }' "$dir"/one.* "$dir"/own.*; then
    echo "bench: two clients were inside at once" >&2
    exit 1
fi

# The others are compared with the median of all runs of direct.
for name in new.1 new.64 own.1 own.64 one.64 one.16; do
    cat "$dir/$name.direct" "$dir/$name.again" >"$dir/$name.all"
done
for name in new.1 new.64 zipf.16 own.1; do
    cat "$dir/$name.far_direct" "$dir/$name.far_again" >"$dir/$name.far_all"
done

# compare LOAD NAME COLUMN WHO TEXT MUST-BE: a row for one program, compared with direct
compare() {
    case $4 in far_*) all=far_all ;; *) all=all ;; esac
    if [ -e "$dir/$2.$4" ]; then
        row "$1" "$5" "$(median "$2.$4" "$3")" "$(median "$2.$all" "$3")" "$6"
    fi
}

# everybody LOAD NAME COLUMN AWAITED-MUST-BE NOTIFIED-MUST-BE
everybody() {
    compare "$1" "$2" "$3" direct direct ''
    compare "$1" "$2" "$3" again 'direct, once more' ''
    compare "$1" "$2" "$3" piped 'direct, unlock not awaited' ''
    compare "$1" "$2" "$3" redis-py redis-py ''
    compare "$1" "$2" "$3" node-redlock node-redlock ''
    compare "$1" "$2" "$3" old 'the old rlockd' ''
    compare "$1" "$2" "$3" awaited rlockd "$4"
    compare "$1" "$2" "$3" notified 'rlockd, unlock not awaited' "$5"
}

# each WHAT NAME COLUMN WHO TEXT MUST-BE: a row in µs for one thing, compared with direct's
each() {
    if [ -e "$dir/$2.$4" ]; then
        row "$1" "$5" "$(calc "1e6 / $(median "$2.$4" "$3")")" \
            "$(calc "1e6 / $(median "$2.${7:-far_direct}" "$3")")" "$6"
    fi
}

# distant LOAD NAME COLUMN MUST-BE: rows for one load, with Redis at a distance
distant() {
    compare "$1" "$2" "$3" far_direct direct ''
    compare "$1" "$2" "$3" far_again 'direct, once more' ''
    compare "$1" "$2" "$3" far_piped 'direct, unlock not awaited' ''
    compare "$1" "$2" "$3" far_old 'the old rlockd' ''
    compare "$1" "$2" "$3" far_four_old 'the old rlockd' ''
    compare "$1" "$2" "$3" far_awaited rlockd "$4"
    compare "$1" "$2" "$3" far_four rlockd "$4"
}

distant 'New keys, one client, remote Redis: cycles/s' new.1 1 '>= 1.7'
distant 'New keys, 64 clients, remote Redis: cycles/s' new.64 1 '>= 1.1'
distant "The same: Redis's processor time, µs a cycle" new.64 9 '<= 0.5'
distant 'Zipf, 16 clients on 4 hosts, remote Redis: cycles/s' zipf.16 1 '>= 1.1'
distant 'The same: the 99th percentile of the wait, ms' zipf.16 8 '<= 0.3'
distant 'Same key, one client, remote Redis: cycles/s' own.1 1 '>= 27'
language_rows
everybody 'New keys, one client, local Redis: cycles/s' new.1 1 '' ''
everybody 'New keys, 64 clients, local Redis: cycles/s' new.64 1 '' ''
everybody "The same: Redis's processor time, µs a cycle" new.64 9 '' ''

load='Two hosts in turns, remote Redis: µs a hand-over'
each "$load" one.2 2 far_direct direct ''
each "$load" one.2 2 far_hosts_old 'the old rlockd' ''
each "$load" one.2 2 far_hosts_paired rlockd ''
row 'Scripts for a grant, hosts in turns on one key' '2 hosts' \
    "$(median one.2.far_hosts_paired 10)" '' ''
row 'Scripts for a grant, hosts in turns on one key' "$hosts hosts" "$(median one.hosts 9)" '' ''
row 'A command under a lock, µs' 'flock F true' "$(median start.flock 1)" \
    "$(median start.flock 1)" ''
row 'A command under a lock, µs' 'rlock run K -- true' "$(median start.rlock 1)" \
    "$(median start.flock 1)" ''
everybody 'Same key, one client, local Redis: cycles/s' own.1 1 '>= 1.15' '>= 2.2'
everybody 'Same key for each of 64 clients, local Redis: cycles/s' own.64 1 '>= 1.3' '>= 2.2'
load="The same: Redis's processor time, µs a cycle"
compare "$load" own.64 9 direct direct ''
compare "$load" own.64 9 awaited rlockd ''
compare "$load" own.64 9 plain 'rlockd, linger = 0' '<= 0.25'
everybody 'One key, 64 clients, local Redis: hand-overs/s' one.64 2 '>= 4' '>= 4'
everybody 'The same: the longest wait, ms' one.64 3 '<= 0.2' '<= 0.2'

load='One key, two hosts with 8 clients each: hand-overs/s'
compare "$load" one.16 2 direct direct ''
compare "$load" one.16 2 again 'direct, once more' ''
compare "$load" one.16 2 hosts_paired rlockd '>= 8'
compare "$load" one.16 2 hosts_notified 'rlockd, unlock not awaited' '>= 8'
row "The same: the first host's share, %" rlockd "$(median one.16.hosts_paired 5)" '' ''
row 'The same: the longest wait in grants, beside the mean' rlockd \
    "$(median one.16.hosts_paired 6)" "$(median one.16.hosts_paired 7)" '<= 4'

# most NAME COLUMN: memory grows but once
most() { awk -v column="$2" '$column > most { most = $column } END { print most + 0 }' "$dir/$1"; }

few=$(calc "$(median stand.waiting.100 4) / $(median stand.waiting.100 1)")
many=$(calc "$(median "stand.waiting.$crowd" 4) / $(median "stand.waiting.$crowd" 1)")
row "A hand-over with $crowd waiting, µs, beside one with 100" rlockd "$many" "$few" '<= 3'
each=$(calc "$(most "stand.waiting.$crowd" 2) / 1024")
row '  memory for each of them, KiB' rlockd "$each" '' '<= 6'
row "$crowd connections that do nothing, % of a core" rlockd \
    "$(calc "$(median "stand.idle.$crowd" 4) / 1e4")" '' '<= 0.1'

# both LOAD NAME COLUMN DIRECT MUST-BE: a row for this daemon, and one for the old one
both() {
    [ -z "$old" ] || row "$1" 'the old rlockd' "$(median "$2.old" "$3")" "$4" ''
    row "$1" rlockd "$(median "$2.new" "$3")" "$4" "$5"
}

# shellcheck disable=SC2016 # for awk
{
    load="$leases held locks, ttl 30 s: µs a renewal"
    direct=$(median "stand.direct.$leases" '(($3 + $5) / $1)')
    row "$load" 'direct, pipelined' "$direct" "$direct" ''
    both "$load" leases '(($4 + $5) / $1)' "$direct" ''
    both "The same: the daemon's part of a core, %" leases '($4 / 1e4)' '' '<= 3.5'
}
both 'The same: memory for a lock, bytes' leases 2 '' ''
both 'A replacement, 1000 clients with 10 locks each, ms' pause 1 '' '<= 50'

# system_calls: how many system calls the daemon makes for a hand-over
system_calls() {
    socket=$dir/plain.sock
    timeout -k 1 20 strace -f -c -o "$dir/strace" -p "$plain" 2>"$dir/strace.log" &
    tracer=$!
    until [ -s "$dir/strace.log" ]; do sleep 0.1; done # it says that it has attached
    before=$(counter handovers)
    setsid -w "$contend" awaited one "$socket" 64 "$ms" >/dev/null
    after=$(counter handovers)
    kill "$tracer"
    wait "$tracer" 2>/dev/null || :
    awk -v n=$((after - before)) '$NF == "total" { printf "%.2f", $4 / n }' "$dir/strace"
}
if [ -e "$dir/one.64.redis-py" ]; then
    "$contend" notified one "$dir/rlockd.sock" 3 10000 >"$dir/beside" &
    run beside.redis-py python3 "$here/peer.py" redis-py one "$dir/redis.sock" 1 9000
    wait $!
    row 'Beside 3 clients of the daemon on its key, grants/s' redis-py \
        "$(median beside.redis-py 1)" '' ''
fi
if command -v strace >/dev/null; then
    row 'System calls for a hand-over, 64 clients' rlockd "$(system_calls)" '' ''
fi

print_table
