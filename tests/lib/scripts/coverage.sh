#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: coverage.sh BUILD [--partial]
#
# Prints how many lines and branches the tests have reached in a build with --coverage, for each
# part of the source. For the core and the protocol it also prints the lines that were not reached;
# tests/README.md says why. It fails below its limits. Daemons that the tests kill do not report,
# and the branch on which an assertion fails does not count.
#
# --partial says that only some suites have run. The limits are for the whole suite, so the script
# then prints only the figures.
set -eu

build=$1
partial=${2-}
info=$build/coverage.info
failed=0

run_lcov() {
    lcov --quiet --rc lcov_branch_coverage=1 --rc 'lcov_excl_br_line=assert\(' "$@" 2>/dev/null
}

# The objects of librlock are in pic/.
run_lcov --capture --directory "$build/obj" --directory "$build/pic" --base-directory . \
    --no-external --output-file "$info"

part() { # NAME LINES_MIN BRANCHES_MIN PATTERN...
    local name=$1 lines_min=$2 branches_min=$3
    shift 3
    run_lcov --extract "$info" "$@" --output-file "$info.part"
    lcov --rc lcov_branch_coverage=1 --summary "$info.part" 2>&1 |
        awk -v name="$name" -v lines="$lines_min" -v branches="$branches_min" \
            -v partial="$partial" '
            /lines|branches/ {
                sub(/\.+:/, "", $1)
                if (partial) {
                    printf "  %-6s %-9s %6s\n", name, $1, $2 == "no" ? "none" : $2
                    next
                }
                least = $1 == "lines" ? lines : branches
                printf "  %-6s %-9s %6s, of at least %d%%%s\n", name, $1, $2, least,
                    $2 + 0 < least ? ": TOO FEW" : ""
                too_few += $2 + 0 < least
            }
            END { exit too_few > 0 }' || failed=1
}

echo "reached by the tests:"
part core 95 85 "$PWD/daemon/core/*.c"
part proto 95 85 "$PWD/proto/wire/frame.c" "$PWD/proto/wire/rpc.c" \
    "$PWD/proto/wire/message*.c" "$PWD/proto/wire/print.c"
part all 90 0 "$PWD/daemon/*.c" "$PWD/proto/*.c"
[ -z "$partial" ] || exit 0

echo "lines of core and proto that are not reached:"
run_lcov --extract "$info" "$PWD/daemon/core/*.c" "$PWD/proto/wire/frame.c" \
    "$PWD/proto/wire/rpc.c" "$PWD/proto/wire/message*.c" "$PWD/proto/wire/print.c" \
    --output-file "$info.part"
awk -F '[:,]' -v top="$PWD/" '
    $1 == "SF" { file = $2; sub(top, "", file) }
    $1 == "DA" && $3 == 0 { print file, $2 }' "$info.part" |
    while read -r file line; do
        printf '  %s:%d: %s\n' "$file" "$line" "$(sed -n "${line}s/^ *//p" "$file")"
    done
exit "$failed"
