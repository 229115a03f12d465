#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: glibc_symbols.sh BUILD
#
# Names the functions that the programs use and glibc 2.28 lacks. glibc keeps every old version of a
# symbol, so the one of this machine knows when each was added. New macros and headers are not
# found; old_glibc.sh finds those.
set -euo pipefail

programs=("$1/rlockd" "$1/rlock" "$1/librlock.so")

# Prints the name and the minor version of each symbol of glibc that nm lists with these arguments.
list_symbols() {
    nm --dynamic "$@" | sed -nE 's/.* ([^ @]+)@+GLIBC_2\.([0-9]+)(\.[0-9]+)?$/\1 \2/p'
}

mapfile -t libraries < <(ldd "${programs[@]}" | grep -oE '/[^ ]*/(libc|libm|ld-[^/ ]*)\.so[.0-9]*')
old=$(list_symbols --defined-only "${libraries[@]}" | awk '$2 <= 28 { print $1 }')

# Newer headers rename some old functions: strtol() is __isoc23_strtol, and stat() was __xstat.
new=$(list_symbols --undefined-only "${programs[@]}" | awk '$2 > 28 { print $1 }' |
    sed -E 's/^__isoc23_//; s/^([fl]?)(stat(at)?(64)?)$/__\1x\2/' | sort -u |
    comm -23 - <(sort -u <<<"$old"))

if [ -n "$new" ]; then
    printf 'glibc 2.28 lacks these functions:\n%s\n' "$new" >&2
    exit 1
fi
