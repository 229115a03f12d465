#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: mutants.sh [-u] BUILD [NAME...]
#
# Tests the oracle: each mutant of mutants.txt breaks one rule of the daemon or of its scripts. In a
# copy of the tree, the simulator is built with one of them at a time and run, without the core's
# own audit, until the oracle finds it: first in the world that found it before, then in variations
# of that world, then in the worlds after it. Where the simulator cannot see a thing, a suite of the
# tests does (suite:NAME instead of a seed). Prints what found what; fails if one is not found
# within the seeds, or does not fit the sources any more. With names, which may be patterns, only
# these; with -u, the seeds that found them are written into mutants.txt. $SEEDS worlds are tried
# from $SEED on; those with a cluster begin at 10000000000000, those with outages and probes at
# 2000000000000000, and those with named sessions at 3000000000000000.
set -eu

updates=
if [ "$1" = -u ]; then
    updates=1
    shift
fi
build=$1
shift
first=${SEED:-1}
seeds=${SEEDS:-6000}
tree=$build/mutants
table=$PWD/tests/sim/mutants.txt
failed=0

# Its own copy, in which only what differs is written, so that only that is compiled again.
list_files() {
    (cd "$1" && find Makefile conf daemon lua tests proto -type f)
}
rm -rf "$tree/as-it-is"
mkdir -p "$tree/as-it-is"
cp -r Makefile conf daemon lua tests proto "$tree/as-it-is"
list_files "$tree/as-it-is" | while read -r file; do
    if ! cmp -s "$tree/as-it-is/$file" "$tree/$file"; then
        mkdir -p "$(dirname "$tree/$file")"
        cp "$tree/as-it-is/$file" "$tree/$file"
    fi
done
list_files "$tree" | while read -r file; do
    test -e "$tree/as-it-is/$file" || rm "$tree/$file"
done

make_it() {
    make -s -C "$tree" BUILD=build "$2" >"$tree/make.log" 2>&1 || {
        cat "$tree/make.log" >&2
        echo "mutants: $1 does not build" >&2
        return 1
    }
}

# Prints the seeds to try. A change of the daemon changes the course of a world, but a rare mutant
# is still most likely to be found with the same plan. main.c describes the variations of a seed.
list_seeds() {
    step=100000000000000000
    plan=$(($1 % step))
    echo "$1"
    for variation in $(seq 90); do
        echo $((plan + variation * step))
    done
    seq "$plan" $((plan + seeds))
}

# Runs the worlds for this seed, and prints the first finding: "SEED WORDS".
ask_oracle() {
    list_seeds "$1" >"$tree/seeds"
    timeout 900 "$tree/build/sim" -q -u -f "$tree/seeds" 2>&1 |
        sed -n 's/^seed \([0-9]*\): \(.*\)/\1 \2/p' | head -n 1
}

# The first test that has failed, by the log that Check writes after each one.
first_failure() {
    sed -n 's/^[^ ]*:[FE]:[^:]*:\([^:]*\):.*/\1/p' "$tree/tests.log" | head -n 1
}

# Whether a test of a suite fails on the mutant, or hangs; the suite is ended then. If the suite
# fails and no test does, the fault is elsewhere.
ask_suite() {
    make_it "$1" all && make_it "$1" runner || return 1
    status=0
    : >"$tree/tests.log"
    (cd "$tree" && CK_DEFAULT_TIMEOUT=30 RLOCK_BUILD=build RLOCK_TEST_ROUNDS=300 \
        CK_LOG_FILE_NAME=tests.log exec timeout 300 build/runner "$2") >"$tree/suite.log" 2>&1 &
    while kill -0 $! 2>/dev/null && [ -z "$(first_failure)" ]; do sleep 0.1; done
    kill $! 2>/dev/null || true
    wait $! 2>/dev/null || status=$?
    if [ "$status" -eq 0 ]; then
        found="- SURVIVES $2"
        return 1
    fi
    found=$(first_failure)
    [ "$status" -ne 124 ] || found='one test after another hangs'
    if [ -z "$found" ]; then
        found="- $2 DOES NOT RUN"
        return 1
    fi
    found="$2 $found"
}

# Makes the mutant, and asks.
try_mutant() {
    awk -v want="$1" -v tree="$tree" -f tests/sim/mutants.awk "$table" >"$tree/changed" || return 1
    case $2 in suite:*)
        ask_suite "$1" "${2#suite:}"
        return
        ;;
    esac
    make_it "$1" build/sim || return 1
    found=$(ask_oracle "${2:-$first}")
    if [ -z "$found" ]; then
        found="- SURVIVES $seeds seeds"
        return 1
    elif ! "$tree/sim-as-it-is" -q -u -s "${found%% *}" -n 1 >/dev/null 2>&1; then
        found="- WORLD ${found%% *} FAILS WITHOUT THE MUTANT"
        return 1
    elif [ -n "$updates" ]; then
        sed -i "s/^mutant $1\( .*\)\{0,1\}$/mutant $1 ${found%% *}/" "$table"
    fi
}

is_wanted() {
    mutant=$1
    shift
    for pattern in "${@:-*}"; do
        # shellcheck disable=SC2254
        case $mutant in $pattern) return 0 ;; esac
    done
    return 1
}

# A suite that fails in this copy without a mutant would seem to find every one.
check_suites() {
    suites=$(sed -n 's/.* suite://p' "$tree/names" | sort -u)
    [ -n "$suites" ] || return 0
    make_it "the tree without any" all
    make_it "the tree without any" runner
    # shellcheck disable=SC2086 # a list
    (cd "$tree" && RLOCK_BUILD=build build/runner $suites) >"$tree/suite.log" 2>&1 || {
        grep '^failed' "$tree/suite.log" >&2
        echo "mutants: tests fail without a mutant" >&2
        return 1
    }
}

sed -n 's/^mutant //p' "$table" | while read -r mutant seed; do
    ! is_wanted "$mutant" "$@" || echo "$mutant $seed"
done >"$tree/names"
make_it "the tree without any" build/sim
cp "$tree/build/sim" "$tree/sim-as-it-is"
check_suites
printf '%-42s %6s  %s\n' MUTANT SEED "WHAT THE ORACLE SAID"
while read -r mutant seed; do
    found="- DOES NOT FIT"
    try_mutant "$mutant" "$seed" || failed=1
    printf '%-42s %6s  %s\n' "$mutant" "${found%% *}" "${found#* }"
    while read -r file; do
        cp "$tree/as-it-is/$file" "$tree/$file"
    done <"$tree/changed"
done <"$tree/names"
exit $failed
