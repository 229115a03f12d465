/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/jobs/job_rerun.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/job_memory.h"
#include "daemon/clients/jobs/job_record.h"
#include "daemon/clients/jobs/job_writer.h"
#include "daemon/clients/status/last_error.h"
#include "daemon/core/state/timing.h"

#include <string.h>

/* The client can leave meanwhile, so the change knows its request only by number. */
struct job_rerun {
    struct client_context *context;
    uint32_t uid;
    uint64_t request_id; /* 0: nobody waits for a reply */
    job_rerun_reply_fn reply;
    int64_t cleared_fence; /* which Redis is to store */
    struct effect effect;  /* for `reply` */
    char key[];            /* NUL-terminated */
};

static void job_rerun_finish(struct job_rerun *rerun)
{
    if (rerun->request_id != 0) {
        struct request *request =
            request_find(&rerun->context->sessions.requests, rerun->request_id);
        if (request != NULL) {
            rerun->reply(request, &rerun->effect);
        }
    }
    free(rerun);
}

/* Whether other hosts would still find a run that counts. If Redis denies the records to the
 * daemons, or has no room for this one, they find none. */
static bool job_rerun_is_pending(const struct job_rerun *rerun, const struct resp_value *value,
                                 const char *text)
{
    struct job_record_page page;
    struct job_record record;
    if (!job_record_open_page(value, &page)) {
        return value == NULL || strcmp(last_error_classify(text), "outage") == 0;
    }
    return job_record_next(&page, &record) && record.counted.fence > record.cleared_fence &&
           record.counted.fence <= rerun->cleared_fence;
}

static void job_rerun_on_written(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_rerun *rerun = ctx;
    if (job_rerun_is_pending(rerun, value, text)) {
        rerun->effect.kind = FX_REFUSED;
        rerun->effect.reply.refusal = REFUSED_UNAVAILABLE;
        rerun->effect.reply.last_error =
            "the key is unlocked, but the job can run again only when Redis has stored its record";
    }
    job_rerun_finish(rerun);
}

/* The record can lack the counted run, which other hosts remember, but never has an earlier one. */
static int64_t job_rerun_last_fence(const struct job *job)
{
    bool has_token = job->run.state != JOB_RUN_NONE && !job->run.is_failed_start;
    return timing_max(job->counted.fence, has_token ? job->run.fence : 0);
}

static void job_rerun_on_record(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_rerun *rerun = ctx;
    struct job_set *jobs = &rerun->context->jobs;
    struct job *job = job_memory_adopt(jobs, rerun->key, rerun->uid, value);
    if (job == NULL || job_rerun_last_fence(job) == 0) {
        job_rerun_finish(rerun);
        return;
    }
    if (job_has_counted_run(job) && clock_now_ms() < job->counted.until_ms) {
        rerun->effect.kind = FX_FORCED;
    }
    job->cleared_fence = rerun->cleared_fence =
        timing_max(job->cleared_fence, job_rerun_last_fence(job));
    job_set_note_change(jobs, job);
    if (value == NULL) {
        job_rerun_on_written(rerun, value, text);
    } else {
        job_writer_find(rerun->context, rerun->key, job_rerun_on_written, rerun);
    }
}

static struct job_rerun *job_rerun_new(struct session *session, const char *key, size_t key_len)
{
    struct job_rerun *rerun = alloc_zeroed(1, sizeof(*rerun) + key_len + 1);
    rerun->context = client_context_of(session);
    rerun->uid = session->process.creds.uid;
    memcpy(rerun->key, key, key_len);
    return rerun;
}

void job_rerun_allow(struct request *request, const struct effect *effect, job_rerun_reply_fn reply)
{
    bool was_free = effect->kind == FX_REFUSED && effect->reply.refusal == REFUSED_NOT_HELD &&
                    effect->reply.why == ENDING_DELETED;
    if (effect->kind != FX_FORCED && !was_free) {
        reply(request, effect);
        return;
    }
    struct job_rerun *rerun = job_rerun_new(request->session, request->key.bytes, request->key.len);
    rerun->request_id = request->id;
    rerun->reply = reply;
    rerun->effect = *effect;
    rerun->effect.reply.key = rerun->key;
    rerun->effect.reply.type = NULL; /* the effect's texts end with its step */
    request->is_remote = true;       /* a replacement of the daemon waits for the reply */
    job_writer_find(rerun->context, rerun->key, job_rerun_on_record, rerun);
}

void job_rerun_allow_quietly(struct session *session, const char *key, size_t key_len)
{
    struct job_rerun *rerun = job_rerun_new(session, key, key_len);
    job_writer_find(rerun->context, rerun->key, job_rerun_on_record, rerun);
}
