#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh CLASS [ARGUMENT...] | --class-path
#
# Runs a class that java.mk has compiled: a test such as LockTest, or a program by its full name.
# --class-path prints the path with Debian's JUnit and Quartz.
set -eu

build=$(realpath "${RLOCK_BUILD:-build}")
path=$build/rlock.jar:$build/java
for name in junit-jupiter-api junit-jupiter-engine junit-jupiter-params junit-platform-commons \
    junit-platform-console junit-platform-engine junit-platform-launcher junit-platform-reporting \
    opentest4j opentest4j-reporting-events opentest4j-reporting-schema apiguardian-api picocli \
    quartz2 slf4j-api slf4j-nop; do
    path=$path:/usr/share/java/$name.jar
done

# These options save processor time in a short run.
run_java() {
    exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData "$@"
}

case $1 in
--class-path) echo "$path" ;;
*Test)
    run_java -cp "$path" org.junit.platform.console.ConsoleLauncher --disable-banner \
        --disable-ansi-colors --fail-if-no-tests --select-class "rlock.$1"
    ;;
*) run_java -cp "$path" "$@" ;;
esac
