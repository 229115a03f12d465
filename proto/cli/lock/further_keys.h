/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The keys of -K beside --once-per. They name resources that the job shares with other work, so a
 * holder must delay the job, and not skip it. Only the host that has won the job's key acquires
 * them, as a second lock without a cooldown.
 *
 *     the job's key    |-----------------------------------|- - - cooldown - - -|
 *     the keys of -K   . . . wait . . .|-------------------|
 *     the command                       |-----------------|
 *
 * The wait is part of the run: the job counts as running, and the time counts for --max-hold. If a
 * signal, an error or the loss of the job's lock ends the wait, the run has failed.
 *
 * The job's key comes first, whatever its name, so two jobs that name each other's keys could wait
 * for ever. A job therefore waits for the key of another job only within its own period. It reads
 * the records of its keys while it waits, and fails early if a cooldown lasts that long.
 */

#include "proto/cli/lock/lock_holder.h"

/* Call this after lock_holder_open(). It does nothing if there are no such keys. False, after a
 * message: the command must not run, the job's lock is released, and *ret_status is set. */
bool further_keys_acquire(struct lock_holder *holder, int *ret_status);
