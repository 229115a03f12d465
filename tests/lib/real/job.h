/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs recorded jobs on a chosen daemon, and reads their records with `rlock jobs`.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/real/daemon.h"

/* Runs the shell's line as the job, with `--overdue 1h`. Returns the exit status. */
int job_run(const struct rlockd *host, const char *key, const char *line);
/* Starts a job with these options, and returns when it runs. Typing "3\n" ends it with that status,
 * and job_finish() does so. */
struct command *job_start(const struct rlockd *host, const char *options, const char *key);
void job_finish(struct command *job, int status);

/* The job's state, or "none" if it has no record. The exit status of `rlock jobs` must fit it. The
 * text is valid until the next call. */
const char *job_state(const struct rlockd *host, const char *key);
/* Waits for that state, also while Redis is unavailable. */
void job_await_state(const struct rlockd *host, const char *key, const char *state);
