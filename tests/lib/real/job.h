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

/* Sets $TZ to a zone in which it is noon, so that no day ends during the test. */
void job_set_noon(void);
/* Starts a line of the shell in the scratch directory, with `rlock` in $PATH, on that host. */
struct command *job_start_line(const struct rlockd *host, const char *line);
struct command *job_type_line(const struct rlockd *host, const char *line); /* on a terminal */
/* Expects the rest of the output to match the pattern of fnmatch(3). */
void job_expect_output(struct command *line, const char *pattern);
/* Also expects the exit status, and frees the command. */
void job_expect_end(struct command *line, int status, const char *pattern);
