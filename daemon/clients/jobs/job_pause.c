/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/jobs/job_pause.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/job_memory.h"
#include "daemon/clients/jobs/job_record.h"
#include "daemon/clients/jobs/job_reply.h"
#include "daemon/clients/jobs/job_writer.h"
#include "daemon/clients/remote/remote.h"
#include "daemon/core/state/route.h"
#include "daemon/core/state/timing.h"
#include "daemon/redis/job_table.h"
#include "daemon/redis/survey.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define JOB_PAUSE_VERSION_MIN "0.9.0"

enum {
    JOB_PAUSE_ASK_MS = 1000, /* for the answers of the daemons, plus a millisecond for each */
    JOB_PAUSE_MARK_BYTE = 8, /* the variant of a UUID, which is otherwise 8 to b */
    JOB_PAUSE_MARK_AT = sizeof("xxxxxxxx-xxxx-xxxx-") - 1,
};

/* The client can leave meanwhile, so a read knows its request only by number. */
struct job_pause_read {
    struct client_context *context;
    uint64_t request_id;
    char key[]; /* NUL-terminated */
};

void job_pause_mark_instance(unsigned char uuid[static 16])
{
    uuid[JOB_PAUSE_MARK_BYTE] = (unsigned char)((uuid[JOB_PAUSE_MARK_BYTE] & 0x0f) | 0xc0);
}

/* --- telling the other hosts ------------------------------------------------------------------ */

static struct job_pause_read *job_pause_new_read(struct client_context *context, const char *key,
                                                 size_t key_len)
{
    struct job_pause_read *read = alloc_zeroed(1, sizeof(*read) + key_len + 1);
    read->context = context;
    memcpy(read->key, key, key_len);
    return read;
}

static void job_pause_on_announced(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_pause_read *read = ctx;
    (void)text;
    (void)job_memory_adopt(&read->context->jobs, read->key, geteuid(), value);
    free(read);
}

void job_pause_take_question(struct client_context *context, const struct rpc_call *call)
{
    const json_t *key = json_object_get(call->params, "key");
    if (json_is_string(key) && json_string_length(key) <= MESSAGE_KEY_MAX) {
        struct job_pause_read *read =
            job_pause_new_read(context, json_string_value(key), json_string_length(key));
        job_writer_find(context, read->key, job_pause_on_announced, read);
    }
    remote_answer(context, call->id, "{}");
}

/* The change is in Redis, if Redis has accepted it. Nobody waits for the daemons' answers. */
static void job_pause_on_written(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_pause_read *read = ctx;
    struct client_context *context = read->context;
    struct request *request = request_find(&context->sessions.requests, read->request_id);
    (void)value;
    (void)text;
    if (request != NULL) {
        const char *line =
            route_get(context->broker, job_table_route_id(context->jobs.table))->recovery.known;
        while (line != NULL && *line != '\0') {
            char instance[MESSAGE_INSTANCE_LEN + 1];
            snprintf(instance, sizeof(instance), "%s", line);
            remote_ask(request->session, /* request= */ NULL, instance, "read_job",
                       json_pack("{s:s}", "key", read->key), JOB_PAUSE_ASK_MS,
                       /* on_answer= */ NULL);
            line = strchrnul(line, '\n');
            line += *line == '\n';
        }
        request_push_job_reader(&context->sessions.requests, request);
    }
    free(read);
}

/* --- the change ------------------------------------------------------------------------------- */

static void job_pause_change(struct request *request, const char *key,
                             const struct resp_value *value, const char *text)
{
    struct client_context *context = client_context_of(request->session);
    struct job_set *jobs = &context->jobs;
    struct job_record_page page;
    if (!job_record_open_page(value, &page)) {
        job_reply_send_unavailable(request, job_record_failure(value, text));
        return;
    }
    if (job_table_is_in_doubt(jobs->table)) {
        job_reply_send_unavailable(request, job_reply_explain_doubt(request));
        return;
    }
    struct job *job = job_memory_adopt(jobs, key, request->session->process.creds.uid, value);
    /* A job for which Redis has no room could not be paused on the other hosts. The pause of a
     * forgotten job would not be shown, but would stop a later job with that key. */
    struct job_record record;
    bool has_record = job_record_next(&page, &record) && record.requested_at_ms != 0;
    if (job != NULL && (has_record || !request->jobs.pauses)) {
        job->pause = (struct job_pause){.version = timing_max(job->pause.version + 1, page.now_ms),
                                        .is_on = request->jobs.pauses};
        job->pause_seen_at_ms = clock_now_ms();
        job_set_note_change(jobs, job);
        job_memory_plan_look(jobs, job);
    }
    struct job_pause_read *read = job_pause_new_read(context, key, strlen(key));
    read->request_id = request->id;
    job_writer_find(context, key, job_pause_on_written, read);
}

static void job_pause_on_record(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_pause_read *read = ctx;
    struct request *request = request_find(&read->context->sessions.requests, read->request_id);
    if (request != NULL) {
        job_pause_change(request, read->key, value, text);
    }
    free(read);
}

static void job_pause_read_record(struct request *request)
{
    struct job_pause_read *read = job_pause_new_read(client_context_of(request->session),
                                                     request->key.bytes, request->key.len);
    read->request_id = request->id;
    job_writer_find(read->context, read->key, job_pause_on_record, read);
}

/* --- the other daemons ------------------------------------------------------------------------ */

/* Whether the daemon would start a paused job of this host's records, or might do so. */
static bool job_pause_might_ignore(const struct client_context *context,
                                   const struct daemon_answer *answer)
{
    const json_t *result = answer->result;
    if (!json_is_object(result)) {
        return answer->instance[JOB_PAUSE_MARK_AT] != 'c' && !remote_is_former(context, answer);
    }
    const char *prefix = json_string_value(json_object_get(result, "prefix"));
    const char *version = json_string_value(json_object_get(result, "version"));
    if (strcmp(prefix != NULL ? prefix : "", context->config.prefix) != 0 ||
        json_integer_value(json_object_get(result, "database")) != context->config.database) {
        return false;
    }
    return version == NULL || strverscmp(version, JOB_PAUSE_VERSION_MIN) < 0;
}

static void job_pause_refuse(struct request *request, const struct daemon_answer *answer)
{
    char name[TEXT_SAFE_CAP], message[TEXT_SAFE_CAP + 200];
    const char *host = json_string_value(json_object_get(answer->result, "host"));
    if (host == NULL) {
        host = host_names_find(&client_context_of(request->session)->host_names, answer->instance);
    }
    if (host == NULL) {
        host = answer->instance;
    }
    snprintf(message, sizeof(message), "nothing was changed, because the daemon of %s %s",
             text_safe(host, strlen(host), name),
             json_is_object(answer->result)
                 ? "would ignore a pause; upgrade it to " JOB_PAUSE_VERSION_MIN
                 : "does not answer, and might be older than " JOB_PAUSE_VERSION_MIN
                   "; if its host is down, try again in three minutes");
    struct message_error error = MESSAGE_ERROR(WIRE_UNAVAILABLE);
    error.message = message;
    error.why = "older_daemon";
    job_reply_send_error(request, &error);
}

/* The first refusal ends the request, so the later answers do not arrive here. */
static void job_pause_on_answer(struct request *request, const struct daemon_answer *answer)
{
    if (job_pause_might_ignore(client_context_of(request->session), answer)) {
        job_pause_refuse(request, answer);
    } else if (--request->jobs.n_awaited == 0) {
        job_pause_read_record(request);
    }
}

static void job_pause_on_survey(void *ctx, uint64_t request_id, const struct survey *survey)
{
    struct client_context *context = ctx;
    struct request *request = request_find(&context->sessions.requests, request_id);
    if (request == NULL) {
        return;
    }
    if (survey->masters[0].error[0] != '\0') {
        job_reply_send_unavailable(request, survey->masters[0].error);
        return;
    }
    if (survey->n_others == 0) {
        job_pause_read_record(request);
        return;
    }
    request->jobs.n_awaited = survey->n_others;
    /* A question that cannot be sent is answered at once, which can end the request. */
    for (size_t i = 0; i < survey->n_others && request != NULL; i++) {
        remote_ask(request->session, request, survey->others[i], "doctor", json_object(),
                   JOB_PAUSE_ASK_MS + (int64_t)survey->n_others, job_pause_on_answer);
        request = request_find(&context->sessions.requests, request_id);
    }
}

void job_pause_begin(struct request *request)
{
    struct client_context *context = client_context_of(request->session);
    if (request->jobs.pauses) {
        survey_begin(context->survey, request->id, job_pause_on_survey, context);
    } else {
        job_pause_read_record(request);
    }
}
