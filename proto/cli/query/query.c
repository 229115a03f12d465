/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sends a request to the daemon and waits for the reply, for commands that need nothing else.
 */

#include "proto/cli/query/query.h"

#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/no_daemon.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { QUERY_E_SAID = 1 << 20 }; /* outside the daemon's codes: see query_fail() */
enum { QUERY_RETRY_MS = 20 };    /* between two attempts to connect */

static void query_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    struct query *query = ctx;
    (void)client;
    if (event->type != RLOCK_EVENT_REPLY || event->call_id != query->call_id) {
        return;
    }
    query->call_id = 0;
    if (event->error != NULL) {
        query->error = text_error_without_keys(event->error);
        return;
    }
    query->result = json_loads(event->result, JSON_DECODE_ANY, NULL);
    query->error.code = query->result == NULL ? -ENOMEM : 0;
}

int query_fail(struct query *query, int status)
{
    query->status = status;
    return QUERY_E_SAID;
}

static void query_forget(struct query *query)
{
    json_decref(query->result);
    query->result = NULL;
    query->error = (struct rlock_error){0};
}

int query_say_failure(struct query *query, int code, const char *what)
{
    if (code == 0 || code == QUERY_E_SAID) {
        return code;
    }
    if (code == -ETIMEDOUT) {
        no_daemon_say_silent(what);
        no_daemon_suggest_doctor();
        return query_fail(query, EX_UNAVAILABLE);
    }
    struct rlock_error error = query->error;
    if (error.code != code && query->link.client != NULL) {
        error = text_error_without_keys(rlock_error(query->link.client));
    }
    int status = text_warn_failure(code, error.code == code ? &error : NULL, what);
    if (code == -ECONNRESET) {
        no_daemon_suggest_doctor();
    }
    return query_fail(query, status);
}

int query_run(int (*command)(struct query *query, const struct args *args), const struct args *args)
{
    struct query query = {.link = {.on_event = query_on_event, .ctx = &query}, .timeout_ms = -1};
    int code = query_say_failure(&query, command(&query, args), "");
    if (code == 0 && args->is_json && !args->is_prometheus) {
        text_print_json(query.result);
    }
    query_forget(&query);
    link_close(&query.link);
    return query.status;
}

/* Waits `timeout_ms` for the reply. Returns 0 or -ETIMEDOUT. */
static int query_wait(struct query *query)
{
    int64_t end_ms = clock_now_ms() + query->timeout_ms;
    do {
        link_wait(&query->link, end_ms, NULL, 0);
    } while (query->call_id != 0 && clock_now_ms() < end_ms);
    return query->call_id != 0 ? -ETIMEDOUT : 0;
}

static int query_await(struct query *query)
{
    struct pollfd output = {.fd = query->ends_with_reader ? STDOUT_FILENO : -1};
    (void)link_ping(&query->link);
    while (query->call_id != 0) {
        if (!link_watch(&query->link, CLOCK_NEVER_MS, &output, 1)) {
            return -ETIMEDOUT;
        }
        if (output.revents != 0) { /* the reader has gone, as that of `| head -n 1` */
            return query_fail(query, EXIT_SUCCESS);
        }
    }
    return 0;
}

/* Waits up to `patience_ms` for the daemon. Returns 0 or the code of query_fail(). */
static int query_open(struct query *query)
{
    int64_t end_ms = clock_now_ms() + query->patience_ms;
    int code;
    while (link_is_absence(code = link_open(&query->link, LINK_HANG_MS)) &&
           clock_now_ms() < end_ms) {
        link_wait(&query->link, clock_now_ms() + QUERY_RETRY_MS, NULL, 0);
    }
    return code == 0 ? 0 : query_fail(query, no_daemon_say("", code));
}

int query_call_text(struct query *query, const char *method, const char *params)
{
    int code = query->link.client == NULL ? query_open(query) : 0;
    if (code != 0) {
        return code;
    }
    query_forget(query);
    code = rlock_call_start(query->link.client, method, params, &query->call_id);
    if (code == 0) {
        code = query->timeout_ms >= 0 ? query_wait(query) : query_await(query);
    }
    return code != 0 ? code : query->error.code;
}

int query_call(struct query *query, const char *method, json_t *params)
{
    if (params == NULL) {
        return -EINVAL;
    }
    char *text = json_dumps(params, JSON_COMPACT);
    int code = query_call_text(query, method, text);
    free(text);
    json_decref(params);
    return code;
}

int query_ask(struct query *query, const char *method, const char *key)
{
    return query_call(query, method, key != NULL ? json_pack("{s:s}", "key", key) : json_object());
}
