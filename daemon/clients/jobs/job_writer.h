/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes this host's records of jobs to Redis. Every host has a record of every job, so a record is
 * urgent only if no other host can supply it:
 *
 *     after                                     the record is
 *
 *     a run's start, confirmation or end        urgent
 *     a change by an administrator              urgent
 *     a read of another host's run              deferred, if the run needs a witness
 *     the method `job`                          deferred, until a read finds that Redis needs it
 *     a start without a run                     the same after three seconds, unless a read finds a
 *                                               request of the last hour with the same limit
 *     a possible data loss, or a restart        urgent if job_is_essential(), otherwise deferred
 *     twice the time since an essential run     deferred; Redis says whether it is superseded
 *     a write that has failed                   what it was, after a growing, random pause
 *
 * The first two hosts that report a copy of a run are its witnesses. The run is essential for them,
 * as it is for its own host, so it is back in Redis before a recovery lets any job start.
 *
 * A host has one write in flight, except before a read and in a recovery. The more hosts there are,
 * the longer each waits between its writes of deferred records, so Redis gets about 270 a second in
 * all. A fleet of fewer than ten hosts defers nothing. In a larger one, the deferred records are
 * back within hosts * jobs / 200 seconds after a data loss, counting the jobs in whole twenties.
 */

#include "daemon/redis/connection/resp.h"

struct client_context;
struct ev_roll_call;
struct fx_roll_call;
struct job_set;

/* A run has begun. The hosts that skip the job wait only a few seconds for its record, so this ends
 * the pause after a failure, and keeps the pauses at a second if Redis then refuses writes. */
void job_writer_on_run(struct job_set *jobs);
/* Begins the next write if it is due. Call this once in each turn of the loop. */
void job_writer_flush(struct client_context *context);
/* Begins a write at once, so that a read of all records which follows finds the urgent changes. */
void job_writer_flush_for_list(struct client_context *context);
/* Reads a key's record like job_table_call(), after writing this host's changes that it lacks. This
 * host remembers the record (job_memory.h) before on_done is called. */
void job_writer_find(struct client_context *context, const char *key, reply_fn on_done, void *ctx);

/* Queues all records again if Redis might have lost data. */
void job_writer_on_roll_call(struct client_context *context, const struct ev_roll_call *answer);
/* Call this before sending a roll call that reports the leases as restored. It sends the essential
 * records first, so that no healthy job is missing or overdue when the recovery ends, unless the
 * connection breaks meanwhile, or this host has more than 1,000 essential records. */
void job_writer_before_report(struct client_context *context, const struct fx_roll_call *report);
