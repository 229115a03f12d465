# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: the loads in which clients lock and unlock without a pause. The clients are
# those of contend.c, and of peer.py, peer.cjs, peer.go and Peer.java for other languages.
#
# A single client and its local servers run on different cores. In the loads with two hosts, the
# client of rlockd sends each release together with its next acquire ("paired").
#
# performance.md has the waits of a program that polls, which no load here measures. They are those
# of Symfony 5.4's blocking acquire() against two clients of rlockd that lock in a loop, for 100 ms
# each time.

peers='' # the installed Redis libraries that can run many clients
pairs='' # each installed Redis library, a comma, and our module for its language; and go,java

find_peers() {
    if python3 -c 'import redis' 2>/dev/null; then
        peers="$peers redis-py" pairs="$pairs redis-py,python"
    fi
    if node -e 'require("redlock"); require("ioredis")' 2>/dev/null; then
        peers="$peers node-redlock" pairs="$pairs node-redlock,node"
    fi
    gocode=/usr/share/gocode
    if [ -e "$gocode/src/gopkg.in/redis.v5" ] && command -v go >/dev/null; then
        mkdir -p "$dir/go/src"
        ln -s "$PWD/proto/go" "$dir/go/src/rlock"
        GO111MODULE=off GOPATH=$dir/go:$gocode GOCACHE=$dir/cache \
            go build -o "$dir/peer" "$here/peer.go"
        pairs="$pairs go-redis,go"
    fi
    if [ -e "$dir/peer" ] && [ -e "$build/rlock.jar" ]; then
        javac -cp "$build/rlock.jar" -d "$dir" "$here/Peer.java"
        pairs="$pairs go,java"
        if javac --release 21 --version >/dev/null 2>&1; then pairs="$pairs go,virtual"; fi
    fi
}

# contend MANNER KEYS SOCKETS CLIENTS MS [METER...]: fails if two clients held a key at once
contend() {
    numbers=$(run_client "$build/bench/contend" "$@")
    if [ "$(echo "$numbers" | cut -d ' ' -f 4)" != 0 ]; then
        echo "bench: two clients were inside at once" >&2
        exit 1
    fi
    echo "$numbers"
}

# measure_saturated local|remote KEYS CLIENTS HOSTS MANNER
measure_saturated() {
    start_redis "$1" 10
    start_hosts "$who" "$4"
    if [ "$1" = local ] && [ "$3" = 1 ]; then separate_client; fi
    case $who in
    direct | piped | notified) manner=$who ;;
    *) manner=$5 ;;
    esac
    case $who in
    redis-py | python) run_client python3 "$here/peer.py" "$who" "$2" "$sockets" "$3" "$ms" ;;
    node-redlock | node) run_client node "$here/peer.cjs" "$who" "$2" "$sockets" "$3" "$ms" ;;
    go-redis | go) run_client "$dir/peer" "$who" "$2" "$sockets" "$ms" ;;
    java) run_client java -cp "$build/rlock.jar:$dir" Peer "$2" "$sockets" "$ms" ;;
    virtual) run_client java -cp "$build/rlock.jar:$dir" Peer "$2" "$sockets" "$ms" virtual ;;
    *) contend "$manner" "$2" "$sockets" "$3" "$ms" "$redis_pid" "$dir/redis.sock" ;;
    esac
}

# saturate ROUNDS 'WHO...' local|remote KEYS CLIENTS [HOSTS MANNER]: a load. MANNER is that of the
# clients of rlockd. The columns are those of contend.c, then Redis's µs (9) and scripts (10).
saturate() {
    in_turns "$1" "$2" measure_saturated "$3" "$4" "$5" "${6:-1}" "${7:-awaited}"
}

# languages LOAD local|remote KEYS PYTHON-MUST-BE OTHERS-MUST-BE: each module beside the library
# that its programs would use otherwise. Debian has no such library for Java, which is beside Go.
languages() {
    for pair in $pairs; do
        saturate "$rounds" "${pair%,*} ${pair#*,}" "$2" "$3" 1
        case $pair in
        *,python) must_be=$4 ;;
        *,java | *,virtual) must_be='<= 1.5' ;;
        *) must_be=$5 ;;
        esac
        # shellcheck disable=SC2016 # for awk
        compare "$1" '(1e6 / $1)' "${pair#*,}" "$must_be"
    done
}

measure_beside_poller() {
    start_redis local 10
    start_hosts rlockd 1
    start contend "$build/bench/contend" notified one "$socket" 3 10000
    run_client python3 "$here/peer.py" "$who" one "$redis" 1 9000
    wait "$pid"
    pids=${pids#* }
}

# How often redis-py acquires a key that the daemon's clients want all the time.
beside_poller() {
    case $peers in *redis-py*) ;; *) return ;; esac
    in_turns 1 redis-py measure_beside_poller
    row 'Beside 3 clients of the daemon on its key, grants/s' redis-py redis-py 1 ''
}
