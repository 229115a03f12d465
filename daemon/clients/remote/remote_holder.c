/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Asks another daemon who holds a key, and answers such questions.
 *
 * Everybody who may publish in Redis can send anything here. So only values of the right type and
 * length reach a client, and they are printed anew.
 */

#include "daemon/clients/remote/remote_holder.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/status/holder.h"
#include "daemon/clients/status/status.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/key.h"

#include <jansson.h>
#include <limits.h>
#include <string.h>

enum {
    REMOTE_HOLDER_MS = 200,       /* timeout for the answer */
    REMOTE_HOLDER_LIST_MAX = 100, /* keys that are asked about for one list */
};

/* --- asking ----------------------------------------------------------------------------------- */

static void remote_holder_on_answer(struct request *request, const struct daemon_answer *answer);

const char *remote_holder_find_other(const struct session_set *sessions,
                                     const struct fx_reply *reply)
{
    const char *instance = reply->instance != NULL ? reply->instance : "";
    while (strcspn(instance, " ") == DAEMON_INSTANCE_LEN) {
        if (strncmp(instance, sessions->config.instance, DAEMON_INSTANCE_LEN) != 0) {
            return instance;
        }
        instance += DAEMON_INSTANCE_LEN;
        instance += strspn(instance, " ");
    }
    return NULL;
}

bool remote_holder_is_own_lease(const struct session_set *sessions, const struct fx_reply *reply)
{
    const struct key *key = broker_find(sessions->broker, reply->key, reply->key_len);
    return key != NULL && key_has_lease(key) && !scan_is_held(key) && reply->instance != NULL &&
           remote_holder_find_other(sessions, reply) == NULL;
}

bool remote_holder_ask_daemon(struct request *request, const struct fx_reply *reply,
                              remote_answer_fn on_answer)
{
    const struct client_context *context = client_context_of(request->session);
    const char *other = remote_holder_find_other(&context->sessions, reply);
    if (other == NULL || reply->holding == HOLDING_RESTING ||
        scan_is_held(broker_find(context->broker, reply->key, reply->key_len))) {
        return false;
    }
    json_t *params =
        json_pack("{s:s+%}", "key", context->config.prefix, reply->key, (size_t)reply->key_len);
    request->is_remote = true;
    remote_ask(request->session, request, other, "holder", params, REMOTE_HOLDER_MS, on_answer);
    return true;
}

bool remote_holder_ask(struct request *request, const struct fx_reply *reply)
{
    request->inspect.holding = reply->holding;
    request->inspect.remaining_ms = reply->remaining_ms;
    request->inspect.n_permits = reply->n_permits;
    return remote_holder_ask_daemon(request, reply, remote_holder_on_answer);
}

/* Asks about one key of a list, as if the client had inspected it. */
static void remote_holder_ask_part(struct request *list, size_t at)
{
    struct session *session = list->session;
    const struct scan_name *name = client_context_of(session)->scan.names[at];
    struct request from;
    request_init(&from, METHOD_INSPECT);
    from.key = (struct request_text){name->bytes, name->len};
    from.inspect = (struct request_inspect){.list_id = list->id, .list_index = at};
    struct request *part = request_new(&session->set->requests, &session->requests, session, &from);
    list->list.n_awaited++;
    session_post_inspect(part, part->key.bytes, part->key.len);
}

bool remote_holder_ask_for_list(struct request *request)
{
    const struct client_context *context = client_context_of(request->session);
    const struct scan *scan = &context->scan;
    int64_t now_ms = clock_now_ms();
    for (size_t i = 0; !request->list.has_asked && i < scan->len; i++) {
        const struct key *key =
            broker_find(context->broker, scan->names[i]->bytes, scan->names[i]->len);
        if (key != NULL && scan_is_elsewhere(key, now_ms) &&
            request->list.n_awaited < REMOTE_HOLDER_LIST_MAX) {
            remote_holder_ask_part(request, i);
        }
    }
    request->list.has_asked = true;
    return request->list.n_awaited > 0;
}

static char *remote_holder_keep(const char *text)
{
    return text != NULL ? alloc_copy(text, strlen(text)) : NULL;
}

/* Stores what is known of the holder of one key of a list. The list keeps its turn until it is
 * answered, so context->scan still has its keys, unless the daemon is stopping. */
static void remote_holder_end_part(struct request *part, const struct status_remote *remote)
{
    struct session *session = part->session;
    struct client_context *context = client_context_of(session);
    struct request *list = request_find(&context->sessions.requests, part->inspect.list_id);
    if (context->scan.request_id == part->inspect.list_id) {
        struct scan_name *name = context->scan.names[part->inspect.list_index];
        name->holder = remote_holder_keep(remote->holder);
        name->silent_host = remote_holder_keep(remote->silent_host);
        name->silence = remote->silence;
    }
    request_free(&context->sessions.requests, &session->requests, part);
    if (list != NULL && --list->list.n_awaited == 0) {
        session_post_echo(list);
    }
}

void remote_holder_take_part(struct request *request, enum effect_kind kind,
                             const struct fx_reply *reply)
{
    if (kind != FX_INSPECTED || !remote_holder_ask(request, reply)) {
        remote_holder_end_part(request, &(struct status_remote){0});
    }
}

/* These two copy a member of the answer, if its type and size are valid. */
static void remote_holder_copy_text(struct print *print, const json_t *result, const char *name)
{
    const json_t *value = json_object_get(result, name);
    print_optional(print, name,
                   json_string_length(value) <= MESSAGE_NOTE_MAX ? json_string_value(value) : NULL);
}

static void remote_holder_copy_number(struct print *print, const json_t *result, const char *name)
{
    const json_t *value = json_object_get(result, name);
    if (json_is_integer(value) && json_integer_value(value) >= 0) {
        print_number(print, name, json_integer_value(value));
    }
}

bool remote_holder_copy(const json_t *result, char ret[HOLDER_OBJECT_MAX])
{
    struct print print = print_into(ret, HOLDER_OBJECT_MAX);
    const json_t *host = json_object_get(result, "host");
    if (json_string_length(host) == 0 || json_string_length(host) > HOST_NAME_MAX) {
        return false;
    }
    print_literal(&print, "{");
    print_member(&print, "host", json_string_value(host), json_string_length(host));
    remote_holder_copy_number(&print, result, "pid");
    remote_holder_copy_number(&print, result, "fence");
    remote_holder_copy_text(&print, result, "user");
    remote_holder_copy_text(&print, result, "command");
    remote_holder_copy_text(&print, result, "note");
    remote_holder_copy_number(&print, result, "leftover_pid");
    remote_holder_copy_text(&print, result, "leftover_command");
    remote_holder_copy_number(&print, result, "held_ms");
    remote_holder_copy_number(&print, result, "max_hold_ms");
    remote_holder_copy_number(&print, result, "at_least_ms");
    remote_holder_copy_number(&print, result, "permits");
    print_flag(&print, "detached", json_is_true(json_object_get(result, "detached")));
    print_literal(&print, "}\0");
    return !print.full;
}

/* Adds to a duration of the holder, if it has that one. A time that has run out is removed. */
static void remote_holder_add_ms(json_t *holder, const char *name, int64_t more_ms)
{
    const json_t *value = json_object_get(holder, name);
    if (value == NULL || json_integer_value(value) > MESSAGE_FENCE_MAX) {
        return;
    }
    int64_t sum_ms = json_integer_value(value) + more_ms;
    if (sum_ms > 0 || more_ms >= 0) {
        (void)json_object_set_new(holder, name, json_integer(sum_ms));
    } else {
        (void)json_object_del(holder, name);
    }
}

bool remote_holder_age(const char *holder, int64_t age_ms, char ret[HOLDER_OBJECT_MAX])
{
    json_t *object = rpc_parse(holder, strlen(holder));
    remote_holder_add_ms(object, "held_ms", age_ms);
    remote_holder_add_ms(object, "max_hold_ms", -age_ms);
    remote_holder_add_ms(object, "at_least_ms", -age_ms);
    bool is_holder = remote_holder_copy(object, ret);
    json_decref(object);
    return is_holder;
}

/* If the other daemon did not answer, the client gets only its host and the facts from Redis. */
static void remote_holder_on_answer(struct request *request, const struct daemon_answer *answer)
{
    char room[HOLDER_OBJECT_MAX];
    int64_t limit = json_integer_value(json_object_get(answer->result, "limit"));
    struct status_remote remote = {
        .holder = remote_holder_copy(answer->result, room) ? room : NULL,
        .limit = limit > 0 && limit <= MESSAGE_HOLDERS_MAX ? limit : 0,
        .silent_host = remote_silent_host(client_context_of(request->session), answer),
    };
    if (answer->is_silent) {
        remote.silence =
            remote_is_former(client_context_of(request->session), answer) ? "former" : "no_answer";
    }
    if (request->inspect.list_id != 0) {
        remote_holder_end_part(request, &remote);
        return;
    }
    struct fx_reply reply = {
        .key = request->key.bytes,
        .key_len = request->key.len,
        .elsewhere = true,
        .holding = request->inspect.holding,
        .remaining_ms = request->inspect.remaining_ms,
        .n_permits = request->inspect.n_permits,
    };
    struct buf *out = session_open_reply(request);
    status_print_inspect(out, request, &reply, &remote);
    session_close_reply(request);
}

/* --- being asked ------------------------------------------------------------------------------ */

const char *remote_holder_read_key(const struct client_context *context,
                                   const struct rpc_call *call, size_t *ret_len)
{
    const char *prefix = context->config.prefix;
    const json_t *name = json_object_get(call->params, "key");
    size_t prefix_len = strlen(prefix), name_len = json_string_length(name);
    if (name_len <= prefix_len || name_len - prefix_len > MESSAGE_KEY_MAX ||
        memcmp(json_string_value(name), prefix, prefix_len) != 0) {
        return NULL;
    }
    *ret_len = name_len - prefix_len;
    return json_string_value(name) + prefix_len;
}

void remote_holder_answer(struct client_context *context, struct rpc_id id, const struct key *key,
                          bool is_watched)
{
    bool tells_holder = context->config.tells_holder, has_lease = key != NULL && key_has_lease(key);
    int64_t limit = has_lease && lease_is_counted(key->lease) ? key->lease->limit : 0;
    char json[PRINT_ROOM];
    struct print print = print_into(json, sizeof(json));
    /* That there is no holder is no secret. Without it, a lingering lease would look held. */
    bool tells_seen = is_watched && (tells_holder || holder_find(key) == NULL);
    if (limit == 0 && !tells_seen && !(tells_holder && has_lease)) {
        remote_answer(context, id, "null");
        return;
    }
    print_literal(&print, "{");
    print_number(&print, "limit", limit); /* 0: the key has no limit */
    if (tells_seen) {
        print_number(&print, "seen", holder_seen(context, /* asker= */ NULL, key));
    }
    if (tells_holder && has_lease) {
        /* `seen` and the description must be those of the same holder. */
        const struct claim *grant = is_watched ? holder_find(key) : key->grants;
        holder_print(&print, context, /* asker= */ NULL, grant);
    }
    print_literal(&print, "}\0");
    remote_answer(context, id, json);
}
