#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_python.sh BUILD
#
# Installs the Python package outside the checkout, from a wheel and from a git URL, and acquires a
# lock with each installation. pytest then runs the example of the package's README, with the test
# double and in `rlock sandbox`. It uses the system's pip and setuptools, and no index.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
build=$(realpath "$1")
python=/usr/bin/python3
"$top/daemon/tools/deps.sh" git python3-pip python3-pytest python3-setuptools python3-wheel

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

pip() {
    timeout 120 "$python" -m pip --isolated "$@" --quiet --no-index --no-build-isolation \
        --no-cache-dir --disable-pip-version-check
}

# example FILE: copies the README's code block that begins with the comment "# FILE".
example() {
    sed -n "/^# $1\$/,/^\`\`\`\$/p" "$top/proto/python/README.md" | sed '$d' >"application/$1"
}
mkdir application
example conftest.py
example test_ship.py

# check_tests DIRECTORY: runs the examples with the package that is installed there.
check_tests() (
    export PYTHONPATH=$1 RLOCK_SOCKET=$dir/none.sock
    cd application
    "$python" -c 'import rlock.testing; print(rlock.testing.__file__)' | grep -qF "$1/"
    timeout 60 "$python" -m pytest --quiet | tee report
    grep -q '^2 passed in' report
    # The history shows that the real daemon has granted these locks.
    # shellcheck disable=SC2016 # for the inner shell
    timeout 60 "$build/rlock" sandbox -- sh -ec \
        '$0 -m pytest --quiet --noconftest -k one_at_a_time & echo $! >pid; wait $!
        $1 history order/7' \
        "$python" "$build/rlock" | tee report
    grep -q '^1 passed, 1 deselected in' report
    grep -qE " order/7 +$(cat pid) " report
)

# check NAME SOURCE: installs the source into a directory of that name, and uses it.
check() {
    local target=$dir/$1
    pip install --root-user-action ignore --target "$target" "$2"
    diff -r -x __pycache__ "$top/proto/python/rlock" "$target/rlock"
    cmp "$top/LICENSE" "$(find "$target" -name LICENSE)"
    grep -qF '# rlock for Python' "$target"/rlock-*.dist-info/METADATA
    grep -qF 'License-File: LICENSE' "$target"/rlock-*.dist-info/METADATA
    PYTHONPATH=$target timeout 60 "$build/rlock" sandbox -- \
        "$python" -S "$top/proto/examples/client.py" k >said
    grep -qx 'done' said
    check_tests "$target"
    echo "Python, $1: works"
}

# The repository has the files as they are in the checkout, committed or not.
mkdir -p repository/proto/python
(cd "$top/proto/python" && tar -c --exclude=build --exclude='*.egg-info' --exclude=__pycache__ .) |
    tar -x -C repository/proto/python
git -C repository init --quiet
git -C repository add .
git -C repository -c user.name=test -c user.email=test@localhost commit --quiet --message package

check git "git+file://$dir/repository#subdirectory=proto/python"
pip wheel --wheel-dir wheels ./repository/proto/python
check wheel wheels/rlock-*.whl
