/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes this host's records of jobs to Redis: after each change, and again after a failure or a
 * possible data loss. No lock waits for these writes.
 */

#include <stddef.h>

struct client_context;
struct ev_roll_call;

/* Begins the next write, unless one is in flight. Call this once in each turn of the loop. */
void job_writer_flush(struct client_context *context);
/* Begins a write at once, so that a read which follows finds the changes. `key` NULL: no job has
 * priority. */
void job_writer_flush_for_read(struct client_context *context, const char *key, size_t key_len);
/* Writes all records again if Redis might have lost data. */
void job_writer_on_roll_call(struct client_context *context, const struct ev_roll_call *answer);
