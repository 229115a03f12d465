/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sends requests about a detached lock to the daemon that has it, and admits those of others.
 */

#include "daemon/clients/remote/remote_token.h"

#include "daemon/clients/client_context.h"
#include "daemon/clients/remote/remote.h"
#include "daemon/clients/session/detach.h"

#include <jansson.h>
#include <string.h>

enum { REMOTE_TOKEN_MS = 1000 };

/* --- asking ----------------------------------------------------------------------------------- */

/* The instance of the daemon that has the lock; NULL if the token is ours, or malformed. */
static const char *remote_token_find(const struct session_set *sessions,
                                     const struct message *message)
{
    static const char hex[] = "0123456789abcdef";
    const size_t secret_len = SESSION_TOKEN_LEN;
    const char *instance = message->token + secret_len + 1;
    bool is_foreign = message->token_len == secret_len + 1 + DAEMON_INSTANCE_LEN &&
                      strspn(message->token, hex) == secret_len &&
                      message->token[secret_len] == '.' &&
                      strspn(instance, "0123456789abcdef-") == DAEMON_INSTANCE_LEN &&
                      memcmp(instance, sessions->config.instance, DAEMON_INSTANCE_LEN) != 0;
    return is_foreign ? instance : NULL;
}

/* Passes on the other daemon's reply, with valid_until_ms converted to this host's clock. */
static void remote_token_on_answer(struct request *request, const struct daemon_answer *answer)
{
    const json_t *until = json_object_get(answer->result, "valid_until_ms");
    if (until != NULL) {
        (void)json_object_set_new(answer->result, "valid_until_ms",
                                  json_integer(json_integer_value(until) + answer->behind_ms));
    }
    const char *host = remote_silent_host(client_context_of(request->session), answer);
    /* If the name is not UTF-8, the message stays as it is. */
    if (remote_is_former(client_context_of(request->session), answer)) {
        (void)json_object_set_new(
            answer->error, "message",
            json_sprintf(
                "the token is from an earlier daemon of %s, whose locks are left to expire", host));
    } else if (host != NULL) {
        (void)json_object_set_new(answer->error, "message",
                                  json_sprintf("cannot reach rlockd on %s", host));
    }
    remote_reply(request, answer);
}

void remote_token_ask(struct session *session, const struct rpc_call *call,
                      const struct message *message, struct request *request)
{
    const char *instance = remote_token_find(session->set, message);
    if (instance != NULL) {
        if (request != NULL) {
            request->is_remote = true;
        }
        remote_ask(session, request, instance, call->method, json_incref(call->params),
                   REMOTE_TOKEN_MS, remote_token_on_answer);
    } else if (request != NULL) {
        session_fail(request, WIRE_NO_SESSION, DETACH_UNKNOWN);
    }
}

/* --- being asked ------------------------------------------------------------------------------ */

struct session *remote_token_admit_question(struct client_context *context,
                                            const struct rpc_call *call)
{
    const json_t *token = json_object_get(call->params, "token");
    struct session *session =
        json_string_length(token) > SESSION_TOKEN_LEN
            ? session_find_token(&context->sessions, json_string_value(token), SESSION_TOKEN_LEN,
                                 /* user= */ NULL)
            : NULL;
    if (session == NULL || session->state != SESSION_DETACHED) {
        struct message_error error = MESSAGE_ERROR(WIRE_NO_SESSION);
        error.message = DETACH_UNKNOWN;
        daemon_messages_refuse(context->messages, call->id, &error);
        return NULL;
    }
    return session;
}
