#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: pythons.sh BUILD
#
# Tests the Python package with what Debian 12 lacks, from conda-forge: runs its suite with the
# oldest supported Python, the newest one and one without the GIL, and checks the types and error
# classes of the drop-ins with redis-py 5 and the newest one.
# Exit status 77: it cannot run here.
set -euo pipefail

if ! command -v micromamba >/dev/null; then
    echo "pythons: cannot run: it needs micromamba" >&2
    exit 77
fi
build=$1
environments=$(realpath -m "$build/pythons")
oldest=$(sed -n 's/^requires-python = ">= \(.*\)"$/\1/p' proto/python/pyproject.toml)
status=0

# provide NAME PACKAGE...: installs the packages in an environment of that name, once.
provide() {
    local prefix=$environments/$1
    shift
    [ -x "$prefix/bin/python3" ] ||
        micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "$@"
}

# check_suite NAME PACKAGE
check_suite() {
    provide "$@"
    "$environments/$1/bin/python3" -VV
    PATH=$environments/$1/bin:$PATH RLOCK_BUILD=$build "$build/runner" python || status=1
}

# check_redis_py NAME PACKAGE
check_redis_py() {
    provide "$@" mypy
    MYPYPATH=proto/python "$environments/$1/bin/mypy" --strict --cache-dir /dev/null \
        tests/libraries/python/typed_drop_ins.py || status=1
    "$build/rlock" sandbox -- \
        "$environments/$1/bin/python3" -B tests/libraries/python/test_errors.py || status=1
}

make BUILD="$build" all runner
check_suite oldest "python=$oldest"
check_suite newest 'python>=3.15'
check_suite free_threaded 'python-freethreading>=3.14'
check_redis_py redis_py_5 redis-py=5
check_redis_py redis_py_newest redis-py
exit "$status"
