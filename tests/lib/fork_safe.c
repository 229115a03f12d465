/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The new thread sets a flag, for which its creator waits.
 */

#include "tests/lib/fork_safe.h"

#include <check.h>
#include <stdbool.h>

static pthread_mutex_t fork_safe_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t fork_safe_started = PTHREAD_COND_INITIALIZER;

struct fork_safe_job {
    void *(*run)(void *ctx);
    void *ctx;
    bool has_started;
};

static void *fork_safe_main(void *arg)
{
    struct fork_safe_job *job = arg;
    const struct fork_safe_job copy = {.run = job->run, .ctx = job->ctx};
    pthread_mutex_lock(&fork_safe_lock);
    job->has_started = true;
    pthread_cond_broadcast(&fork_safe_started);
    pthread_mutex_unlock(&fork_safe_lock); /* `job` is invalid after this */
    return copy.run(copy.ctx);
}

pthread_t fork_safe_thread(void *(*run)(void *ctx), void *ctx)
{
    struct fork_safe_job job = {.run = run, .ctx = ctx};
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, fork_safe_main, &job), 0);
    pthread_mutex_lock(&fork_safe_lock);
    while (!job.has_started) {
        pthread_cond_wait(&fork_safe_started, &fork_safe_lock);
    }
    pthread_mutex_unlock(&fork_safe_lock);
    return thread;
}
