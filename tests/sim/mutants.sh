#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: mutants.sh [-u] BUILD [NAME...]
#
# Tests the oracle: each mutant of mutants.txt breaks one rule of the daemon or of its scripts. In a
# copy of the tree, the simulator is built with one of them at a time and run, without the core's
# own audit, until the oracle finds it: first in the world that found it before, then in variations
# of that world, then in the worlds after it. Prints what found what; fails if one is not found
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

build_sim() {
    make -s -C "$tree" BUILD=build build/sim >"$tree/make.log" 2>&1 || {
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

# Makes the mutant, and asks.
try_mutant() {
    awk -v want="$1" -v tree="$tree" -f tests/sim/mutants.awk "$table" >"$tree/changed" || return 1
    build_sim "$1" || return 1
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

sed -n 's/^mutant //p' "$table" | while read -r mutant seed; do
    ! is_wanted "$mutant" "$@" || echo "$mutant $seed"
done >"$tree/names"
build_sim "the tree without any"
cp "$tree/build/sim" "$tree/sim-as-it-is"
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
