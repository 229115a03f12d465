#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh BUILD COMMIT [--changed]
#
# Checks that programs for a released version still work: builds that commit from the history, and
# runs its programs, modules and tests with the programs in BUILD. With --changed, it builds and
# runs only the released suites that select_suites.sh prints.
#
#     released tests --+-- released modules ---------+-- rlockd, rlock, librlock.so of today
#                      +-- today's modules ----------+
#                      `-- released programs in C ---'
#     today's tests ------ today's libraries ----------- the released rlockd
#
# upgrade.sh tests the state that a released daemon leaves, and hosts that still run one.
# wide_windows.sh tests that an upgrade ends the long stalls of version 0.2.0. Each release has
# these lists, in the folder that is named after its commit:
#
# suites.txt    The suites to run. Those after "programs" use the released modules and programs in
#               C, and those after "modules" use today's modules. Single tests in them that
#               look inside the daemon, where users do not, stand after "inside" and do not count.
#               Those after "daemon" are today's suites, and run with the released daemon.
# changed.txt   The tests that are allowed to fail, because they expect a wrong result or a wording
#               for people. Any other failure shows an incompatible change. A line has the test's
#               name, a blank, and what has changed. A test of the Python module has its file and
#               a colon before the name; it is not run, because what it leaves can stop others.
#               A test in C needs its file only if another suite has a test of that name.
# flags.txt     The flags of rlock, as `flags.py --print` prints them in that release. Only the last
#               release needs this list.
#
# wording.sed puts today's wording of messages into the released tests, so that those tests still
# check statuses and behaviour, and need no line in changed.txt. It also corrects a fake daemon,
# and removes single rows that expect a wrong result.
#
# The folder can also have a patch for each language. It adapts the tests of a module that use its
# private names or play a daemon, and says why. It changes nothing that a program could see.
set -eu

top=$PWD
here=$(realpath "$(dirname "$0")")
build=$(realpath "$1")
commit=$2
selection=${3-}
lists=$here/$commit
tree=$build/released/$commit
work=$build/mixed/$commit # a test of the history expects no word "released" in the path of rlock
# The last commit with the structs of programs without symbol versions.
unversioned=2fac411
failed=0

unset MAKEFLAGS MFLAGS MAKELEVEL WERROR
export CK_TIMEOUT_MULTIPLIER="${CK_TIMEOUT_MULTIPLIER:-5}"

# --- the released version -------------------------------------------------------------------------

# Its programs get their librlock when they are started. So the archive that they are linked with is
# only a pointer to the shared library. Version 0.4.0 has rearranged tests/, so files are searched
# for by name, here and below.
unpack_released() {
    rm -rf "$tree"
    mkdir -p "$tree"
    git archive "$commit" | tar -x -C "$tree"
    cd "$tree"
    "$(find daemon tests/lib -name deps.sh)"
    find tests \( -path 'tests/system/*.c' -o -path 'tests/libraries/*.c' \
        -o -path '*/python/*.py' -o -name '*.mjs' -o -name '*Test.java' \) \
        -exec sed -i -E -f "$here/wording.sed" {} +
    make -s -j"$(nproc)" CFLAGS=-O0 build/librlock.so
    echo "INPUT($tree/build/librlock.so.0)" >build/librlock.a
    cp "$here/wording.sed" built
}

build_released() {
    local preloads suite sources=''
    cmp -s "$here/wording.sed" "$tree/built" || unpack_released
    cd "$tree"
    preloads=$(find tests -name 'preload_*.c' | sed 's|.*/preload_\(.*\)\.c|build/preload/\1.so|')
    if [ "$selection" = --changed ]; then
        sources=$(for suite in $program_suites $module_suites; do
            find tests -name "test_$suite.c"
        done | sort -u | xargs)
    fi
    # shellcheck disable=SC2086 # a list
    make -s -j"$(nproc)" CFLAGS=-O0 ${sources:+"SUITE_SRC=$sources"} -o build/librlock.a \
        all runner $preloads
    if [ -d proto/java ] && [ -e "$build/rlock.jar" ]; then
        make -s java-tests
    fi
}

# The build directory for the released tests: today's products, and their own tools.
mix() {
    local file
    rm -rf "$work"
    mkdir -p "$work/mixed" "$work/modules" "$build/go"
    for file in rlockd rlock librlock.a librlock.so librlock.so.0 rlock-uninstalled.pc gen go; do
        ln -s "$build/$file" "$work/mixed/$file"
    done
    ln -s "$tree/build/"{preload,java,rlock.jar} "$work/mixed"
}

# The directory for the released tests. Tests that clear their environment look in ./build.
mix_programs() {
    mkdir "$work/programs"
    find "$tree" -mindepth 1 -maxdepth 1 ! -name build -exec cp -r -t "$work/programs" {} +
    ln -s "$work/mixed" "$work/programs/build"
    # Today's librlock.so is free to send other messages.
    [ ! -e "$tree/proto/cases.txt" ] || sed -i '/^sent /d' "$work/programs/proto/cases.txt"
    # A message is for people, so the dialogues accept any wording.
    sed -i -E '/^</s/"message":"([^"\\]|\\.)*"/"message":"*text*"/g' \
        "$work/programs/proto/examples/"*.jsonl
}

# The directory for the tests of the modules: today's proto/, and the released tests.
mix_modules() {
    local file name
    cp -r "$top/proto" "$work/modules"
    cp -r "$tree/tests" "$work/modules"
    # A released test compares today's generated files with the output of this generator.
    find "$work/modules/tests" -name generate.mjs \
        -exec cp "$top/tests/libraries/node/generate.mjs" {} ';'
    # Some tests run the examples of the released manual, as its users have copied them.
    ln -s "$tree/daemon" "$work/modules/daemon"
    (cd "$tree" && find proto -name README.md -exec cp --parents -t "$work/modules" {} +)
    if [ -d "$tree/proto/go" ]; then
        rm "$work/modules/proto/go/"*_test.go
        cp "$tree/proto/go/"*_test.go "$work/modules/proto/go"
        # What a program sees must stay. Its library is free to send other messages.
        grep -v '^sent ' "$tree/proto/cases.txt" >"$work/modules/proto/cases.txt"
    fi
    for file in "$lists"/*.patch; do
        [ ! -e "$file" ] || patch --silent --strip=1 --directory="$work/modules" <"$file"
    done
    while read -r file name; do
        sed -i "s/def $name(/def changed_$name(/" \
            "$(find "$work/modules/tests" -path "*/python/$file")"
    done < <(sed -n 's/^\(test_[a-z_]*\.py\):\([a-z0-9_]*\) .*/\1 \2/p' "$lists/changed.txt")
}

# --- its tests ------------------------------------------------------------------------------------

# list_suites KIND: those of that kind in suites.txt that are to run.
list_suites() {
    if [ "$selection" = --changed ]; then
        sed -n "s/^$1 //p" "$lists/suites.txt" | xargs "$here/select_suites.sh" "$commit"
    else
        sed -n "s/^$1 //p" "$lists/suites.txt"
    fi
}

# run_suites DIRECTORY SUITES...: with today's products.
run_suites() {
    local directory=$1 log=$work/suites.log
    shift
    (cd "$directory" && RLOCK_BUILD=$work/mixed LD_LIBRARY_PATH=$build \
        timeout 1200 "$tree/build/runner" "$@") >"$log" 2>&1 || true
    sed -n 's/^[0-9]*%: Checks: \([0-9]*\),.*/\1 checks/p' "$log" | tail -1
}

list_ignored() {
    sed -n 's/^inside //p' "$lists/suites.txt" | cat - "$lists/changed.txt" |
        grep -oE '^(test_[a-z_]+\.c:)?test_[a-z0-9_]+(:[0-9]+)?'
}

# The failures of the last run that changed.txt does not explain, with their suites.
list_breaks() {
    awk -v changed="$(list_ignored)" '
        BEGIN { n = split(changed, names, "\n"); for (i = 1; i <= n; i++) is_changed[names[i]] = 1 }
        / checks .* s/ { suite = $1 }
        /killed by signal|ended with status/ { print suite, $0 }
        /^tests\/[^:]*:[0-9]+:[FE]:/ {
            split($0, part, ":")
            sub(/.*\//, "", part[1])
            in_file = part[1] ":" part[5]
            if (in_file in is_changed || in_file ":" part[6] in is_changed) next
            if (!(part[5] in is_changed || part[5] ":" part[6] in is_changed)) print suite, $0
        }
    ' "$work/suites.log"
}

# check_suites WHAT DIRECTORY 'SUITE...': some released tests depend on the machine's speed, and
# cannot be mended. So suites that fail run once more by themselves, and the output shows their
# first failures.
check_suites() {
    local what=$1 directory=$2 summary again
    # shellcheck disable=SC2086 # a list
    summary=$(run_suites "$directory" $3)
    again=$(list_breaks | cut -d ' ' -f 1 | sort -u)
    list_breaks | sort -u | sed 's/^/  repeat  /'
    # shellcheck disable=SC2086 # a list
    if [ -n "$again" ] && [ -z "$(JOBS=1 run_suites "$directory" $again)" ]; then
        summary= # they have not come to an end
    fi
    if [ -n "$summary" ] && [ -z "$(list_breaks)" ]; then
        echo "  ok      $what: $summary"
    else
        echo "  FAILED  $what"
        { list_breaks | grep . || tail -3 "$work/suites.log"; } | sed 's/^/          /'
        failed=1
    fi
}

# Libraries are often upgraded before the daemon of their host.
check_released_daemon() {
    local suites what="today's libraries with the released daemon"
    suites=$(sed -n 's/^daemon //p' "$lists/suites.txt")
    [ -n "$suites" ] || return 0
    # shellcheck disable=SC2086 # a list
    if RLOCK_BUILD=$build RLOCKD=$tree/build/rlockd \
        timeout 600 "$build/runner" $suites >"$work/daemon.log" 2>&1; then
        echo "  ok      $what"
    else
        echo "  FAILED  $what"
        tail "$work/daemon.log" | sed 's/^/          /'
        return 1
    fi
}

# --- programs with older structs ------------------------------------------------------------------

# A library without symbol versions, only for the linker.
compile_unversioned() {
    mkdir -p "$work/unversioned"
    git show "$unversioned:proto/rlock.h" >"$work/unversioned/rlock.h"
    grep -o 'rlock_[a-z_]*(' "$work/unversioned/rlock.h" | sort -u | sed 's/.*/void &void) {}/' |
        gcc -shared -fPIC -Wl,-soname,librlock.so.0 -x c - -o "$work/unversioned/librlock.so"
    gcc -I"$work/unversioned" "$here/program.c" "$work/unversioned/librlock.so" \
        -o "$work/unversioned/program"
}

git cat-file -e "$commit^{commit}" 2>/dev/null || {
    echo "released: left out: commit $commit is not here; it needs a clone with the whole history"
    exit 0
}
program_suites=$(list_suites programs)
module_suites=$(list_suites modules)
echo "released: building $commit"
set +e # or bash takes no notice of lines that fail
(set -e; build_released) >"$build/released.log" 2>&1
status=$?
set -e
[ "$status" = 0 ] || { tail "$build/released.log"; exit 1; }
mix
mix_programs
mix_modules
compile_unversioned
gcc -I"$tree/proto" "$here/program.c" "$tree/build/librlock.so.0" -o "$work/program"

echo "released: $commit with $("$build/rlockd" --version)"
timeout 120 "$here/upgrade.sh" "$build" "$tree/build" "$work" || failed=1
timeout 120 "$here/wide_windows.sh" "$build" "$tree/build" "$work" || failed=1
check_suites "the released tests, programs and modules" "$work/programs" "$program_suites"
# The last two checks have few suites, which mostly wait, so they run side by side.
check_released_daemon &
daemon_check=$!
ln -sf "$build/rlock.jar" "$work/mixed" # the released classes are not compiled again
check_suites "the released tests of the modules, with those of today" "$work/modules" \
    "$module_suites"
wait "$daemon_check" || failed=1
exit "$failed"
