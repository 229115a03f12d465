/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Splits a long file of tests in another language into several jobs, such as "RestartTest.php 2/4".
 *
 * Each job gets its part in $RLOCK_TEST_PART. With "K/N", the file's tests are dealt out to N parts
 * in turn, and only those of part K run, counted from 1. So every test is in exactly one part, and
 * no list of tests has to be kept. Without the variable, all tests run.
 *
 *     Python    tests/run_part.py
 *     PHP       tests/lib/real/phpunit.c
 *     Java      tests/libraries/java/rlock/PartCondition.java
 *     Go        tests/libraries/test_go.c
 *
 * Every part repeats the start of the program and the setup of its classes, so use few parts.
 */

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PARTS_VARIABLE "RLOCK_TEST_PART"

enum { PARTS_JOBS_MAX = 256 }; /* in one suite */

/* A row of a suite's table of long files. A row without a name ends the table. */
struct parts_split {
    const char *name;
    int n_parts;
};

/* The jobs of the suite that includes this header. A test's loop index selects one. */
static struct parts_job {
    char case_name[128];
    char part[24]; /* "K/N"; empty if the job runs the whole file */
    int row;
} parts_jobs[PARTS_JOBS_MAX];
static int parts_n_jobs;

/* Returns the number of parts for the file of this name, which is 1 if the table lacks it. */
static inline int parts_count(const struct parts_split *splits, const char *name)
{
    for (; splits->name != NULL; splits++) {
        if (strcmp(splits->name, name) == 0) {
            return splits->n_parts;
        }
    }
    return 1;
}

/* Adds and returns the test case for part `number`. Its test must call parts_begin(). */
static inline TCase *parts_add_one(Suite *suite, const TTest *test, int row, const char *name,
                                   int number, int n_parts)
{
    if (parts_n_jobs == PARTS_JOBS_MAX) {
        fprintf(stderr, "runner: the test case \"%s\" exceeds a limit in parts.h\n", name);
        exit(EXIT_FAILURE);
    }
    int index = parts_n_jobs++;
    struct parts_job *job = &parts_jobs[index];
    job->row = row;
    if (n_parts == 1) {
        (void)snprintf(job->case_name, sizeof(job->case_name), "%s", name);
    } else {
        (void)snprintf(job->case_name, sizeof(job->case_name), "%s %d/%d", name, number, n_parts);
        (void)snprintf(job->part, sizeof(job->part), "%d/%d", number, n_parts);
    }
    TCase *tcase = tcase_create(job->case_name);
    tcase_add_loop_test(tcase, test, index, index + 1);
    suite_add_tcase(suite, tcase);
    return tcase;
}

/* Adds a test case for each part of the file. */
static inline void parts_add(Suite *suite, const TTest *test, int row, const char *name,
                             const struct parts_split *splits)
{
    int n_parts = parts_count(splits, name);
    for (int number = 1; number <= n_parts; number++) {
        (void)parts_add_one(suite, test, row, name, number, n_parts);
    }
}

/* Selects the part of the test with this loop index, and returns the row that it was added with. */
static inline int parts_begin(int index)
{
    const struct parts_job *job = &parts_jobs[index];
    if (job->part[0] == '\0') {
        unsetenv(PARTS_VARIABLE);
    } else {
        setenv(PARTS_VARIABLE, job->part, /* overwrite= */ 1);
    }
    return job->row;
}
