#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: tidy.sh [--since COMMIT] FILE...
#
# Runs clang-tidy on the files, with the compiler's flags in $TIDY_FLAGS. A header is compiled by
# itself, so that it is checked whichever file includes it.
#
# Most of the time goes to the analyzer. With --since, a file that is the same as in COMMIT gets
# only the other checks. If git or that commit is missing, every file is analyzed.
set -eu

here=$(dirname "$0")
commit=
if [ "${1-}" = --since ]; then
    commit=$2
    shift 2
fi

is_unchanged() {
    [ -n "$commit" ] && git cat-file blob "$commit:./$1" 2>/dev/null | cmp -s - "$1"
}

# run_tidy CHECKS FILE...: CHECKS is appended to the list in .clang-tidy.
run_tidy() {
    local checks=$1
    shift
    [ $# != 0 ] || return 0
    # shellcheck disable=SC2086 # a list
    printf '%s\n' "$@" | xargs -d '\n' -P "$(nproc)" -I FILE \
        clang-tidy-22 --quiet --checks="$checks" FILE -- \
        -x c -fno-caret-diagnostics -isystem "$here/include" ${TIDY_FLAGS-}
}

changed=()
unchanged=()
for file; do
    if is_unchanged "$file"; then
        unchanged+=("$file")
    else
        changed+=("$file")
    fi
done
echo "clang-tidy: $# files, ${#changed[@]} of them with the analyzer"

export GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # the analyzer is faster with large pages
failed=0
run_tidy '' "${changed[@]}" || failed=1
run_tidy '-clang-analyzer-*' "${unchanged[@]}" || failed=1
exit "$failed"
