/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The new thread and its creator meet at a barrier.
 */

#include "tests/lib/fork_safe.h"

#include <check.h>

struct fork_safe_job {
    void *(*run)(void *ctx);
    void *ctx;
    pthread_barrier_t started;
};

static void *fork_safe_main(void *arg)
{
    struct fork_safe_job *job = arg;
    void *(*run)(void *ctx) = job->run;
    void *ctx = job->ctx;
    (void)pthread_barrier_wait(&job->started); /* the job is freed after this */
    return run(ctx);
}

pthread_t fork_safe_thread(void *(*run)(void *ctx), void *ctx)
{
    struct fork_safe_job job = {.run = run, .ctx = ctx};
    pthread_t thread;
    ck_assert_int_eq(pthread_barrier_init(&job.started, NULL, 2), 0);
    ck_assert_int_eq(pthread_create(&thread, NULL, fork_safe_main, &job), 0);
    (void)pthread_barrier_wait(&job.started);
    ck_assert_int_eq(pthread_barrier_destroy(&job.started), 0);
    return thread;
}
