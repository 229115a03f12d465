#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: jvms.sh BUILD
#
# Tests the library for Java with what Debian lacks, from conda-forge: runs its suite with the
# newest JDK, and the page's examples for Kotlin.
# Exit status 77: it cannot run here.
set -euo pipefail

if ! command -v micromamba >/dev/null; then
    echo "jvms: cannot run: it needs micromamba" >&2
    exit 77
fi
export RLOCK_BUILD=$1
prefix=$(realpath -m "$RLOCK_BUILD/jvms")

[ -x "$prefix/bin/kotlinc" ] ||
    micromamba create -y -q -p "$prefix" --override-channels -c conda-forge \
        'openjdk>=25' 'kotlin>=2'
make BUILD="$RLOCK_BUILD" all runner java-tests

export JAVA_HOME=$prefix/lib/jvm KOTLIN_HOME=$prefix/libexec/kotlin
PATH=$JAVA_HOME/bin:$PATH
java --version
"$RLOCK_BUILD/runner" java
python3 -B tests/release/manual/kotlin.py
