/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The start of a scheduled job, and the return of an unused grant. This is the only part of
 * librlock that the command rlock uses beyond rlock.h. librlock.a and librlock.so hide these
 * functions of take.c, so the command links the library's objects.
 */

#include "proto/rlock.h"

/* When the program asked for a run of a job. The daemon counts the run for that period. */
struct tick {
    int64_t at_ms;         /* since 1970 */
    int64_t boot_ms;       /* the same instant on CLOCK_BOOTTIME */
    int64_t utc_offset_ms; /* the program's local time minus UTC */
    /* The program's own period, relative to the tick. Without it, the daemon's time zone counts. */
    bool has_period;
    int64_t period_past_ms, period_left_ms;
};

/* The present instant, without a period. */
struct tick take_read_tick(void);
/* Like rlock_lock_start() with once_per_ms, for a tick that the caller can use for several
 * attempts. The run has no exit status until the caller sets one. */
int take_start_job(struct rlock_client *client, const char *key,
                   const struct rlock_options *options, const struct tick *tick,
                   struct rlock **ret_lock);
/* Records that the caller gives up right after the grant, without any work. The lock's release
 * then leaves no cooldown. */
void take_mark_unused(struct rlock *lock);
