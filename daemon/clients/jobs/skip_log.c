/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/jobs/skip_log.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/job.h"
#include "daemon/clients/jobs/job_record.h"
#include "daemon/clients/jobs/job_writer.h"
#include "daemon/redis/job_table.h"
#include "proto/wire/period.h"

#include <inttypes.h>
#include <string.h>

enum {
    SKIP_LOG_DELAY_MS = 1500,  /* the winner's daemon repeats a failed write after a second */
    SKIP_LOG_TICK_MS = 250,    /* checks share their wake-ups */
    SKIP_LOG_SLACK_MS = 250,   /* a refusal can wait for the holder's name (status/refusal.h) */
    SKIP_LOG_FRESH_MS = 60000, /* how long a read can explain later skips */
    SKIP_LOG_SKIPS_MAX = 5000,
};

struct skip {
    struct client_context *context;
    uid_t uid; /* of the client */
    int64_t at_ms;
    int64_t check_at_ms;
    int64_t once_per_ms;
    bool on_success;
    bool has_holder; /* a daemon has named the process that held the key */
    char *facts;     /* for the line: the obstacle and the client */
    struct skip *prev, *next;
    char key[]; /* NUL-terminated */
};

static void skip_log_free(struct skip *skip)
{
    free(skip->facts);
    free(skip);
}

/* --- the check -------------------------------------------------------------------------------- */

/* `ahead_ms` is the difference between the record's clock and ours. */
static bool skip_log_is_explained(const struct skip *skip, const struct job_record *record,
                                  int64_t ahead_ms)
{
    int64_t refused_at_ms = skip->at_ms - SKIP_LOG_SLACK_MS;
    struct period period = period_at(skip->once_per_ms, refused_at_ms, clock_now_ms());
    bool is_of_period = record->started_at_ms - ahead_ms >= period.begin_ms - SKIP_LOG_SLACK_MS;
    /* The record would have forbidden the start anyway, as after a run in another time zone. */
    bool is_done =
        record->counted.fence > record->cleared_fence &&
        record->counted.until_ms - ahead_ms > period.begin_ms + period_lead_ms(skip->once_per_ms) &&
        record->counted.once_per_ms == skip->once_per_ms;
    if (record->pause.is_on || is_done) {
        return true;
    }
    if (record->outcome == JOB_NEW || record->is_failed_start) {
        return false;
    }
    /* An earlier period's run also looks like this for a while after its host has died. */
    if (record->outcome == JOB_RUNNING) {
        return is_of_period || skip->has_holder;
    }
    /* The run has held the key at the time of the skip, or has made up for the skip since. */
    if (record->ended_at_ms - ahead_ms >= refused_at_ms) {
        return true;
    }
    /* The request was meant to repeat that run. */
    if (skip->on_success && record->outcome != JOB_OK) {
        return false;
    }
    return is_of_period;
}

/* Whether a recent read has shown that the job is done, so that another one is not worth its cost.
 * rlock, for one, reads the record itself. */
static bool skip_log_is_known(const struct job *job, const struct skip *skip)
{
    if (job->read_at_ms == 0 || job->read_at_ms + SKIP_LOG_FRESH_MS < skip->at_ms) {
        return false;
    }
    return job_has_counted_run(job) && job->counted.once_per_ms == skip->once_per_ms &&
           skip->at_ms + period_lead_ms(skip->once_per_ms) < job->counted.until_ms;
}

static void skip_log_write(const struct skip *skip)
{
    struct job *job = job_set_find(&skip->context->jobs, skip->key, strlen(skip->key));
    struct user_set *users = skip->context->sessions.users;
    struct user *user = account_open(users, skip->uid); /* the client might have left */
    struct log_limit *limit = account_log_limit(user, ACCOUNT_LOG_SKIPPED, LOG_LEVEL_WARNING);
    char key[TEXT_SAFE_CAP];
    if (limit != NULL) {
        log_due(limit, LOG_LEVEL_WARNING,
                "skipped key=\"%s\" %s hint=\"the job's key is locked, although no run that counts "
                "for this period is recorded; see rlock jobs KEY and rlock show KEY\"",
                text_quotable(skip->key, strlen(skip->key), key), skip->facts);
    }
    if (limit != NULL && job != NULL) {
        job->skips_ignored_until_ms = skip->at_ms + LOG_SELDOM_MS;
    }
    account_close(users, user);
}

static void skip_log_on_record(void *ctx, const struct resp_value *value, const char *text)
{
    struct skip *skip = ctx;
    struct job_set *jobs = &skip->context->jobs;
    struct job_record_page page;
    struct job_record record;
    (void)text;
    jobs->is_checking_skip = false;
    bool has_record = job_record_open_page(value, &page) && job_record_next(&page, &record) &&
                      record.requested_at_ms != 0 && !job_table_is_in_doubt(jobs->table);
    if (has_record && !skip_log_is_explained(skip, &record, page.now_ms - clock_now_ms())) {
        skip_log_write(skip);
    }
    skip_log_free(skip);
}

/* --- the queue -------------------------------------------------------------------------------- */

static void skip_log_print_holder(struct buf *out, const char *holder)
{
    json_t *object = json_loads(holder, 0, NULL);
    const char *host = json_string_value(json_object_get(object, "host"));
    int64_t pid = json_integer_value(json_object_get(object, "pid"));
    char safe[TEXT_SAFE_CAP];
    if (host != NULL) {
        buf_printf(out, "holder_host=\"%s\" ", text_quotable(host, strlen(host), safe));
    }
    if (pid > 0) {
        buf_printf(out, "holder_pid=%" PRId64 " ", pid);
    }
    json_decref(object);
}

/* The caller frees the text. */
static char *skip_log_describe(struct process *client, const struct fx_reply *refused,
                               const char *holder)
{
    char process[PROCESS_TEXT_CAP];
    struct buf out;
    buf_init(&out);
    if (refused->remaining_ms >= 0) {
        buf_printf(&out, "remaining_ms=%" PRId64 " ", refused->remaining_ms);
    }
    if (refused->is_foreign) {
        buf_printf(&out, "holder=\"another program, without rlockd\" ");
    }
    if (holder != NULL) {
        skip_log_print_holder(&out, holder);
    }
    process_print(client, process);
    buf_printf(&out, "%s", process);
    char *facts = alloc_copy(buf_bytes(&out), out.len);
    buf_deinit(&out);
    return facts;
}

void skip_log_add(const struct request *request, const struct fx_reply *refused, const char *holder)
{
    struct client_context *context = client_context_of(request->session);
    struct job_set *jobs = &context->jobs;
    struct job *job = job_set_find(jobs, request->key.bytes, request->key.len);
    int64_t now_ms = clock_now_ms();
    if (job == NULL || now_ms < job->skips_ignored_until_ms ||
        jobs->n_skips >= SKIP_LOG_SKIPS_MAX) {
        return;
    }
    struct skip *skip = alloc_zeroed(1, sizeof(*skip) + request->key.len + 1);
    *skip = (struct skip){
        .context = context,
        .uid = request->session->process.creds.uid,
        .at_ms = now_ms,
        .check_at_ms = now_ms - now_ms % SKIP_LOG_TICK_MS + SKIP_LOG_DELAY_MS,
        .once_per_ms = request->lock.once_per_ms,
        .on_success = request->lock.on_success,
        .has_holder = holder != NULL,
        .facts = skip_log_describe(&request->session->process, refused, holder),
    };
    memcpy(skip->key, request->key.bytes, request->key.len);
    DL_APPEND(jobs->skips, skip);
    jobs->n_skips++;
    job->skips_ignored_until_ms = skip->check_at_ms;
    job_set_wake_at(jobs, skip->check_at_ms);
}

void skip_log_flush(struct client_context *context)
{
    struct job_set *jobs = &context->jobs;
    while (jobs->skips != NULL && !jobs->is_checking_skip) {
        struct skip *skip = jobs->skips;
        if (skip->check_at_ms > clock_now_ms()) {
            job_set_wake_at(jobs, skip->check_at_ms);
            return;
        }
        DL_DELETE(jobs->skips, skip);
        jobs->n_skips--;
        struct job *job = job_set_find(jobs, skip->key, strlen(skip->key));
        if (job != NULL && skip_log_is_known(job, skip)) {
            job->request_due_at_ms = 0;
            skip_log_free(skip);
            continue;
        }
        jobs->is_checking_skip = true;
        job_writer_find(context, skip->key, skip_log_on_record, skip);
    }
}

void skip_log_deinit(struct job_set *jobs)
{
    struct skip *skip, *next;
    DL_FOREACH_SAFE (jobs->skips, skip, next) {
        skip_log_free(skip);
    }
}
