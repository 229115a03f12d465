/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The first call on a connection carries the script's text, and the others its digest. So a daemon
 * without jobs never loads the script, and the calls keep their order after a restart of Redis.
 */

#include "daemon/redis/job_table.h"

#include "daemon/base/alloc.h"
#include "daemon/base/text.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/script.h"
#include "daemon/redis/redirect.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

#include <inttypes.h>

enum {
    JOB_TABLE_SLOT = 0,
    JOB_TABLE_REDIRECTS_MAX = 2,
    JOB_TABLE_HEAD_WORDS = 4, /* the command, the script, the number of keys, the key */
};

/* A call in flight. */
struct job_table_call {
    struct server *server;
    struct endpoint *endpoint;
    int n_redirects;
    bool needs_text;  /* Redis has lost the script, or might never have had it */
    struct buf words; /* the key and the arguments, each followed by a NUL */
    reply_fn on_done;
    void *ctx;
};

static void job_table_send(struct job_table_call *call);

static void job_table_finish(struct job_table_call *call, const struct resp_value *value,
                             const char *text)
{
    call->on_done(call->ctx, value, text);
    buf_deinit(&call->words);
    free(call);
}

/* `place` is the rest of the error MOVED or ASK. */
static void job_table_redirect(struct job_table_call *call, const char *place, bool is_moved)
{
    struct endpoint *target = redirect_find_target(call->server, call->endpoint, place, is_moved);
    if (target == NULL || ++call->n_redirects > JOB_TABLE_REDIRECTS_MAX) {
        job_table_finish(call, NULL, "the slot of the job records is migrating to another master");
        return;
    }
    if (!is_moved) {
        (void)link_ask(target->link, (const char *[]){"ASKING", NULL}, reply_ignore, NULL);
    }
    call->endpoint = target;
    call->needs_text = true; /* ASKING counts for one command only */
    job_table_send(call);
}

static void job_table_on_reply(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_table_call *call = ctx;
    char reason[TEXT_REASON_CAP];
    if (value == NULL || value->kind == RESP_LIST) {
        job_table_finish(call, value, text);
    } else if (value->kind != RESP_ERROR) {
        job_table_finish(call, NULL, "a reply of Redis does not fit its command");
    } else if (!call->needs_text && resp_begins(value->text, "NOSCRIPT")) {
        call->needs_text = true;
        job_table_send(call);
    } else if (resp_begins(value->text, "MOVED ")) {
        job_table_redirect(call, value->text + strlen("MOVED "), /* is_moved= */ true);
    } else if (resp_begins(value->text, "ASK ")) {
        job_table_redirect(call, value->text + strlen("ASK "), /* is_moved= */ false);
    } else {
        job_table_finish(call, value, text_reason(value->text, reason));
    }
}

static void job_table_send(struct job_table_call *call)
{
    const char *argv[JOB_TABLE_HEAD_WORDS + JOB_TABLE_ARGS_MAX] = {"EVAL", script_jobs, "1"};
    size_t lens[JOB_TABLE_HEAD_WORDS + JOB_TABLE_ARGS_MAX];
    const char *end = buf_bytes(&call->words) + call->words.len;
    int argc = JOB_TABLE_HEAD_WORDS - 1;
    struct endpoint *endpoint = call->endpoint;
    /* A server that does not allow SCRIPT gets every script as text. */
    bool allows_digests = endpoint->scripts[SCRIPT_HOSTS].digest[0] != '\0';
    if (endpoint->jobs_digest[0] == '\0') {
        script_digest(script_jobs, endpoint->jobs_digest);
    } else if (allows_digests && !call->needs_text) {
        argv[0] = "EVALSHA";
        argv[1] = endpoint->jobs_digest;
    }
    for (const char *word = buf_bytes(&call->words); word < end; word += strlen(word) + 1) {
        argv[argc++] = word;
    }
    for (int i = 0; i < argc; i++) {
        lens[i] = strlen(argv[i]);
    }
    if (link_send(endpoint->link, argc, argv, lens, job_table_on_reply, call) != 0) {
        job_table_finish(call, NULL, link_failure(endpoint->link));
    }
}

void job_table_call(const struct job_table *table, const char *const *args, size_t n_args,
                    reply_fn on_done, void *ctx)
{
    struct job_table_call *call = alloc_bytes(sizeof(*call));
    assert(n_args <= JOB_TABLE_ARGS_MAX);
    *call = (struct job_table_call){.server = table->server,
                                    .endpoint = server_endpoint(table->server, JOB_TABLE_SLOT),
                                    .on_done = on_done,
                                    .ctx = ctx};
    buf_printf(&call->words, KEY_NAMES_JOBS ":{%" PRIu32 "}:", slot_tag(JOB_TABLE_SLOT));
    buf_append(&call->words, table->prefix, strlen(table->prefix) + 1);
    for (size_t i = 0; i < n_args; i++) {
        buf_append(&call->words, args[i], strlen(args[i]) + 1);
    }
    job_table_send(call);
}

bool job_table_is_connected(const struct job_table *table)
{
    const struct endpoint *endpoint = server_endpoint(table->server, JOB_TABLE_SLOT);
    return endpoint->link_state == LINK_STATE_UP &&
           (endpoint->has_called || endpoint->roll_call_error[0] != '\0');
}

bool job_table_is_in_doubt(const struct job_table *table)
{
    const struct endpoint *endpoint = server_endpoint(table->server, JOB_TABLE_SLOT);
    return !endpoint->has_called || endpoint->recovery.since_ms != 0;
}

bool job_table_is_first_contact(const struct job_table *table)
{
    return server_endpoint(table->server, JOB_TABLE_SLOT)->recovery.is_first_contact;
}

int64_t job_table_round_trip_ms(const struct job_table *table)
{
    return link_round_trip_ms(server_endpoint(table->server, JOB_TABLE_SLOT)->link);
}

uint32_t job_table_route_id(const struct job_table *table)
{
    return server_endpoint(table->server, JOB_TABLE_SLOT)->id;
}
