/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `jobs`, `job`, `end_job` and `forget_job` with the records that Redis has, after this
 * host's changes to them.
 */

struct client_context;

/* Asks Redis for the next requests of `job_readers`, and replies when it has answered or failed.
 * Call this once in each turn of the loop. */
void job_reply_flush(struct client_context *context);
