#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that a line of code has at most 100 columns.
set -eu

mapfile -t written < <(find .ci Makefile conf daemon lua proto systemd tests -type f |
    grep -E '\.([ch]|java|lua|mk|[cm]?[jt]s|py|sh|bash|bash-completion)$|^Makefile$|^\.ci/run$' |
    sort)

! LC_ALL=C.UTF-8 grep -nE '^.{101,}' "${written[@]}" |
    sed -E 's/^([^:]*:[0-9]*):.*/sizes: \1: more than 100 columns/' | grep . >&2
