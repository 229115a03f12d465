/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * What this host knows of one scheduled job: its own requests, and its own last run. lua/jobs.lua
 * merges this with what other hosts know. Times are those of clock_now_ms(), and JOB_NEVER if the
 * event has not happened.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"
#include "daemon/base/table.h"
#include "proto/wire/terms.h"

#define JOB_NEVER INT64_MIN

/* The numbers are saved. */
enum job_run_state {
    JOB_RUN_NONE = 0,
    JOB_RUN_RUNNING,
    JOB_RUN_ENDED,
    JOB_RUN_GONE, /* its process has died, so its result is unknown */
};

struct job_run {
    enum job_run_state state;
    uint64_t session_id;
    int64_t fence;
    bool is_shared;  /* other runs can hold the key at the same time */
    bool has_period; /* its `lock` had the parameter `job`, so its session has declared nothing */
    int64_t started_at_ms;
    int64_t alive_until_ms;         /* RUNNING: other hosts count it as dead after this time */
    int64_t confirm_at_ms;          /* RUNNING: when alive_until_ms is extended; not saved */
    int64_t ended_at_ms;            /* ENDED, GONE */
    int64_t ending;                 /* ENDED: enum ending */
    struct exit_status exit_status; /* ENDED */
    bool is_failed_start;           /* ENDED: there was no lock; see job_fail_start() */
    bool has_stopped;               /* the run has lost its lock, and its work has ended since */
};

/* Where a job waits to be written to Redis; see job_writer.h. */
enum job_queue { JOB_QUEUE_NONE = 0, JOB_QUEUE_DEFERRED, JOB_QUEUE_URGENT, N_JOB_QUEUES };

struct job {
    uint64_t id;    /* names the job in sessions and in the journal */
    uint32_t uid;   /* of the user who has created this record */
    uint64_t owner; /* a digest of the last user's name, which is the same on all hosts */
    int64_t first_at_ms, requested_at_ms;
    int64_t overdue_ms, overdue_at_ms;    /* of the last request that had a limit */
    int64_t success_at_ms, success_fence; /* of the last successful run */
    int64_t forgotten_at_ms;
    bool is_announced; /* the metrics can name the forgotten key */
    struct job_run run;
    int64_t period_end_ms; /* as a client has last declared it with left_ms; 0: none has */
    bool is_superseded;    /* at the last write, Redis had enough later results of other hosts */

    int64_t skips_ignored_until_ms; /* see skip_log.h; not saved */
    int64_t written_at_ms;          /* when the job was last sent to Redis; not saved */

    enum job_queue queue;
    bool is_refused;         /* Redis had no room for the last report */
    struct job *prev, *next; /* in the queue */
    UT_hash_handle hh;       /* by key */
    char key[];              /* NUL-terminated */
};

/* A job without any event. The caller frees it. */
struct job *job_new(uint64_t id, const char *key, size_t key_len);
/* Cancels all events so far. */
void job_forget(struct job *job, int64_t now_ms, bool is_announced);
/* Records that the job could not be started in the period that began at `since_ms`. This does
 * nothing if this host's run is still running, or has begun in that period. */
void job_fail_start(struct job *job, uint8_t exit_status, int64_t since_ms, int64_t now_ms);

/* When the job was last requested, run or forgotten. */
int64_t job_used_at_ms(const struct job *job);
/* When the job's record expires, unless it is used again. */
int64_t job_expires_at_ms(const struct job *job);

/* Whether the job's state could be wrong if Redis had only the records of the other hosts. */
bool job_is_essential(const struct job *job);

/* Appends the job as a report for lua/jobs.lua, and a NUL. `host` can be "". */
void job_print_report(struct buf *out, const struct job *job, const char *host, int64_t now_ms);

/* The job as bytes, for the next run of the daemon. Reading returns NULL if they are damaged. */
void job_write(const struct job *job, struct buf *out);
struct job *job_read(struct record_input *in);
