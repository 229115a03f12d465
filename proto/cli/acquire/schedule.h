/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The times of a scheduled job: its period, its cooldown, and how long it retries (retry.h). Two
 * rules apply to --once-per. The daemon has them too, for the libraries.
 *
 *   - A start counts for the period in which it was made. If that period ends before the grant, the
 *     job does not run. Only a start in the last PERIOD_PROMPT_MS can count for the next period,
 *     so that a healthy host does not fail at the boundary.
 *   - What is left of an earlier period does not cost this period's run, unless that run still
 *     works. rlock retries until such a cooldown or lease has expired.
 *
 * rlock recognizes such a leftover by its expiry, the job's record or the key's history. In the
 * period's first minute, it also outwaits a short --at-least that another host has just set.
 *
 * A job retries for three minutes, but at most for half of its period or of the time of --at-least,
 * and never beyond the period's end, so that it leaves the next period to its own start. A dead
 * host's lease that outlasts these retries costs the run, which needs a period below twice the ttl.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/query/link.h"
#include "proto/wire/period.h"

/* All times are those of clock_now_ms(). */
struct schedule {
    const struct args *args;
    int64_t started_at_ms;
    struct period period;    /* of --once-per; without that option, it never ends */
    int64_t until_ms;        /* when the last attempt begins */
    int64_t leftover_end_ms; /* when the lock that rlock outwaits expires; 0: there is none */
};

/* Whether the options are those of a scheduled job: it has a cooldown, and waits in no queue. */
bool schedule_is_job(const struct args *args);
struct schedule schedule_begin(const struct args *args, int64_t started_at_ms);

bool schedule_is_period_over(const struct schedule *schedule);
/* When a pending attempt is given up; CLOCK_NEVER_MS if it can count for the next period. */
int64_t schedule_deadline_ms(const struct schedule *schedule);
/* Whether the job is still allowed to begin. A young start moves on to the next period here. */
bool schedule_confirm_period(struct schedule *schedule);
/* The error of an instant that another host has measured. */
int64_t schedule_slack_ms(const struct schedule *schedule);

/* The cooldown that the options ask for, if the daemon grants the lock at `from_ms`. With both
 * --once-per and --at-least, the later end counts. */
int64_t schedule_plan_cooldown_ms(const struct schedule *schedule, int64_t from_ms);
/* The rest of the key's cooldown, according to `inspect`; 0: it has none, or that is unknown. */
int64_t schedule_find_cooldown_ms(const struct schedule *schedule, const json_t *lock);

/* Whether to try again although the key is locked. `lock` is the reply to `inspect`. This function
 * can ask the daemon, so it is not to be called from an event function. */
bool schedule_outwaits_holder(struct schedule *schedule, struct rlock_client *client,
                              const json_t *lock);
