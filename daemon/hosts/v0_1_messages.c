/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/hosts/v0_1_messages.h"

#include "daemon/base/buf.h"
#include "proto/wire/rpc.h"

#include <string.h>

enum { V0_1_TOKEN_LEN = 32, V0_1_PRINT_ROOM = 64 };

/* UUIDs of later daemons have another version than 4. A later daemon that has replaced one of 0.1.0
 * in place keeps its instance, and understands both. */
static bool v0_1_messages_is_old(const char *instance)
{
    return instance[14] == '4';
}

bool v0_1_messages_can_ask(const char *instance, const char *method)
{
    return !v0_1_messages_is_old(instance) || strcmp(method, "holder") == 0 ||
           strcmp(method, "unlock") == 0 || strcmp(method, "refresh") == 0;
}

/* `id` has its quotes. */
static void v0_1_messages_read_holder(const char *id, size_t id_len, const char *key,
                                      size_t key_len, struct buf *out)
{
    buf_printf(out,
               "ask {\"jsonrpc\":\"2.0\",\"id\":%.*s,\"method\":\"holder\",\"params\":{\"key\":",
               (int)id_len, id);
    size_t room = V0_1_PRINT_ROOM + 6 * key_len; /* all of it escaped */
    struct print print = print_into(buf_reserve(out, room), room);
    const char *begin = print.at;
    print_string(&print, key, key_len);
    buf_commit(out, (size_t)(print.at - begin));
    buf_append(out, "}}", 3);
}

bool v0_1_messages_read(const char *text, size_t len, struct buf *out)
{
    const char *end = text + len, *id_end = len > 0 ? memchr(text + 1, '"', len - 1) : NULL;
    if (text[0] == '{') {
        const char *brace = memrchr(text, '}', len);
        if (brace == NULL) {
            return false;
        }
        const char *now = brace + 1 + strspn(brace + 1, " \n");
        buf_printf(out, "answer %s ", now);
        buf_append(out, text, (size_t)(brace + 1 - text));
        buf_append(out, "", 1);
        return true;
    }
    if (text[0] == '"' && id_end != NULL && id_end[1] == ' ') {
        const char *key = id_end + 2;
        v0_1_messages_read_holder(text, (size_t)(id_end + 1 - text), key, (size_t)(end - key), out);
        return true;
    }
    if (strspn(text, "0123456789abcdef") == V0_1_TOKEN_LEN && text[V0_1_TOKEN_LEN] == ' ') {
        buf_append(out, "ask ", 4);
        buf_append(out, text + V0_1_TOKEN_LEN + 1, len - V0_1_TOKEN_LEN); /* with its NUL */
        return true;
    }
    return false;
}

static bool v0_1_messages_write_question(const char *line, size_t len, struct buf *out)
{
    struct rpc rpc;
    struct rpc_call call;
    if (rpc_open(&rpc, line, len) != 0) {
        return false;
    }
    (void)rpc_next(&rpc, &call);
    const json_t *token = json_object_get(call.params, "token");
    const json_t *key = json_object_get(call.params, "key");
    if (strcmp(call.method, "holder") == 0) {
        buf_append(out, call.id.text, call.id.len);
        buf_append(out, " ", 1);
        buf_append(out, json_string_value(key), json_string_length(key));
    } else if (json_string_length(token) > V0_1_TOKEN_LEN) {
        buf_append(out, json_string_value(token), V0_1_TOKEN_LEN);
        buf_append(out, " ", 1);
        buf_append(out, line, len);
    }
    rpc_close(&rpc);
    return out->len > 0;
}

bool v0_1_messages_write(const char *instance, const char *text, size_t len, struct buf *out)
{
    static const char ask[] = "ask ", answer[] = "answer ";
    if (!v0_1_messages_is_old(instance)) {
        return false;
    }
    if (memcmp(text, ask, strlen(ask)) == 0) {
        return v0_1_messages_write_question(text + strlen(ask), len - strlen(ask), out);
    }
    const char *now = text + strlen(answer), *blank = memchr(now, ' ', len - strlen(answer));
    buf_append(out, blank + 1, len - (size_t)(blank + 1 - text));
    buf_append(out, " ", 1);
    buf_append(out, now, (size_t)(blank - now));
    return true;
}
