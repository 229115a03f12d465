#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: circles.sh BUILD
#
# Each file can be understood after those that it uses: no file uses itself by way of others. X.c
# and X.h are one here. They use Y if one of them includes Y.h, or if the linker finds in Y.o what
# X.o needs.
set -eu

build=$1

includes() {
    find daemon proto -name '*.[ch]' -exec grep -Eo '^ *# *include *".*/.*\.h"' /dev/null {} + |
        sed -E 's/\.[ch]:.*"(.*)\.h"$/ \1/'
}

# The objects of all sources. Objects whose source is gone do not count.
objects() {
    find daemon proto -name '*.c' | while read -r file; do
        ls "$build/obj/${file%.c}.o" "$build/pic/${file%.c}.o" 2>/dev/null || true
    done
}

symbols() {
    objects | xargs nm -A | sed -E "s,^$build/(obj|pic)/(.*)\.o:[0-9a-f]* *,\2 ," | awk '
        $2 == "U" { needs[$1 " " $3] }
        $2 ~ /^[TDBRVW]$/ { home[$3] = $1 }
        END {
            for (need in needs) {
                split(need, part, " ")
                if (part[2] in home) print part[1], home[part[2]]
            }
        }'
}

# tsort names the files on each circle that it comes across.
{ includes; symbols; } | sort -u | tsort 2>&1 >/dev/null | awk '
    / input contains a loop:$/ { if (circle) print circle; circle = "circles:"; next }
    { circle = circle " " $2 }
    END { if (circle) { print circle; exit 1 } }' >&2
