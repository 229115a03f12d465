/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The jobs of the test runner, in the order in which they begin. A job is one test case (TCase) of
 * a suite. Test cases of a suite that have the same name are one job.
 *
 * Check cannot list test cases, so the runner must be linked with --wrap=tcase_create.
 */

#include <check.h>
#include <stddef.h>

enum { SCHEDULE_JOBS_MAX = 2048, SCHEDULE_NAME_CAP = 128 };

struct suite {
    const char *folder, *name;
    Suite *(*make)(void);
};

struct scheduled_job {
    const struct suite *suite;
    char case_name[SCHEDULE_NAME_CAP];
};

struct schedule {
    struct scheduled_job jobs[SCHEDULE_JOBS_MAX];
    size_t n_jobs;
};

/* Returns an empty schedule, which lasts as long as the process. Exits if there is no memory. */
struct schedule *schedule_new(void);

/* Appends the test cases of the suite, or only the one that $CK_RUN_CASE names. Exits if the suite
 * cannot be made. */
void schedule_add_suite(struct schedule *schedule, const struct suite *suite);

/* Moves the jobs that the file lists to the front, in the order of its lines "SUITE CASE". Other
 * lines, and a missing file, change nothing. */
void schedule_begin_with(struct schedule *schedule, const char *path);
