/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * `rlock run --max-hold`. The daemon enforces the limit: it reports the lock as lost, stops
 * renewing the lease, and keeps other processes out until rlock unlocks or the lease expires.
 *
 *     grant          rlock extends the lease     limit              limit + -k
 *       |------------------------|-----------------|--------------------|------> lease expires
 *                                              lost, TERM             KILL
 *
 * This file adds two things. It makes the last lease long enough for the time of -k. And it ends
 * the lock by rlock's own clock if no daemon does: the daemon is down, or the lock belongs to an
 * outer rlock (--nested).
 */

#include "proto/cli/lock/lock_holder.h"

/* An instant is CLOCK_NEVER_MS if that step is done or not needed. */
struct max_hold {
    int64_t extend_at_ms;
    int64_t expire_at_ms;
};

/* To be called when the lock has been acquired. */
struct max_hold max_hold_begin(const struct lock_holder *holder);
/* When to call max_hold_settle(). */
int64_t max_hold_due_at_ms(const struct max_hold *max_hold);
/* Takes the steps that are due. */
void max_hold_settle(struct max_hold *max_hold, struct lock_holder *holder);
