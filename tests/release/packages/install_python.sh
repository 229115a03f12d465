#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_python.sh BUILD
#
# Installs the Python package in fresh venvs without an index: from a git URL, from a wheel, and as
# an editable project. It acquires a lock with each installation. pytest then runs the example of
# the package's README, with the test double and in `rlock sandbox`.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
build=$(realpath "$1")
python=/usr/bin/python3
"$top/daemon/tools/deps.sh" git python3-pytest python3-venv python3-wheel

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

# pip VENV ARGUMENT...
pip() {
    timeout 120 "$1/bin/pip" --isolated "${@:2}" --quiet --no-index --no-cache-dir \
        --disable-pip-version-check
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

# install NAME ARGUMENT...: installs into a fresh venv of that name, and acquires a lock there.
install() {
    "$python" -m venv "$1"
    pip "$1" install "${@:2}"
    "$1/bin/python" -c 'import importlib.metadata, rlock
assert importlib.metadata.version("rlockd") == rlock.__version__'
    timeout 60 "$build/rlock" sandbox -- "$1/bin/python" "$top/proto/examples/client.py" k >said
    grep -qx 'done' said
}

# check NAME SOURCE: also checks the installed files, and runs the examples with them.
check() {
    local target
    install "$1" "$2"
    target=$(echo "$dir/$1"/lib/python*/site-packages)
    diff -r -x __pycache__ "$top/proto/python/rlock" "$target/rlock"
    cmp "$top/LICENSE" "$target"/rlockd-*.dist-info/licenses/LICENSE
    grep -qF '# rlock for Python' "$target"/rlockd-*.dist-info/METADATA
    grep -qF 'License-File: LICENSE' "$target"/rlockd-*.dist-info/METADATA
    check_tests "$target"
    echo "Python, $1: works"
}

# The repository has the files as they are in the checkout, committed or not.
mkdir -p repository/proto/python
(cd "$top/proto/python" && tar -c --exclude=__pycache__ .) | tar -x -C repository/proto/python
git -C repository init --quiet
git -C repository add .
git -C repository -c user.name=test -c user.email=test@localhost commit --quiet --message package

check git "git+file://$dir/repository#subdirectory=proto/python"

# The wheel is built from the sdist, which therefore has to be complete.
(cd repository/proto/python && "$python" -c 'import rlockd_build; rlockd_build.build_sdist("..")')
pip git wheel --wheel-dir wheels repository/proto/rlockd-*.tar.gz
"$python" -m wheel unpack wheels/rlockd-*.whl >/dev/null # checks the digests
check wheel wheels/rlockd-*.whl

install editable --editable repository/proto/python
editable/bin/python -c 'import rlock; print(rlock.__file__)' | grep -qF "$dir/repository/"
echo "Python, editable: works"
