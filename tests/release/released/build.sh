#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: build.sh BUILD COMMIT TARGET...
#
# Builds these targets of a released commit in BUILD/released/COMMIT.
set -eu

build=$(realpath "$1")
tree=$build/released/$2

unset MAKEFLAGS MFLAGS MAKELEVEL WERROR BUILD
echo "released: building $2"
mkdir -p "$tree/build" "$build/go"
[ -e "$tree/Makefile" ] || git archive "$2" | tar -x -C "$tree"
ln -sfn "$build/go" "$tree/build/go" # the cache has the standard library already
make -s -j"$(nproc)" -C "$tree" CFLAGS=-O0 SUITE_SRC=tests/libraries/test_cases.c "${@:3}"
