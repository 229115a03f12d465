/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/jobs/job_set.h"

#include "daemon/base/clock.h"
#include "daemon/redis/job_table.h"

#include <assert.h>
#include <string.h>

/* About twice as many as Redis keeps. */
enum { JOB_SET_MAX = 10000, JOB_SET_PER_USER_MAX = 2000 };
enum { JOB_SET_DEFERRING_HOSTS_MIN = 10 }; /* fewer hosts cannot overload Redis with records */
/* A request waits for the read that follows a skip (skip_log.h). Requests share their wake-ups. */
enum { JOB_SET_TICK_MS = 1000, JOB_SET_REQUEST_TICKS = 3 };

struct job *job_set_find(const struct job_set *jobs, const char *key, size_t key_len)
{
    struct job *job;
    HASH_FIND(hh, jobs->all, key, key_len, job);
    return job;
}

void job_set_wake_at(struct job_set *jobs, int64_t at_ms)
{
    if (jobs->timers != NULL && (!timer_is_set(&jobs->due) || at_ms < jobs->due.at_ms)) {
        heap_set(jobs->timers, &jobs->due, at_ms);
    }
}

void job_set_dequeue(struct job_set *jobs, struct job *job)
{
    if (job->queue != JOB_QUEUE_NONE) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the job is in that queue */
        DL_DELETE(jobs->queues[job->queue], job);
        job->queue = JOB_QUEUE_NONE;
    }
}

int64_t job_set_round_trip_ms(const struct job_set *jobs)
{
    return job_table_round_trip_ms(jobs->table);
}

bool job_set_defers(const struct job_set *jobs)
{
    return jobs->n_hosts >= JOB_SET_DEFERRING_HOSTS_MIN;
}

void job_set_queue(struct job_set *jobs, struct job *job, enum job_queue queue)
{
    if (!job_set_defers(jobs)) {
        queue = JOB_QUEUE_URGENT;
    }
    if (job->queue != queue && job->queue != JOB_QUEUE_URGENT) {
        job_set_dequeue(jobs, job);
        job->queue = queue;
        DL_APPEND(jobs->queues[queue], job);
    }
}

void job_set_queue_first(struct job_set *jobs, struct job *job)
{
    job_set_dequeue(jobs, job);
    job->queue = JOB_QUEUE_URGENT;
    DL_PREPEND(jobs->queues[JOB_QUEUE_URGENT], job);
}

static void job_set_save_with(const struct job *job, job_set_save_fn save, void *ctx)
{
    struct buf bytes;
    buf_init(&bytes);
    job_write(job, &bytes);
    save(ctx, job->id, buf_bytes(&bytes), bytes.len);
    buf_deinit(&bytes);
}

void job_set_save(const struct job_set *jobs, const struct job *job)
{
    job_set_save_with(job, jobs->save, jobs->save_ctx);
}

void job_set_note_request(struct job_set *jobs, struct job *job)
{
    job_set_save(jobs, job);
    if (job->request_due_at_ms == 0) {
        job->request_due_at_ms =
            (clock_now_ms() / JOB_SET_TICK_MS + JOB_SET_REQUEST_TICKS) * JOB_SET_TICK_MS;
        job_set_wake_at(jobs, job->request_due_at_ms);
    }
}

void job_set_note_change(struct job_set *jobs, struct job *job)
{
    job->is_superseded = false;
    job_set_save(jobs, job);
    job_set_queue(jobs, job, JOB_QUEUE_URGENT);
    job_set_wake_at(jobs, job_expires_at_ms(job));
}

void job_set_queue_request(struct job_set *jobs, struct job *job)
{
    if (job->request_due_at_ms != 0) {
        job->request_due_at_ms = 0;
        job_set_queue(jobs, job, JOB_QUEUE_DEFERRED);
    }
}

void job_set_drop(struct job_set *jobs, struct job *job)
{
    jobs->save(jobs->save_ctx, job->id, NULL, 0);
    job_set_dequeue(jobs, job);
    HASH_DEL(jobs->all, job);
    free(job);
}

static bool job_set_is_precious(const struct job *job)
{
    return job->overdue_ms != 0 || job->pause.is_on;
}

static bool job_set_drops_before(const struct job *job, const struct job *other)
{
    if (job_set_is_precious(job) != job_set_is_precious(other)) {
        return job_set_is_precious(other);
    }
    return job_used_at_ms(job) < job_used_at_ms(other);
}

/* A user at its limit replaces its own records, and so cannot push out all others. */
static void job_set_make_room(struct job_set *jobs, uint32_t uid)
{
    size_t n_of_user = 0;
    for (const struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        n_of_user += job->uid == uid;
    }
    bool replaces_own = n_of_user >= JOB_SET_PER_USER_MAX;
    if (!replaces_own && HASH_COUNT(jobs->all) < JOB_SET_MAX) {
        return;
    }
    struct job *oldest = NULL;
    for (struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        if ((job->uid == uid) == replaces_own &&
            (oldest == NULL || job_set_drops_before(job, oldest))) {
            oldest = job;
        }
    }
    assert(oldest != NULL); /* a full set has more than one user's records */
    job_set_drop(jobs, oldest);
}

static void job_set_insert(struct job_set *jobs, struct job *job)
{
    HASH_ADD_KEYPTR(hh, jobs->all, job->key, strlen(job->key), job);
    jobs->last_id = job->id > jobs->last_id ? job->id : jobs->last_id;
}

struct job *job_set_add(struct job_set *jobs, const char *key, size_t key_len, uint32_t uid)
{
    if (HASH_COUNT(jobs->all) >= JOB_SET_PER_USER_MAX) {
        job_set_make_room(jobs, uid);
    }
    struct job *job = job_new(jobs->last_id + 1, key, key_len);
    job->uid = uid;
    job_set_insert(jobs, job);
    return job;
}

void job_set_save_all(const struct job_set *jobs, job_set_save_fn save, void *ctx)
{
    for (const struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        job_set_save_with(job, save, ctx);
    }
}

struct job *job_set_restore(struct job_set *jobs, struct record_input *in)
{
    struct job *job = job_read(in);
    if (job == NULL || job_set_find(jobs, job->key, strlen(job->key)) != NULL) {
        free(job);
        return NULL;
    }
    job_set_insert(jobs, job);
    return job;
}

void job_set_deinit(struct job_set *jobs)
{
    struct job *job = jobs->all;
    HASH_CLEAR(hh, jobs->all);
    while (job != NULL) {
        struct job *next = job->hh.next;
        free(job);
        job = next;
    }
}
