# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: starts and ends the servers of one measurement, in $dir and $journals.
#
# Each server and client gets a session of its own. The kernel shares processors among sessions
# first, so many clients in the same session would slow down the servers.

pids='' # the newest first
all_cores=$(awk '$1 == "Cpus_allowed_list:" { print $2 }' /proc/self/status)
client_cores=$all_cores

# start NAME PROGRAM...: starts it with the log NAME.log, and sets $pid
start() {
    log=$dir/$1.log
    shift
    setsid "$@" >>"$log" 2>&1 &
    pid=$!
    pids="$pid $pids"
}

# run_client PROGRAM...
run_client() { setsid -w taskset -c "$client_cores" "$@"; }

# Gives the client one core and the running servers the others, until end_servers(). One client and
# a local server take turns. If the kernel puts them on one core, as it does for some programs, no
# idle core has to be woken, and in a virtual machine they run three times as fast.
separate_client() {
    cores=$(echo "$all_cores" |
        awk -v RS=, -F - '{ for (core = $1 + 0; core <= $NF + 0; core++) print core }')
    server_cores=$(echo "$cores" | tail -n +2 | paste -s -d ,)
    [ -n "$server_cores" ] || return 0
    client_cores=$(echo "$cores" | head -n 1)
    for pid in $pids; do taskset -a -p -c "$server_cores" "$pid" >/dev/null; done
}

# await_socket PATH: waits until the process that was started last has created it
await_socket() {
    until [ -S "$1" ]; do
        kill -0 "$pid"
        sleep 0.005
    done
}

# end_servers SIGNAL: ends them one after the other, Redis last
end_servers() {
    for pid in $pids; do
        if kill -s "$1" "$pid" 2>/dev/null; then wait "$pid" 2>/dev/null || :; fi
    done
    pids='' client_cores=$all_cores
    rm -f "$dir"/*.sock "$journals"/*
}

# start_redis local|remote HZ [WRAPPER...]: sets $redis_pid, and $redis to the socket for clients.
# HZ is how often Redis runs its periodic tasks in a second. Meters use $dir/redis.sock.
start_redis() {
    redis=$dir/redis.sock redis_place=$1 hz=$2
    shift 2
    start redis "$@" "$server" --port 0 --unixsocket "$redis" --save '' --appendonly no \
        --dir "$dir" --hz "$hz"
    # shellcheck disable=SC2034 # for the other parts
    redis_pid=$pid
    await_socket "$redis"
    if [ "$redis_place" = remote ]; then
        redis=$dir/remote.sock
        start distance "$build/bench/distance" "$redis" "$dir/redis.sock" 250
        await_socket "$redis"
    fi
}

# start_daemon WHO NUMBER: starts a daemon for $redis, and sets $pid and $socket
start_daemon() {
    socket=$dir/host$2.sock program=$build/rlockd journal=$journals/$2 large_pages=1 linger=auto
    case $1 in
    old) program=$old ;;
    plain) linger=0 ;;
    old_plain) program=$old linger=0 ;;
    small) journal=none large_pages=0 ;; # otherwise, 1,000 daemons would not fit into memory
    esac
    cat >"$dir/host$2.conf" <<-END
	[listen]
	socket = $socket
	[redis]
	url = unix://$redis
	[lease]
	linger = $linger
	[limits]
	connections = $((crowd + 10))
	connections_per_user = $((crowd + 10))
	memory_per_user = 1g
	[session]
	journal = $journal
	END
    # The same settings as in the service. Without them, a renewal costs the daemon more, and a
    # replacement takes longer.
    tunables=glibc.malloc.hugetlb=$large_pages:glibc.malloc.tcache_count=2048
    start rlockd env GLIBC_TUNABLES="$tunables" "$program" -c "$dir/host$2.conf"
    await_socket "$socket"
}

# start_hosts WHO HOSTS: starts the daemons that WHO needs, if any, and waits until the last one
# grants locks. Sets $sockets to those that its clients use, and $daemon_pid to that daemon or ''.
# shellcheck disable=SC2034 # for the other parts
start_hosts() {
    sockets='' daemon_pid=''
    case $1 in
    direct | piped | redis-py | node-redlock | go-redis)
        sockets=$redis
        return
        ;;
    esac
    for host in $(seq "$2"); do
        start_daemon "$1" "$host"
        sockets=${sockets:+$sockets,}$socket daemon_pid=$pid
    done
    RLOCK_SOCKET=$socket "$build/rlock" run -q first true
}
