/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Asks other daemons for their keys, and answers such questions.
 *
 * A question is carried out like the `list` of a client, by a session that lasts until the answer.
 * Everybody who may publish in Redis can send anything here, so an answer is only passed on if its
 * texts are as short as a daemon's.
 */

#include "daemon/clients/remote_list.h"

#include "daemon/base/name.h"
#include "daemon/clients/call.h"
#include "daemon/clients/lifetime.h"
#include "daemon/clients/status/remote.h"

#include <jansson.h>
#include <string.h>
#include <unistd.h>

enum {
    REMOTE_LIST_MS = 500,         /* timeout for the answer */
    REMOTE_LIST_PAGES_MAX = 1000, /* for one request: a faulty daemon may never end its pages */
    REMOTE_LIST_DEPTH_MAX = 6,
};

#define REMOTE_LIST_SECRET "that host does not tell who has its locks (lease.describe)"
#define REMOTE_LIST_TOO_OLD "the daemon of that host is too old to list its locks"
#define REMOTE_LIST_SILENT "the daemon of that host does not answer"
#define REMOTE_LIST_ENDLESS \
    "that host has too many keys that you may not see (1000 pages in a row): use a longer prefix"

/* --- asking ----------------------------------------------------------------------------------- */

bool remote_list_is_meant(const struct session_set *sessions, const struct message *message)
{
    const char *own = sessions->config.instance;
    return message->method == METHOD_LIST && message->instance_len > 0 &&
           (message->instance_len != strlen(own) ||
            memcmp(message->instance, own, message->instance_len) != 0);
}

/* Whether all texts are as short as those of a daemon. */
static bool remote_list_is_sane(json_t *value, int depth)
{
    const char *name;
    json_t *part;
    size_t i;
    if (depth > REMOTE_LIST_DEPTH_MAX || json_string_length(value) > MESSAGE_KEY_MAX) {
        return false;
    }
    json_object_foreach (value, name, part) {
        if (!remote_list_is_sane(part, depth + 1)) {
            return false;
        }
    }
    json_array_foreach (value, i, part) {
        if (!remote_list_is_sane(part, depth + 1)) {
            return false;
        }
    }
    return true;
}

static bool remote_list_may_see(struct request *request, const json_t *key)
{
    return json_is_string(key) && rights_may_see(&request->session->rights, json_string_value(key),
                                                 json_string_length(key));
}

static void remote_list_on_answer(struct request *request, const struct daemon_answer *answer);

static void remote_list_ask_page(struct request *request, struct request_text after, int64_t limit)
{
    const struct session_config *config = &request->session->set->config;
    json_t *params =
        json_pack("{s:s%, s:s%, s:I, s:{s:s, s:I}}", "prefix", request->key.bytes, request->key.len,
                  "after", after.bytes, after.len, "limit", (json_int_t)limit, "space", "prefix",
                  config->prefix, "database", (json_int_t)config->database);
    remote_ask(request->session, request, request->list.instance.bytes, "list", params,
               REMOTE_LIST_MS, remote_list_on_answer);
}

static void remote_list_fail(struct request *request, enum wire_error error, const char *message)
{
    request->key.len = 0; /* a prefix: the error must not name it as a key */
    session_fail(request, error, message);
}

/* Writes a name that comes just before `keys`, because a page begins after a name, not at one. It
 * is their text with a smaller last character, followed by the largest character. Returns its
 * length; 0 if such a name would be too long, or no valid text. */
static size_t remote_list_name_before(struct rights_keys keys, char ret[MESSAGE_KEY_MAX])
{
    static const char largest[] = "\U0010ffff";
    const unsigned char lowest_continuation = 0x80; /* of UTF-8 */
    size_t len = keys.len + sizeof(largest) - 1;
    unsigned char last_byte = (unsigned char)keys.text[keys.len - 1];
    if (len > MESSAGE_KEY_MAX || last_byte == lowest_continuation || last_byte <= ' ') {
        return 0;
    }
    memcpy(ret, keys.text, keys.len);
    ret[keys.len - 1] = (char)(last_byte - 1);
    memcpy(ret + keys.len, largest, sizeof(largest) - 1);
    return len;
}

/* Goes on after a page that had no key for the client. The other daemon does not know the client's
 * rules, so this daemon jumps to the next name or prefix in them. False: there is none. */
static bool remote_list_skip_page(struct request *request, const json_t *next)
{
    struct request_text after = {json_string_value(next), json_string_length(next)};
    char name[MESSAGE_KEY_MAX];
    size_t name_len = 0;
    if (!remote_list_may_see(request, next)) {
        struct rights_keys keys =
            rights_next_keys(&request->session->rights, after.bytes, after.len);
        if (keys.text == NULL) {
            return false;
        }
        name_len = remote_list_name_before(keys, name);
    }
    if (++request->list.n_skipped == REMOTE_LIST_PAGES_MAX) {
        remote_list_fail(request, WIRE_UNAVAILABLE, REMOTE_LIST_ENDLESS);
    } else if (name_len > 0 && name_compare(name, name_len, after.bytes, after.len) > 0) {
        remote_list_ask_page(request, (struct request_text){name, name_len},
                             request->list.page_len);
    } else {
        remote_list_ask_page(request, after, MESSAGE_LIST_LIMIT_MAX);
    }
    return true;
}

/* Passes on the keys that the client may see. `next` must be such a key, too. So if the page has
 * none, this daemon asks for the next page itself. */
static void remote_list_take_page(struct request *request, const struct daemon_answer *answer)
{
    json_t *locks = json_object_get(answer->result, "locks");
    const json_t *next = json_object_get(answer->result, "next");
    bool has_more = json_is_string(next);
    size_t n_kept = 0;
    while (n_kept < json_array_size(locks)) {
        bool is_full = n_kept == (size_t)request->list.page_len;
        const json_t *key = json_object_get(json_array_get(locks, n_kept), "key");
        if (!is_full && remote_list_may_see(request, key)) {
            n_kept++;
        } else {
            has_more |= is_full;
            json_array_remove(locks, n_kept);
        }
    }
    if (has_more && n_kept == 0) {
        if (remote_list_skip_page(request, next)) {
            return;
        }
        (void)json_object_set_new(answer->result, "next", json_null());
    } else if (has_more) {
        json_t *last = json_object_get(json_array_get(locks, n_kept - 1), "key");
        (void)json_object_set(answer->result, "next", last);
    }
    remote_reply(request, answer);
}

static void remote_list_on_answer(struct request *request, const struct daemon_answer *answer)
{
    const json_t *locks = json_object_get(answer->result, "locks");
    int64_t code = json_integer_value(json_object_get(answer->error, "code"));
    if (json_is_array(locks) && remote_list_is_sane(answer->result, 0)) {
        remote_list_take_page(request, answer);
        return;
    }
    remote_list_fail(request, code == WIRE_DENIED ? WIRE_DENIED : WIRE_UNAVAILABLE,
                     code == WIRE_METHOD_NOT_FOUND ? REMOTE_LIST_TOO_OLD
                     : code == WIRE_DENIED         ? REMOTE_LIST_SECRET
                                                   : REMOTE_LIST_SILENT);
}

void remote_list_ask(void *ctx)
{
    struct request *request = ctx;
    remote_list_ask_page(request, request->list.after, request->list.page_len);
}

/* --- being asked ------------------------------------------------------------------------------ */

static bool remote_list_shares(const struct session_config *config, const json_t *space)
{
    const json_t *prefix = json_object_get(space, "prefix");
    return json_is_string(prefix) && strcmp(json_string_value(prefix), config->prefix) == 0 &&
           json_integer_value(json_object_get(space, "database")) == config->database;
}

/* A session for the other daemon, which sees all keys. Like a detached session it has no client, so
 * its reply goes to the daemon that has asked. It ends after that. */
static struct session *remote_list_open(struct session_set *sessions)
{
    struct process process;
    const struct creds creds = {.pid = getpid(), .uid = geteuid(), .gid = getegid()};
    process_open(&process, sessions->users, &creds);
    struct session *session = lifetime_open(sessions, &process, SESSION_DETACHED, -1);
    session->has_spoken = true;
    return session;
}

void remote_list_take_question(struct session_set *sessions, const struct rpc_call *call)
{
    if (!sessions->config.tells_holder) {
        daemon_messages_refuse(sessions->messages, call->id, &MESSAGE_ERROR(WIRE_DENIED));
        return;
    }
    bool is_shared = remote_list_shares(&sessions->config, json_object_get(call->params, "space"));
    if (!is_shared || json_object_del(call->params, "space") != 0) {
        remote_answer(sessions, call->id, "{\"locks\":[],\"next\":null}");
        return;
    }
    call_take(remote_list_open(sessions), /* batch= */ NULL, call);
}
