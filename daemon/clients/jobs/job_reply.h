/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers the methods for jobs with the records that Redis has, after this host's changes to them.
 */

struct client_context;
struct message_error;
struct request;

/* Asks Redis for the next requests of `job_readers`, and replies when it has answered or failed.
 * Call this once in each turn of the loop. */
void job_reply_flush(struct client_context *context);

void job_reply_send_error(struct request *request, const struct message_error *error);
/* `reason` is the printable error of Redis, or the result of job_reply_explain_doubt(). */
void job_reply_send_unavailable(struct request *request, const char *reason);
/* Says why records might be missing while job_table_is_in_doubt(). */
const char *job_reply_explain_doubt(const struct request *request);
