/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The ttl of a scheduled job whose user has chosen none. rlock and the daemon share this rule.
 *
 * A key with a cooldown stays locked if its host dies. A short ttl frees such a key no sooner, and
 * only ends the job in an outage. So the job gets a long ttl. That ttl never outlasts the cooldown,
 * or a dead host would block the next run. For an hourly job:
 *
 *     ttl  10 min  .----------------------------.
 *                  |                              `.
 *           2 min  |                                `.
 *           usual  '                                 '---------->
 *                grant                  minute 50   58   60: the cooldown ends
 *
 * A ttl between the usual one and LONG_TTL_MS is left out, because it would widen the daemon's
 * window and so prolong stalls. The request for the lock has the usual ttl, because a long one can
 * be denied, or wait for a replica.
 *
 * With the default configuration, a job survives an outage that is 20 seconds shorter than its long
 * ttl: the last renewal can be 10 seconds old, and rlock terminates its command 9 seconds early.
 * Under `rlock run`, the same times apply to an outage of the daemon.
 */

#include <stdint.h>

enum {
    LONG_TTL_MS = 120000, /* a ttl above this is long; see daemon/core/recovery/window.h */
    JOB_TTL_MS_MAX = 600000,
    JOB_TTLS_PER_COOLDOWN = 4,
};

/* The longest ttl of a job that begins with this cooldown. */
static inline int64_t job_ttl_for_cooldown(int64_t cooldown_ms)
{
    int64_t ttl_ms = cooldown_ms / JOB_TTLS_PER_COOLDOWN;
    return ttl_ms < JOB_TTL_MS_MAX ? ttl_ms : JOB_TTL_MS_MAX;
}

/* The ttl for a renewal while `left_ms` of the cooldown remain. 0: it would not exceed
 * `long_above_ms`, so the usual ttl applies. */
static inline int64_t job_ttl_for_renewal(int64_t longest_ms, int64_t left_ms,
                                          int64_t long_above_ms)
{
    int64_t ttl_ms = longest_ms < left_ms ? longest_ms : left_ms;
    return ttl_ms > long_above_ms ? ttl_ms : 0;
}
