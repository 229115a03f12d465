/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Redis alone decides which jobs have room. This host's records are only its source for writing
 * them again, so a new job always gets one, at the expense of the least recently used.
 */

#include "daemon/clients/jobs/own_jobs.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/clients/jobs/job.h"
#include "daemon/clients/session/session.h"
#include "daemon/clients/status/doctor.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/claim.h"
#include "daemon/core/state/key.h"
#include "daemon/redis/job_table.h"

#include <stdio.h>

enum {
    OWN_JOBS_MAX = 2000, /* twice as many as Redis keeps */
    OWN_JOBS_PER_WRITE = JOB_TABLE_ARGS_MAX - 1,
    OWN_JOBS_RETRY_MS = 1000,
    OWN_JOBS_ALIVE_MS_MIN = 3000, /* a shorter ttl does not cause more writes */
};

/* --- the set of records ----------------------------------------------------------------------- */

static struct job *own_jobs_find(const struct own_jobs *jobs, const char *key, size_t key_len)
{
    struct job *job;
    HASH_FIND(hh, jobs->all, key, key_len, job);
    return job;
}

static void own_jobs_wake_at(struct session_set *sessions, int64_t at_ms)
{
    struct timer *due = &sessions->jobs.due;
    if (!timer_is_set(due) || at_ms < due->at_ms) {
        due->kind = SESSION_DUE_JOBS;
        heap_set(&sessions->due, due, at_ms);
    }
}

static void own_jobs_queue(struct own_jobs *jobs, struct job *job)
{
    if (!job->is_unsent) {
        job->is_unsent = true;
        DL_APPEND(jobs->unsent, job);
    }
}

static void own_jobs_dequeue(struct own_jobs *jobs, struct job *job)
{
    if (job->is_unsent) {
        job->is_unsent = false;
        DL_DELETE(jobs->unsent, job);
    }
}

static void own_jobs_queue_all(struct own_jobs *jobs)
{
    for (struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        own_jobs_queue(jobs, job);
    }
}

static void own_jobs_save(const struct job *job, own_jobs_save_fn save, void *ctx)
{
    struct buf bytes;
    buf_init(&bytes);
    job_write(job, &bytes);
    save(ctx, job->id, buf_bytes(&bytes), bytes.len);
    buf_deinit(&bytes);
}

static void own_jobs_note_change(struct session_set *sessions, struct job *job)
{
    own_jobs_save(job, sessions->jobs.save, sessions->jobs.save_ctx);
    own_jobs_queue(&sessions->jobs, job);
    own_jobs_wake_at(sessions, job_expires_at_ms(job));
}

static void own_jobs_drop(struct own_jobs *jobs, struct job *job)
{
    jobs->save(jobs->save_ctx, job->id, NULL, 0);
    own_jobs_dequeue(jobs, job);
    HASH_DEL(jobs->all, job);
    free(job);
}

/* A user who has half of the records replaces its own, and so cannot push out all others. */
static void own_jobs_make_room(struct own_jobs *jobs, uint32_t uid)
{
    size_t n_of_user = 0;
    for (const struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        n_of_user += job->uid == uid;
    }
    bool replaces_own = n_of_user >= OWN_JOBS_MAX / 2;
    struct job *oldest = NULL;
    for (struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        if ((job->uid == uid) == replaces_own &&
            (oldest == NULL || job_used_at_ms(job) < job_used_at_ms(oldest))) {
            oldest = job;
        }
    }
    own_jobs_drop(jobs, oldest);
}

/* Finds or adds the job that the session names. */
static struct job *own_jobs_get(struct session *session, const struct message *message)
{
    struct own_jobs *jobs = &session->set->jobs;
    const char *user = account_name(session->process.user);
    struct job *job = own_jobs_find(jobs, message->key, message->key_len);
    if (job == NULL) {
        if (HASH_COUNT(jobs->all) >= OWN_JOBS_MAX) {
            own_jobs_make_room(jobs, session->process.creds.uid);
        }
        job = job_new(++jobs->last_id, message->key, message->key_len);
        job->uid = session->process.creds.uid;
        HASH_ADD_KEYPTR(hh, jobs->all, job->key, message->key_len, job);
    }
    job->owner = XXH3_64bits(user, strlen(user));
    return job;
}

void own_jobs_deinit(struct own_jobs *jobs)
{
    struct job *job = jobs->all;
    HASH_CLEAR(hh, jobs->all);
    while (job != NULL) {
        struct job *next = job->hh.next;
        free(job);
        job = next;
    }
}

/* --- runs ------------------------------------------------------------------------------------- */

/* The session's grant of the job's key, or NULL. */
static const struct claim *own_jobs_find_grant(const struct session_set *sessions,
                                               const struct job *job, uint64_t session_id)
{
    const struct key *key = broker_find(sessions->broker, job->key, strlen(job->key));
    const struct session_claims *claims = broker_find_session(sessions->broker, session_id);
    const struct claim *claim = key != NULL && claims != NULL ? key_find_claim(key, claims) : NULL;
    return claim != NULL && claim_is_held(claim) && claim->state != CLAIM_RESERVED ? claim : NULL;
}

static void own_jobs_confirm_run(struct session_set *sessions, struct job *job,
                                 const struct claim *grant)
{
    int64_t now_ms = clock_now_ms();
    int64_t ttl_ms = grant->terms.ttl_ms;
    int64_t alive_ms = ttl_ms > OWN_JOBS_ALIVE_MS_MIN ? ttl_ms : OWN_JOBS_ALIVE_MS_MIN;
    job->run.alive_until_ms = now_ms + alive_ms;
    job->run.confirm_at_ms = now_ms + alive_ms / 3;
    own_jobs_wake_at(sessions, job->run.confirm_at_ms);
    own_jobs_note_change(sessions, job);
}

/* Begins a run if the session holds the key, unless that run or a later one is known. */
static void own_jobs_begin_run(struct session *session, struct job *job)
{
    const struct claim *grant = own_jobs_find_grant(session->set, job, session->id);
    if (grant == NULL || grant->fence == job->run.fence ||
        grant->granted_at_ms < job->run.started_at_ms) {
        return;
    }
    job->run = (struct job_run){.state = JOB_RUN_RUNNING,
                                .session_id = session->id,
                                .fence = grant->fence,
                                .is_shared = grant->terms.limit != 0,
                                .started_at_ms = grant->granted_at_ms,
                                .ended_at_ms = JOB_NEVER};
    own_jobs_confirm_run(session->set, job, grant);
}

/* The job of the session, if it has that key; otherwise NULL. */
static struct job *own_jobs_find_declared(const struct session *session, const char *key,
                                          size_t key_len)
{
    struct job *job =
        session->job_id != 0 ? own_jobs_find(&session->set->jobs, key, key_len) : NULL;
    return job != NULL && job->id == session->job_id ? job : NULL;
}

void own_jobs_on_granted(struct session *session, const struct fx_reply *granted)
{
    struct job *job = NULL;
    if (granted->grants == NULL) {
        job = own_jobs_find_declared(session, granted->key, granted->key_len);
    }
    for (size_t i = 0; granted->grants != NULL && i < granted->n_grants && job == NULL; i++) {
        job = own_jobs_find_declared(session, granted->grants[i].key, granted->grants[i].key_len);
    }
    if (job != NULL) {
        own_jobs_begin_run(session, job);
    }
}

/* A release without an exit status leaves the result unknown. */
static void own_jobs_end_run(struct job *job, enum ending ending, struct exit_status status,
                             int64_t at_ms)
{
    bool is_unknown = ending == ENDING_RELEASED && !status.is_known;
    job->run.state = is_unknown ? JOB_RUN_GONE : JOB_RUN_ENDED;
    job->run.ended_at_ms = at_ms;
    job->run.ending = ending;
    job->run.exit_status = status;
}

static void own_jobs_count_success(struct job *job, struct exit_status status, int64_t at_ms)
{
    if (status.is_known && status.code == EXIT_SUCCESS && at_ms > job->success_at_ms) {
        job->success_at_ms = at_ms;
    }
}

/* An earlier run of a semaphore or a shared lock counts only as a success. */
void own_jobs_on_ended(struct session *session, const struct fx_notice *ended)
{
    struct job *job = own_jobs_find_declared(session, ended->key, ended->key_len);
    if (job == NULL || job->requested_at_ms == JOB_NEVER) {
        return;
    }
    struct exit_status status =
        ended->reason == ENDING_RELEASED ? ended->exit_status : (struct exit_status){0};
    own_jobs_count_success(job, status, clock_now_ms());
    if (job->run.state == JOB_RUN_RUNNING && job->run.fence == ended->fence) {
        own_jobs_end_run(job, ended->reason, status, clock_now_ms());
    }
    own_jobs_note_change(session->set, job);
}

void own_jobs_end(struct session_set *sessions, const struct message *message)
{
    struct job *job = own_jobs_find(&sessions->jobs, message->key, message->key_len);
    if (job == NULL || job->run.fence != message->fence || job->run.exit_status.is_known) {
        return;
    }
    struct exit_status status = {.is_known = message->exit_status >= 0,
                                 .code = (uint8_t)message->exit_status};
    int64_t at_ms = clock_now_ms();
    if (message->held_ms > 0 && job->run.started_at_ms + message->held_ms < at_ms) {
        at_ms = job->run.started_at_ms + message->held_ms;
    }
    /* A run that has lost its lock stays failed, unless it had ended before that. */
    if (job->run.state == JOB_RUN_ENDED && (!status.is_known || at_ms >= job->run.ended_at_ms)) {
        return;
    }
    own_jobs_count_success(job, status, at_ms);
    own_jobs_end_run(job, ENDING_RELEASED, status, at_ms);
    own_jobs_note_change(sessions, job);
}

void own_jobs_declare(struct session *session, const struct message *message)
{
    struct job *job = own_jobs_get(session, message);
    job->requested_at_ms = clock_now_ms();
    if (job->first_at_ms == JOB_NEVER) {
        job->first_at_ms = job->requested_at_ms;
    }
    if (message->overdue_ms > 0) {
        job->overdue_ms = message->overdue_ms;
        job->overdue_at_ms = job->requested_at_ms;
    }
    session->job_id = job->id;
    own_jobs_note_change(session->set, job);
    own_jobs_begin_run(session, job); /* a client repeats the call after a restart of the daemon */
}

void own_jobs_forget(struct session *session, const struct message *message)
{
    struct job *job = own_jobs_get(session, message);
    job_forget(job, clock_now_ms(), /* is_announced= */ !message->is_quiet);
    own_jobs_note_change(session->set, job);
}

/* A restart of the daemon can end a lock without FX_ENDED. */
static void own_jobs_check_run(struct session_set *sessions, struct job *job)
{
    const struct claim *grant = own_jobs_find_grant(sessions, job, job->run.session_id);
    if (grant != NULL && grant->fence == job->run.fence) {
        own_jobs_confirm_run(sessions, job, grant);
    } else {
        job->run.state = JOB_RUN_GONE;
        own_jobs_note_change(sessions, job);
    }
}

void own_jobs_tick(struct session_set *sessions)
{
    struct own_jobs *jobs = &sessions->jobs;
    struct job *job, *next;
    int64_t now_ms = clock_now_ms();
    heap_clear(&sessions->due, &jobs->due);
    HASH_ITER (hh, jobs->all, job, next) {
        bool is_running = job->run.state == JOB_RUN_RUNNING;
        if (is_running && job->run.confirm_at_ms <= now_ms) {
            own_jobs_check_run(sessions, job);
        } else if (is_running) {
            own_jobs_wake_at(sessions, job->run.confirm_at_ms);
        } else if (job_expires_at_ms(job) <= now_ms) {
            own_jobs_drop(jobs, job);
        } else {
            own_jobs_wake_at(sessions, job_expires_at_ms(job));
        }
    }
    if (jobs->retry_at_ms > now_ms) {
        own_jobs_wake_at(sessions, jobs->retry_at_ms);
    }
    own_jobs_flush(sessions);
}

/* --- writing to Redis ------------------------------------------------------------------------- */

static void own_jobs_note_refusal(struct session_set *sessions, const struct resp_value *key)
{
    char safe[TEXT_SAFE_CAP];
    struct job *job =
        key->kind == RESP_TEXT ? own_jobs_find(&sessions->jobs, key->text, key->len) : NULL;
    if (job == NULL) {
        return;
    }
    job->is_refused = true;
    sessions->stats->jobs_unrecorded++;
    log_limited(&sessions->jobs.full_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING,
                "jobs: \"%s\" is not recorded, because the limit of 1000 jobs, or 900 of one user, "
                "is reached; `rlock jobs --forget KEY` makes room",
                text_quotable(key->text, key->len, safe));
}

static void own_jobs_on_written(void *ctx, const struct resp_value *value, const char *text)
{
    struct session_set *sessions = ctx;
    struct own_jobs *jobs = &sessions->jobs;
    jobs->n_writes--;
    if (value != NULL && value->kind == RESP_LIST) {
        for (size_t i = 0; i < value->n_items; i++) {
            own_jobs_note_refusal(sessions, &value->items[i]);
        }
        return;
    }
    if (value != NULL) { /* an outage has its own line and metric */
        sessions->stats->jobs_unrecorded++;
        log_limited(&jobs->error_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING,
                    "jobs: Redis refuses the records of jobs, so they will be written later: %s",
                    text);
    }
    own_jobs_queue_all(jobs);
    jobs->retry_at_ms = clock_now_ms() + OWN_JOBS_RETRY_MS;
}

/* Writes the first jobs of the queue. */
static void own_jobs_write(struct session_set *sessions)
{
    struct own_jobs *jobs = &sessions->jobs;
    const char *args[JOB_TABLE_ARGS_MAX] = {"write"};
    char host[DOCTOR_HOST_CAP] = "";
    struct buf reports;
    size_t n_reports = 0;
    int64_t now_ms = clock_now_ms();
    buf_init(&reports);
    (void)doctor_own_host(&sessions->config, host);
    for (; jobs->unsent != NULL && n_reports < OWN_JOBS_PER_WRITE; n_reports++) {
        struct job *job = jobs->unsent;
        own_jobs_dequeue(jobs, job);
        job->is_refused = false;
        job_print_report(&reports, job, host, now_ms);
    }
    const char *report = buf_bytes(&reports);
    for (size_t i = 1; i <= n_reports; i++, report += strlen(report) + 1) {
        args[i] = report;
    }
    jobs->n_writes++;
    job_table_call(jobs->table, args, 1 + n_reports, own_jobs_on_written, sessions);
    buf_deinit(&reports);
}

void own_jobs_flush(struct session_set *sessions)
{
    struct own_jobs *jobs = &sessions->jobs;
    if (jobs->unsent == NULL || jobs->n_writes > 0) {
        return;
    }
    if (jobs->retry_at_ms <= clock_now_ms()) {
        own_jobs_write(sessions);
    }
    if (jobs->n_writes == 0) { /* the write has failed at once, or must wait */
        own_jobs_wake_at(sessions, jobs->retry_at_ms);
    }
}

void own_jobs_flush_for_read(struct session_set *sessions, const char *key, size_t key_len)
{
    struct own_jobs *jobs = &sessions->jobs;
    struct job *job = key != NULL ? own_jobs_find(jobs, key, key_len) : jobs->unsent;
    if (job != NULL && job->is_unsent) {
        DL_DELETE(jobs->unsent, job);
        DL_PREPEND(jobs->unsent, job);
        own_jobs_write(sessions);
    }
}

void own_jobs_on_roll_call(struct session_set *sessions, const struct ev_roll_call *answer)
{
    struct own_jobs *jobs = &sessions->jobs;
    if (jobs->all == NULL || answer->answer != ANSWER_OURS ||
        answer->route_id != job_table_route_id(jobs->table)) {
        return;
    }
    jobs->retry_at_ms = 0; /* each new connection begins with a roll call */
    if (answer->version != jobs->recovery_version) {
        jobs->recovery_version = answer->version;
        own_jobs_queue_all(jobs);
    }
}

bool own_jobs_is_refused(const struct own_jobs *jobs, const char *key, size_t key_len)
{
    const struct job *job = own_jobs_find(jobs, key, key_len);
    return job != NULL && job->is_refused;
}

/* --- the next run of the daemon --------------------------------------------------------------- */

void own_jobs_save_all(const struct own_jobs *jobs, own_jobs_save_fn save, void *ctx)
{
    for (const struct job *job = jobs->all; job != NULL; job = job->hh.next) {
        own_jobs_save(job, save, ctx);
    }
}

bool own_jobs_restore(struct session_set *sessions, struct record_input *in)
{
    struct own_jobs *jobs = &sessions->jobs;
    struct job *job = job_read(in);
    if (job == NULL || own_jobs_find(jobs, job->key, strlen(job->key)) != NULL) {
        free(job);
        return false;
    }
    HASH_ADD_KEYPTR(hh, jobs->all, job->key, strlen(job->key), job);
    jobs->last_id = job->id > jobs->last_id ? job->id : jobs->last_id;
    struct session *session = session_find(sessions, job->run.session_id);
    if (session != NULL && job->run.state == JOB_RUN_RUNNING) {
        session->job_id = job->id;
    }
    own_jobs_wake_at(sessions, clock_now_ms());
    return true;
}
