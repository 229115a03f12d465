/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * This host's records of jobs (job.h), and the queue of those that Redis might lack.
 *
 * Redis alone decides which jobs have room. These records are only the source for writing to it, so
 * a new job always gets one, at the expense of the least recently used.
 */

#include "daemon/base/heap.h"
#include "daemon/base/log.h"

struct job;
struct job_table;
struct record_input;
struct skip;

/* Stores a job under its id for the next run of the daemon, or deletes it if `bytes` is NULL. */
typedef void (*job_set_save_fn)(void *ctx, uint64_t id, const char *bytes, size_t len);

/* Embedded in struct client_context. Its owners zero it, and set the members before `all`. */
struct job_set {
    const struct job_table *table; /* borrowed, like `timers` */
    struct heap *timers;
    struct timer due; /* for own_jobs_tick(); the owner sets its kind */
    job_set_save_fn save;
    void *save_ctx;

    struct job *all;    /* by key */
    struct job *unsent; /* the next one to be written comes first */
    uint64_t last_id;

    size_t n_reads; /* requests for which Redis is being asked; see job_reply.h */

    bool has_warned_of_zone; /* the log says that the zone of TZ is not installed */

    /* See skip_log.h. */
    struct skip *skips; /* the oldest comes first */
    size_t n_skips;
    bool is_checking_skip; /* Redis is being asked */

    /* See job_writer.h. */
    size_t n_writes;          /* calls in flight */
    int64_t retry_at_ms;      /* after a failure, the next write waits until this time */
    int64_t recovery_version; /* of the table's master, at the last roll call */
    struct log_limit full_limit, error_limit;
};

void job_set_deinit(struct job_set *jobs);

/* NULL: the key has no record. */
struct job *job_set_find(const struct job_set *jobs, const char *key, size_t key_len);
/* Adds a record for a key that has none, and can drop another. job_set_note_change() follows. */
struct job *job_set_add(struct job_set *jobs, const char *key, size_t key_len, uint32_t uid);
/* Saves the job, and queues it for Redis. */
void job_set_note_change(struct job_set *jobs, struct job *job);
void job_set_drop(struct job_set *jobs, struct job *job);

void job_set_queue_all(struct job_set *jobs);
void job_set_dequeue(struct job_set *jobs, struct job *job);
/* Lets `due` expire at that time at the latest. */
void job_set_wake_at(struct job_set *jobs, int64_t at_ms);

/* Calls `save` for each job. */
void job_set_save_all(const struct job_set *jobs, job_set_save_fn save, void *ctx);
/* Adds a saved job, and returns it. NULL: it is damaged. */
struct job *job_set_restore(struct job_set *jobs, struct record_input *in);
