/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A question is carried out like the request of a client, by a session that lasts until the answer.
 * Everybody who can publish in Redis can send anything here, so an answer is passed on only if its
 * texts are as short as a daemon's.
 */

#include "daemon/clients/remote/remote_page.h"

#include "daemon/clients/client_context.h"
#include "daemon/clients/session/lifetime.h"

#include <jansson.h>
#include <string.h>
#include <unistd.h>

enum {
    REMOTE_PAGE_MS = 500, /* timeout for the answer */
    REMOTE_PAGE_DEPTH_MAX = 6,
    REMOTE_PAGE_COMMAND_MAX = 1024, /* bytes; each byte that is not UTF-8 has become three */
};

/* --- asking ----------------------------------------------------------------------------------- */

bool remote_page_is_meant(const struct session_set *sessions, const struct message *message)
{
    const char *own = sessions->config.instance;
    return message->instance_len > 0 &&
           (message->instance_len != strlen(own) ||
            memcmp(message->instance, own, message->instance_len) != 0);
}

void remote_page_ask(struct request *request, const char *instance, const char *method,
                     json_t *params, remote_answer_fn on_answer)
{
    const struct client_config *config = &client_context_of(request->session)->config;
    json_t *space =
        json_pack("{s:s, s:I}", "prefix", config->prefix, "database", (json_int_t)config->database);
    (void)json_object_set_new(params, "space", space);
    remote_ask(request->session, request, instance, method, params, REMOTE_PAGE_MS, on_answer);
}

/* Whether all texts are as short as those of a daemon. */
static bool remote_page_is_sane(json_t *value, size_t len_max, int depth)
{
    const char *name;
    json_t *part;
    size_t i;
    if (depth > REMOTE_PAGE_DEPTH_MAX || json_string_length(value) > len_max) {
        return false;
    }
    json_object_foreach (value, name, part) {
        size_t part_max = strcmp(name, "command") == 0 ? REMOTE_PAGE_COMMAND_MAX : MESSAGE_KEY_MAX;
        if (!remote_page_is_sane(part, part_max, depth + 1)) {
            return false;
        }
    }
    json_array_foreach (value, i, part) {
        if (!remote_page_is_sane(part, MESSAGE_KEY_MAX, depth + 1)) {
            return false;
        }
    }
    return true;
}

void remote_page_fail(struct request *request, enum wire_error error, const char *message)
{
    request->key.len = 0; /* the error is about the host, and must not name a prefix as its key */
    session_fail(request, error, message);
}

json_t *remote_page_open(struct request *request, const struct daemon_answer *answer,
                         const char *name)
{
    json_t *page = json_object_get(answer->result, name);
    if (json_is_array(page) && remote_page_is_sane(answer->result, MESSAGE_KEY_MAX, 0)) {
        return page;
    }
    if (json_integer_value(json_object_get(answer->error, "code")) == WIRE_DENIED) {
        request->why = "describe";
        remote_page_fail(request, WIRE_DENIED,
                         "that host does not disclose its locks (lease.describe = no)");
    } else {
        remote_page_fail(request, WIRE_UNAVAILABLE, "the daemon of that host does not answer");
    }
    return NULL;
}

bool remote_page_may_see(struct request *request, const json_t *key)
{
    return json_is_string(key) && rights_may_see(&request->session->rights, json_string_value(key),
                                                 json_string_length(key));
}

/* --- being asked ------------------------------------------------------------------------------ */

static bool remote_page_shares(const struct client_config *config, const json_t *space)
{
    const json_t *prefix = json_object_get(space, "prefix");
    return json_is_string(prefix) && strcmp(json_string_value(prefix), config->prefix) == 0 &&
           json_integer_value(json_object_get(space, "database")) == config->database;
}

/* A session for the other daemon, which sees all keys. Like a detached session it has no client, so
 * its reply goes to the daemon that has asked. It ends after that. */
static struct session *remote_page_open_session(struct session_set *sessions)
{
    struct process process;
    const struct creds creds = {.pid = getpid(), .uid = geteuid(), .gid = getegid()};
    process_open(&process, sessions->users, &creds);
    struct session *session = lifetime_open(sessions, &process, SESSION_DETACHED, -1);
    session->has_spoken = true;
    return session;
}

struct session *remote_page_admit_question(struct client_context *context,
                                           const struct rpc_call *call, const char *empty_page)
{
    if (!context->config.tells_holder) {
        daemon_messages_refuse(context->messages, call->id, &MESSAGE_ERROR(WIRE_DENIED));
        return NULL;
    }
    bool is_shared = remote_page_shares(&context->config, json_object_get(call->params, "space"));
    if (!is_shared || json_object_del(call->params, "space") != 0) {
        remote_answer(context, call->id, empty_page);
        return NULL;
    }
    return remote_page_open_session(&context->sessions);
}
