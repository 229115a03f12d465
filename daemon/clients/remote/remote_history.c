/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `next` is only a number, so a page can be passed on even if the client is allowed to see none of
 * its keys.
 */

#include "daemon/clients/remote/remote_history.h"

#include "daemon/clients/remote/remote_page.h"

#include <jansson.h>

static void remote_history_on_answer(struct request *request, const struct daemon_answer *answer)
{
    const json_t *grants = remote_page_open(request, answer, "grants");
    if (grants == NULL) {
        return;
    }
    json_t *visible = json_array();
    json_t *grant;
    size_t i;
    json_array_foreach (grants, i, grant) {
        if (remote_page_may_see(request, json_object_get(grant, "key"))) {
            (void)json_array_append(visible, grant);
        }
    }
    (void)json_object_set_new(answer->result, "grants", visible);

    /* `next` would reveal that a hidden key has records. */
    const struct request_text *key = &request->key;
    if (key->len > 0 && !rights_may_see(&request->session->rights, key->bytes, key->len)) {
        (void)json_object_set_new(answer->result, "next", json_null());
    }
    remote_reply(request, answer);
}

void remote_history_ask(void *ctx)
{
    struct request *request = ctx;
    json_t *params = json_pack("{s:I}", "limit", (json_int_t)request->history.page_len);
    if (request->key.len > 0) {
        (void)json_object_set_new(params, "key",
                                  json_stringn(request->key.bytes, request->key.len));
    }
    if (request->history.before != 0) {
        (void)json_object_set_new(params, "before", json_integer(request->history.before));
    }
    remote_page_ask(request, request->history.instance.bytes, "history", params,
                    remote_history_on_answer);
}

struct session *remote_history_admit_question(struct client_context *context,
                                              const struct rpc_call *call)
{
    return remote_page_admit_question(context, call, "{\"grants\":[],\"next\":null}");
}
