/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Follows the scheduled jobs of this host, and keeps their records in Redis up to date.
 *
 *     `job` --> the session runs the job --> FX_GRANTED --> FX_ENDED
 *       |                                       |              |
 *       '------------> this host's record (job.h) <------------'
 *                         |                 |
 *                      journal           lua/jobs.lua <-- other hosts
 *
 * A session declares that its lock on a key is a job. A run lasts from that lock's grant to its
 * end, and has the exit status of the unlock, or of `end_job` if the unlock has not arrived. The
 * core knows nothing of jobs, and no lock waits for their records.
 *
 * A record is written after each change, and again after a failure or a possible data loss. While a
 * job runs, its record is confirmed after each third of the lock's ttl, so that other hosts notice
 * the death of this one.
 */

#include "daemon/base/heap.h"
#include "daemon/base/log.h"

struct ev_roll_call;
struct fx_notice;
struct fx_reply;
struct job;
struct job_table;
struct message;
struct record_input;
struct session;
struct session_set;

/* Stores a job under its id for the next run of the daemon, or deletes it if `bytes` is NULL. */
typedef void (*own_jobs_save_fn)(void *ctx, uint64_t id, const char *bytes, size_t len);

/* Embedded in the session set. Its owner zeroes it, and sets the members before `all`. */
struct own_jobs {
    const struct job_table *table; /* borrowed */
    own_jobs_save_fn save;
    void *save_ctx;

    struct job *all;    /* by key */
    struct job *unsent; /* the next one to be written comes first */
    uint64_t last_id;
    size_t n_writes;          /* calls in flight */
    int64_t retry_at_ms;      /* after a failure, nothing is written before this time */
    int64_t recovery_version; /* of the table's master, at the last roll call */
    struct timer due;         /* for own_jobs_tick() */
    struct log_limit full_limit, error_limit;
};

void own_jobs_deinit(struct own_jobs *jobs);

/* Carry out the methods `job`, `end_job` and `forget_job`. */
void own_jobs_declare(struct session *session, const struct message *message);
void own_jobs_end(struct session_set *sessions, const struct message *message);
void own_jobs_forget(struct session *session, const struct message *message);
/* Take note of FX_GRANTED and FX_ENDED. */
void own_jobs_on_granted(struct session *session, const struct fx_reply *granted);
void own_jobs_on_ended(struct session *session, const struct fx_notice *ended);
/* Writes all records again if Redis might have lost data. */
void own_jobs_on_roll_call(struct session_set *sessions, const struct ev_roll_call *answer);

/* Begins the next write, unless one is in flight. Call this once in each turn of the loop. */
void own_jobs_flush(struct session_set *sessions);
/* Begins a write at once, so that a read which follows finds the changes. `key` NULL: no job has
 * priority. */
void own_jobs_flush_for_read(struct session_set *sessions, const char *key, size_t key_len);
/* Confirms the running jobs, and drops the expired ones. Call this when `due` has expired. */
void own_jobs_tick(struct session_set *sessions);

/* Whether Redis has refused the job's last report, because of the limit on records. */
bool own_jobs_is_refused(const struct own_jobs *jobs, const char *key, size_t key_len);

/* Calls `save` for each job. */
void own_jobs_save_all(const struct own_jobs *jobs, own_jobs_save_fn save, void *ctx);
/* Takes over a saved job, after the sessions have been restored. False: it is damaged. */
bool own_jobs_restore(struct session_set *sessions, struct record_input *in);
