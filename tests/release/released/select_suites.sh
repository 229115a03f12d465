#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: select_suites.sh COMMIT SUITE...
#
# Prints the suites of a release that are most likely to find a break that `make check` misses:
#
# - a suite that uses a library, because the replay combines released and present code;
# - a suite whose own file has been changed, moved or removed.
#
# A changed fixture or example selects nothing, because a few fixtures serve most suites. Only the
# whole replay, in `make check-long`, finds a break that such a change hides.
set -euo pipefail

commit=$1
shift

# list_inputs FILE: the file's fixtures and programs. A header stands for its source, too.
list_inputs() {
    git show "$commit:$1" | grep -oP '"[^"]*?\Ktests/[\w./-]*' | sed 's/\.h$/.[ch]/'
}

needs_replay() {
    local file=$1 inputs
    mapfile -t inputs < <(list_inputs "$file")
    [[ $file == tests/libraries/* ]] ||
        git grep -q '#include "proto/rlock.h"' "$commit" -- "$file" "${inputs[@]}" ||
        ! git diff --quiet "$commit" -- "$file"
}

files=$(git ls-tree -r --name-only "$commit" tests)
for suite; do
    if ! file=$(grep "/test_$suite\.c$" <<<"$files"); then
        echo "released: $commit has no suite \"$suite\"" >&2
        exit 1
    fi
    if needs_replay "$file"; then
        echo "$suite"
    fi
done
