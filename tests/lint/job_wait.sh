#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that the daemon, the command and all libraries agree on how long the start of a job waits.
# Each has its own constant, because an absent daemon cannot report the time to a client.
set -eu

failed=0
first=''

# check FILE MS-PER-UNIT PATTERN: the pattern's group matches the number in the constant's line
check() {
    local number
    number=$(sed -nE "s/.*$3.*/\1/p" "$1" | tr -d _)
    if [[ ! $number =~ ^[0-9]+$ ]]; then
        echo "job_wait: $1 does not have exactly one line that matches $3" >&2
        failed=1
        return
    fi
    local ms=$((number * $2))
    if [ -z "$first" ]; then
        first=$1 first_ms=$ms
    elif [ "$ms" -ne "$first_ms" ]; then
        echo "job_wait: a job waits $ms ms in $1, but $first_ms ms in $first" >&2
        failed=1
    fi
}

check daemon/clients/jobs/job_lock.c 1 'JOB_LOCK_WAIT_MS = ([0-9]+),'
check daemon/clients/jobs/job_writer.c 1 'JOB_WRITER_AWAITED_MS = ([0-9]+),'
check proto/cli/acquire/schedule.c 1 'SCHEDULE_RETRY_MS_MAX = ([0-9]+),'
check proto/client/take.c 1 'TAKE_JOB_WAIT_MS = ([0-9]+),'
check proto/python/rlock/_job.py 1000 '_OUTAGE_MAX = ([0-9]+) '
check proto/node/rlock.mjs 1 'JOB_WAIT_MS = ([0-9_]+);'
check proto/go/job.go 60000 'jobWaitTime = ([0-9]+) \* time\.Minute'
check proto/java/src/main/java/rlock/JobOptions.java 60000 'DEFAULT_LOCK = .*ofMinutes\(([0-9]+)\)'
check proto/php/src/Client.php 1000 'JOB_WAIT_SECONDS = ([0-9]+)\.0;'
exit "$failed"
