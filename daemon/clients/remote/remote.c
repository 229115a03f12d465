/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Connects the requests of clients to daemon_messages.h.
 */

#include "daemon/clients/remote/remote.h"

#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"

#include <jansson.h>
#include <string.h>

static void remote_on_answer(void *ctx, uint64_t request_id, const struct daemon_answer *answer)
{
    struct session_set *sessions = ctx;
    struct request *request = request_find(&sessions->requests, request_id);
    if (request != NULL) {
        request->on_answer(request, answer);
    }
}

void remote_ask(struct session *session, struct request *request, const char *instance,
                const char *method, json_t *params, int64_t wait_ms, remote_answer_fn on_answer)
{
    if (request != NULL) {
        request->on_answer = on_answer;
    }
    daemon_messages_ask(client_context_of(session)->messages,
                        &(struct daemon_question){
                            .instance = instance,
                            .method = method,
                            .params = params,
                            .wait_ms = wait_ms,
                            .user = session->process.user,
                            .on_answer = remote_on_answer,
                            .ctx = session->set,
                            .request_id = request != NULL ? request->id : 0,
                        });
    json_decref(params);
}

const char *remote_silent_host(const struct client_context *context,
                               const struct daemon_answer *answer)
{
    return answer->is_silent ? host_names_find(&context->host_names, answer->instance) : NULL;
}

bool remote_is_former(const struct client_context *context, const struct daemon_answer *answer)
{
    return answer->is_silent && host_names_is_former(&context->host_names, answer->instance);
}

void remote_reply(struct request *request, const struct daemon_answer *answer)
{
    char *text = json_dumps(answer->error != NULL ? answer->error : answer->result,
                            JSON_COMPACT | JSON_ENCODE_ANY);
    struct buf *out = session_open_reply(request);
    struct print print = print_buf_open(out, PRINT_ROOM + strlen(text));
    rpc_print_open(&print, request->wire_id, answer->error != NULL ? "error" : "result");
    print_text(&print, text);
    rpc_print_close(&print);
    print_buf_close(out, &print);
    free(text);
    session_close_reply(request);
}

void remote_answer(struct client_context *context, struct rpc_id id, const char *json)
{
    struct buf reply;
    buf_init(&reply);
    struct print print = print_buf_open(&reply, PRINT_ROOM + strlen(json));
    message_print_result(&print, id, json);
    print_buf_close(&reply, &print);
    daemon_messages_answer(context->messages, buf_bytes(&reply), reply.len);
    buf_deinit(&reply);
}
