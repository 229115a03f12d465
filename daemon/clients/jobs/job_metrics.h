/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads the records of all hosts' jobs from Redis, and prints them as metrics for Prometheus, with
 * the label `key`. The endpoint has no authentication, so only jobs with `overdue_ms` are named.
 */

struct buf;
struct client_context;

struct job_metrics_reader {
    /* Whether the job is included. NULL: all jobs are. */
    bool (*may_see)(void *ctx, const char *key);
    /* Called once, perhaps before job_metrics_read() returns. If Redis could not be read, `text` is
     * NULL and `error` has the reason. */
    void (*on_done)(void *ctx, const struct buf *text, const char *error);
    void *ctx;
};

/* The reader is copied. */
void job_metrics_read(struct client_context *context, const struct job_metrics_reader *reader);
