/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writing a record twice is harmless, so a failure simply queues all of them again.
 */

#include "daemon/clients/jobs/job_writer.h"

#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/job.h"
#include "daemon/core/event.h"
#include "daemon/redis/job_table.h"

enum {
    JOB_WRITER_BATCH_MAX = JOB_TABLE_ARGS_MAX - 1,
    JOB_WRITER_RETRY_MS = 1000,
};

static void job_writer_note_refusal(struct client_context *context, const struct resp_value *key)
{
    char safe[TEXT_SAFE_CAP];
    struct job *job =
        key->kind == RESP_TEXT ? job_set_find(&context->jobs, key->text, key->len) : NULL;
    if (job == NULL) {
        return;
    }
    job->is_refused = true;
    context->stats->jobs_unrecorded++;
    log_limited(&context->jobs.full_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING,
                "jobs: \"%s\" is not recorded, because the limit of 5000 jobs, or 900 of one user, "
                "is reached; `rlock jobs --forget KEY` makes room",
                text_quotable(key->text, key->len, safe));
}

static void job_writer_on_written(void *ctx, const struct resp_value *value, const char *text)
{
    struct client_context *context = ctx;
    struct job_set *jobs = &context->jobs;
    jobs->n_writes--;
    if (value != NULL && value->kind == RESP_LIST) {
        for (size_t i = 0; i < value->n_items; i++) {
            job_writer_note_refusal(context, &value->items[i]);
        }
        return;
    }
    if (value != NULL) { /* an outage has its own line and metric */
        context->stats->jobs_unrecorded++;
        log_limited(&jobs->error_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING,
                    "jobs: Redis refuses the records of jobs, so they will be written later: %s",
                    text);
    }
    job_set_queue_all(jobs);
    jobs->retry_at_ms = clock_now_ms() + JOB_WRITER_RETRY_MS;
}

/* Writes the first jobs of the queue. */
static void job_writer_write(struct client_context *context)
{
    struct job_set *jobs = &context->jobs;
    const char *args[JOB_TABLE_ARGS_MAX] = {"write"};
    char host[HOST_NAMES_HOST_CAP] = "";
    struct buf reports;
    size_t n_reports = 0;
    int64_t now_ms = clock_now_ms();
    buf_init(&reports);
    (void)host_names_own(context->config.tells_holder, host);
    for (; jobs->unsent != NULL && n_reports < JOB_WRITER_BATCH_MAX; n_reports++) {
        struct job *job = jobs->unsent;
        job_set_dequeue(jobs, job);
        job->is_refused = false;
        job_print_report(&reports, job, host, now_ms);
    }
    const char *report = buf_bytes(&reports);
    for (size_t i = 1; i <= n_reports; i++, report += strlen(report) + 1) {
        args[i] = report;
    }
    jobs->n_writes++;
    job_table_call(jobs->table, args, 1 + n_reports, job_writer_on_written, context);
    buf_deinit(&reports);
}

void job_writer_flush(struct client_context *context)
{
    struct job_set *jobs = &context->jobs;
    if (jobs->unsent == NULL || jobs->n_writes > 0) {
        return;
    }
    if (jobs->retry_at_ms <= clock_now_ms()) {
        job_writer_write(context);
    }
    if (jobs->n_writes == 0) { /* the write has failed at once, or must wait */
        job_set_wake_at(&context->jobs, jobs->retry_at_ms);
    }
}

void job_writer_flush_for_read(struct client_context *context, const char *key, size_t key_len)
{
    struct job_set *jobs = &context->jobs;
    struct job *job = key != NULL ? job_set_find(jobs, key, key_len) : jobs->unsent;
    if (job != NULL && job->is_unsent) {
        DL_DELETE(jobs->unsent, job);
        DL_PREPEND(jobs->unsent, job);
        job_writer_write(context);
    }
}

void job_writer_on_roll_call(struct client_context *context, const struct ev_roll_call *answer)
{
    struct job_set *jobs = &context->jobs;
    if (jobs->all == NULL || answer->answer != ANSWER_OURS ||
        answer->route_id != job_table_route_id(jobs->table)) {
        return;
    }
    jobs->retry_at_ms = 0; /* each new connection begins with a roll call */
    if (answer->version != jobs->recovery_version) {
        jobs->recovery_version = answer->version;
        job_set_queue_all(jobs);
    }
}
