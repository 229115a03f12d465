/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `jobs`, `job`, `end_job` and `forget_job` with the records that Redis has, after this
 * host's changes to them.
 */

struct request;

/* Asks Redis, and replies when it has answered or failed. */
void job_reply_begin(struct request *request);
