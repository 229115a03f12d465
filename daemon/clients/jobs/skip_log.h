/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Logs a skip of an application's job (job_lock.h) that no run of the job explains, as when another
 * program uses its key. The client gets its reply at once. The job's record is read a little later,
 * when the winner's daemon has written it. If the record cannot be read, the skip is not logged.
 *
 * A job has at most one check at a time, and one line a minute.
 */

struct client_context;
struct fx_reply;
struct job_set;
struct request;

/* Schedules the check of a request that is refused as `held`. `holder`: a JSON object, or NULL. */
void skip_log_add(const struct request *request, const struct fx_reply *refused,
                  const char *holder);
/* Begins the next check if it is due. Call this once in each turn of the loop. */
void skip_log_flush(struct client_context *context);
void skip_log_deinit(struct job_set *jobs);
