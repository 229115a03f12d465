/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs a stress program as a single test of Check, which the fixtures in tests/lib require.
 */

#include <check.h>
#include <sys/types.h>

enum { RIG_NO_TIMEOUT = 0 };

/* Runs the test in a child process, and returns the exit status for main(). */
int rig_run(const TTest *test, double timeout_s);

/* Like rig_run() without a timeout, but a failed test leaves its directory with the logs. */
int rig_run_keeping_logs(const TTest *test);

/* Like scratch_fork(), and appends the child's output to NAME.NUMBER.log in scratch_dir(). */
pid_t rig_fork(const char *name, int number);
