# shellcheck shell=sh disable=SC2154 # run.sh and its other parts set the variables
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A part of run.sh: runs programs in turns, and makes rows of the table from their numbers.
# $dir/runs/WHO has a line of numbers for each round of the present load. In the functions below,
# VALUE is the number of a column of those lines, or an expression of awk in parentheses.

# in_turns ROUNDS 'WHO...' COMMAND...: begins a load. Calls COMMAND with $who and $round set, and
# saves its output. Each round begins with the next program, so that none is always the first.
in_turns() {
    n_rounds=$1 programs=$2 order=$2
    shift 2
    rm -rf "$dir/runs"
    mkdir "$dir/runs"
    # shellcheck disable=SC2034 # for COMMAND
    for round in $(seq "$n_rounds"); do
        for who in $order; do
            "$@" >>"$dir/runs/$who"
            end_servers KILL
        done
        order=$(echo "$order" | awk '{ first = $1; $1 = ""; print $0, first }')
    done
}

# values WHO VALUE: one for each round
values() {
    case $2 in [0-9]*) set -- "$1" "\$$2" ;; esac
    awk "{ print $2 }" "$dir/runs/$1"
}

# Prints the median, the lowest and the highest of the numbers in its input, with tabs between.
summarize() {
    sort -g | awk -v OFS='\t' '{ each[NR] = $1 } END {
        print NR ? (each[int((NR + 1) / 2)] + each[int(NR / 2) + 1]) / 2 : "", each[1], each[NR] }'
}

# median WHO VALUE
median() { values "$@" | summarize | cut -f 1; }

# row LOAD TEXT WHO VALUE MUST-BE [BASE BASE-VALUE]: a line of the table; see table.awk. Its ratio
# is the median of the ratios of each round to the program BASE.
row() {
    ratios=''
    if [ $# -gt 5 ]; then
        values "$6" "$7" >"$dir/base"
        ratios=$(values "$3" "$4" | paste - "$dir/base" |
            awk '$2 > 0 { print $1 / $2 }' | summarize)
    fi
    printf '%s\t%s\t%s\t%s\t%s\n' "$1" "$2" "$(median "$3" "$4")" "$5" "$ratios" >>"$dir/rows"
}

describe() {
    case $1 in
    piped) echo 'direct, unlock not awaited' ;;
    old | old_plain) echo 'the old rlockd' ;;
    notified) echo 'rlockd, unlock not awaited' ;;
    plain) echo 'rlockd, linger = 0' ;;
    python) echo 'rlockd, from Python' ;;
    node) echo 'rlockd, from Node.js' ;;
    go) echo 'rlockd, from Go' ;;
    java) echo 'rlockd, from Java' ;;
    virtual) echo 'rlockd, Java, virtual' ;;
    semaphore) echo 'rlock run --limit 4' ;;
    pool) echo 'rlock run --any 0-3' ;;
    one_waiter) echo 'one waiter' ;;
    twelve_waiters) echo '12 waiters on 3 hosts' ;;
    *) echo "$1" ;;
    esac
}

# compare LOAD VALUE [WHO MUST-BE]...: a row for each program of the load that reports VALUE,
# beside the first program
compare() {
    title=$1 value=$2
    shift 2
    for who in $programs; do
        [ -n "$(values "$who" "$value")" ] || continue
        limit=$(printf '%s\t%s\n' "$@" | awk -F '\t' -v who="$who" '$1 == who { print $2 }')
        row "$title" "$(describe "$who")" "$who" "$value" "$limit" "${programs%% *}" "$value"
    done
}

print_table() {
    model=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
    machine="$(nproc) cores, ${model:-$(uname -m)}, Linux $(uname -r | cut -d- -f1)"
    machine="$machine, Redis $("$server" --version | sed 's/.* v=\([^ ]*\).*/\1/')"
    awk -F '\t' -v machine="$machine" -v rounds="$rounds" -v ms="$ms" \
        -v json="${BENCH_JSON:-}" -f "$here/table.awk" "$dir/rows"
}
