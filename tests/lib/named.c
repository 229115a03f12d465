/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/lib/named.h"

#include "tests/lib/match.h"

#include <stdarg.h>
#include <stdio.h>

struct client *named_client(void)
{
    struct client *client = scene_client();
    (void)client_call(client, "hello", NAMED_HELLO);
    return client;
}

void named_ask(struct client *client, int id, const char *method, const char *params, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, params);
    ck_assert_int_ge(vasprintf(&text, params, args), 0);
    va_end(args);
    client_send(client, "{'jsonrpc':'2.0','id':%d,'method':'%s','params':%s}", id, method, text);
    free(text);
}

json_t *named_expect(struct client *client, const char *members, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, members);
    ck_assert_int_ge(vasprintf(&text, members, args), 0);
    va_end(args);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    json_t *expected = json_loads(text, 0, NULL), *message = client_message(client);
    ck_assert_msg(expected != NULL, "not JSON: %s", text);
    if (!match_json(expected, message, MATCH_THESE)) {
        ck_abort_msg("expected %s, got %s", text, json_dumps(message, JSON_COMPACT));
    }
    json_decref(expected);
    free(text);
    return message;
}

int64_t named_lock(struct client *client, int id, const char *key)
{
    named_ask(client, id, "lock", "{'key':'%s'}", key);
    return member_int(client_expect_result(client, id), "fence");
}
