# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: how many instructions Redis needs when a host skips a job that has run on
# another host. OLD runs with the rlock of its own directory.
#
# The host skips 200 different jobs, which are new to it, and then skips each again. The count
# includes what the daemon does some time after a skip. What the idle servers use is subtracted.

# tick command|library SOCKET PAUSE KEY...: starts each daily job, and then pauses for PAUSE
# seconds. Prints a line for each job that runs.
tick() {
    client=$1 host=$2 pause=$3 rlock=$build/rlock
    shift 3
    [ "$who" != old ] || rlock=$(dirname "$old")/rlock
    if [ "$client" = library ]; then
        RLOCK_SOCKET=$host PYTHONPATH=$here/../../proto/python python3 -B -c 'import sys, time
import rlock
for key in sys.argv[2:]:
    rlock.job(key, once_per=86400)(print)(key)
    time.sleep(float(sys.argv[1]))' "$pause" "$@"
        return
    fi
    for key; do
        "$rlock" run -q --socket "$host" --once-per 1d "$key" echo "$key" || [ $? -eq 1 ]
        sleep "$pause"
    done
}

# Prints the time in seconds, and the instructions of Redis since the last call.
read_instructions() {
    callgrind_control --dump "$redis_pid" >/dev/null 2>&1
    awk -v now="$(date +%s.%N)" '$1 == "summary:" { print now, $2 }' "$dir"/skips.*
    rm "$dir"/skips.*
}

# measure_skips command|library: prints the instructions for a job's first skip, and for its second
# shellcheck disable=SC2086 # the keys are separate words
measure_skips() {
    n_jobs=200 settle_seconds=4
    keys=$(seq -f job/%g $n_jobs)
    TZ=NOON$(($(date -u +%-H) - 12)) # no day ends during the measurement
    export TZ
    start_redis local 1 valgrind --tool=callgrind --callgrind-out-file="$dir/skips"
    start_hosts "$who" 2
    runner=${sockets%,*} skipper=${sockets#*,}
    [ "$(tick "$1" "$runner" 0 warm $keys | wc -l)" -eq $((n_jobs + 1)) ]
    tick "$1" "$skipper" $settle_seconds warm >"$dir/repeated"
    {
        read_instructions
        sleep 15 # two intervals between a daemon's roll calls
        read_instructions
        for _ in first second; do
            tick "$1" "$skipper" 0.05 $keys >>"$dir/repeated"
            sleep $settle_seconds
            read_instructions
        done
    } >"$dir/counts"
    unset TZ
    [ ! -s "$dir/repeated" ]
    awk -v n_jobs=$n_jobs '{ seconds = $1 - last; last = $1 }
        NR == 2 { idle = $2 / seconds }
        NR > 2 { printf "%d ", ($2 - idle * seconds) / n_jobs }
        END { print "" }' "$dir/counts"
}

# skips LOAD command|library MUST-BE
skips() {
    if ! command -v valgrind >/dev/null; then
        echo "bench: valgrind is missing, so Redis's instructions are not counted" >&2
        return
    fi
    in_turns 1 "${old:+old }rlockd" measure_skips "$2"
    compare "$1: Redis's instructions" 1 rlockd "$3"
    compare '  another skip of the job within a minute' 2 rlockd "$3"
}
