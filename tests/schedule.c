/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/schedule.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

TCase *__real_tcase_create(const char *name);
TCase *__wrap_tcase_create(const char *name);

/* Set only in the child process that lists the test cases of a suite. */
static struct {
    struct schedule *schedule;
    const struct suite *suite;
} listing;

struct schedule *schedule_new(void)
{
    struct schedule *schedule =
        mmap(NULL, sizeof(*schedule), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (schedule == MAP_FAILED) {
        perror("runner");
        exit(EXIT_FAILURE);
    }
    return schedule;
}

static struct scheduled_job *schedule_find(struct schedule *schedule, const char *suite_name,
                                           const char *case_name)
{
    for (size_t i = 0; i < schedule->n_jobs; i++) {
        struct scheduled_job *job = &schedule->jobs[i];
        if (strcmp(job->suite->name, suite_name) == 0 && strcmp(job->case_name, case_name) == 0) {
            return job;
        }
    }
    return NULL;
}

static void schedule_add_case(struct schedule *schedule, const struct suite *suite,
                              const char *name)
{
    const char *only = getenv("CK_RUN_CASE");
    bool is_wanted = only == NULL || strcmp(name, only) == 0;
    if (!is_wanted || schedule_find(schedule, suite->name, name) != NULL) {
        return;
    }
    if (schedule->n_jobs == SCHEDULE_JOBS_MAX || strlen(name) >= SCHEDULE_NAME_CAP) {
        fprintf(stderr, "runner: the test case \"%s\" exceeds a limit in schedule.h\n", name);
        _exit(EXIT_FAILURE);
    }
    struct scheduled_job *job = &schedule->jobs[schedule->n_jobs++];
    job->suite = suite;
    strcpy(job->case_name, name);
}

TCase *__wrap_tcase_create(const char *name)
{
    if (listing.schedule != NULL) {
        schedule_add_case(listing.schedule, listing.suite, name);
    }
    return __real_tcase_create(name);
}

/* A child process makes the suite, so that no test inherits what another suite has set up. */
void schedule_add_suite(struct schedule *schedule, const struct suite *suite)
{
    int status;
    pid_t pid = fork();
    if (pid == 0) {
        listing.schedule = schedule;
        listing.suite = suite;
        (void)suite->make();
        _exit(EXIT_SUCCESS);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid || status != 0) {
        fprintf(stderr, "runner: cannot list the test cases of the suite %s\n", suite->name);
        exit(EXIT_FAILURE);
    }
}

void schedule_begin_with(struct schedule *schedule, const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return;
    }
    struct scheduled_job *next = schedule->jobs;
    for (char line[2 * SCHEDULE_NAME_CAP]; fgets(line, sizeof(line), file) != NULL;) {
        const char *suite_name = strtok(line, " \n");
        const char *case_name = strtok(NULL, "\r\n");
        if (case_name == NULL) {
            continue;
        }
        struct scheduled_job *job = schedule_find(schedule, suite_name, case_name);
        if (job != NULL && job >= next) {
            struct scheduled_job moved = *job;
            memmove(next + 1, next, (size_t)(job - next) * sizeof(*job));
            *next++ = moved;
        }
    }
    (void)fclose(file);
}
