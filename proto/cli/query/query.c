/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sends a request to the daemon and waits for the reply, for commands that need nothing else.
 */

#include "proto/cli/query/query.h"

#include "proto/cli/acquire/refusal.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/no_daemon.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { QUERY_E_SAID = 1 << 20 }; /* outside the daemon's codes: see query_fail() */
enum {
    QUERY_PAUSE_MS = 1000, /* between two pings */
    QUERY_RETRY_MS = 20,   /* between two attempts to connect */
    QUERY_LONG_MS = 2000,
};

/* Ignores replies to pings of earlier calls. */
static void query_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    struct query *query = ctx;
    (void)client;
    if (event->type != RLOCK_EVENT_REPLY) {
        return;
    }
    if (event->call_id == query->ping_id) {
        query->ping_id = 0;
    } else if (event->call_id == query->call_id) {
        query->call_id = 0;
        if (event->error != NULL) {
            query->error = text_error_without_keys(event->error);
            return;
        }
        query->result = json_loads(event->result, JSON_DECODE_ANY, NULL);
        query->error.code = query->result == NULL ? -ENOMEM : 0;
    }
}

int query_connect(struct rlock_client **ret_client, int64_t patience_ms, const char *what)
{
    int64_t end_ms = clock_now_ms() + patience_ms;
    int code = rlock_open(NULL, QUERY_MS_MAX, ret_client);
    while ((code == -ECONNREFUSED || code == -ENOENT) && clock_now_ms() < end_ms) {
        (void)poll(NULL, 0, QUERY_RETRY_MS);
        code = rlock_open(NULL, QUERY_MS_MAX, ret_client);
    }
    return code == 0 ? 0 : no_daemon_say(what, code);
}

void query_start(struct rlock_client *client, const char *method, json_t *params, int64_t *ret_id)
{
    char *text = params != NULL ? json_dumps(params, JSON_COMPACT) : NULL;
    if (rlock_call_start(client, method, text, ret_id) != 0) {
        *ret_id = 0;
    }
    free(text);
    json_decref(params);
}

/* --- commands --------------------------------------------------------------------------------- */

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
        return query_fail(query, EX_UNAVAILABLE);
    }
    struct rlock_error error = query->error;
    if (error.code != code && query->client != NULL) {
        error = text_error_without_keys(rlock_error(query->client));
    }
    return query_fail(query, text_warn_failure(code, error.code == code ? &error : NULL, what));
}

int query_run(int (*command)(struct query *query, const struct args *args), const struct args *args)
{
    struct query query = {.timeout_ms = -1};
    int code = query_say_failure(&query, command(&query, args), "");
    if (code == 0 && args->is_json && !args->is_prometheus) {
        text_print_json(query.result);
    }
    query_forget(&query);
    rlock_close(query.client);
    return query.status;
}

/* Waits for the reply, or for that of the ping if one is in flight. -ETIMEDOUT: neither came. */
static int query_wait(struct query *query, int timeout_ms)
{
    int64_t end_ms = clock_now_ms() + timeout_ms, ping_id = query->ping_id;
    int code = 0;
    while (code == 0 && query->call_id != 0 && (ping_id == 0 || query->ping_id != 0)) {
        code = rlock_wait(query->client, (int)clock_later(end_ms - clock_now_ms(), 0));
    }
    return code;
}

/* Whether the other end of the output has gone, as that of `| head -n 1`. */
static bool query_has_no_reader(void)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    return poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

static int query_await(struct query *query)
{
    int64_t begin_ms = clock_now_ms();
    int code = 0;
    while (code == 0 && query->call_id != 0) {
        if (query->ends_with_reader && query_has_no_reader()) {
            return query_fail(query, EXIT_SUCCESS);
        }
        if (query->wanted != NULL && clock_now_ms() - begin_ms >= QUERY_LONG_MS) {
            refusal_say_waiting(query->client, query->wanted);
            query->wanted = NULL;
            continue; /* the reply may have come meanwhile */
        }
        code = rlock_call_start(query->client, "ping", NULL, &query->ping_id);
        if (code == 0) {
            int64_t left_ms = query->hang_until_ms - clock_now_ms();
            code = query_wait(query, (int)clock_later(left_ms, QUERY_MS_MAX));
        }
        if (code == 0) {
            code = query_wait(query, QUERY_PAUSE_MS);
            code = code == -ETIMEDOUT ? 0 : code;
        }
    }
    return code;
}

void query_listen(struct query *query)
{
    query->call_id = query->ping_id = 0;
    rlock_on_event(query->client, query_on_event, query);
}

int query_open(struct query *query)
{
    int status = query_connect(&query->client, query->patience_ms, "");
    if (status != 0) {
        return query_fail(query, status);
    }
    query_listen(query);
    return 0;
}

int query_call_text(struct query *query, const char *method, const char *params)
{
    int code = query->client == NULL ? query_open(query) : 0;
    if (code != 0) {
        return code;
    }
    query_forget(query);
    code = rlock_call_start(query->client, method, params, &query->call_id);
    if (code == 0) {
        code = query->timeout_ms >= 0 ? query_wait(query, query->timeout_ms) : query_await(query);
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
