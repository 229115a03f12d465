#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# A line has at most 100 columns. Files of more than 500 lines and functions of more than 60 are
# only named: some have one job and need the room, others are better cut in two.
set -eu

mapfile -t product < <(find daemon proto -name '*.[ch]' | sort)
mapfile -t written < <(find .ci Makefile conf daemon lua proto systemd tests -type f |
    grep -E '\.([ch]|lua|mk|[cm]?[jt]s|py|sh|bash|bash-completion)$|^Makefile$|^\.ci/run$' | sort)

wc -l "${product[@]}" | awk '$2 != "total" && $1 > 500 {
    print "sizes: " $2 " has " $1 " lines: does it still have one job?" }'

# The name of a function is in the last line before the brace that has no indent.
awk '
    FNR == 1 { is_inside = 0 }
    /^[A-Za-z_]/ { first = FNR }
    /^\{/ { is_inside = 1 }
    /^\}/ {
        if (is_inside && FNR - first >= 60)
            print "sizes: " FILENAME ":" first ": a function of " FNR - first + 1 " lines"
        is_inside = 0
    }' "${product[@]}"

! LC_ALL=C.UTF-8 grep -nE '^.{101,}' "${written[@]}" |
    sed -E 's/^([^:]*:[0-9]*):.*/sizes: \1: more than 100 columns/' | grep . >&2
