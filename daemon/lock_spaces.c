/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Everybody who is allowed to publish in Redis can send anything here. So a description counts only
 * if its members have the right types and lengths, and the log gets them escaped.
 */

#include "daemon/lock_spaces.h"

#include "daemon/base/buf.h"
#include "daemon/base/clock.h"
#include "daemon/base/host_names.h"
#include "daemon/base/log.h"
#include "daemon/base/stats.h"
#include "daemon/base/table.h"
#include "daemon/base/text.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/session/session.h"
#include "daemon/clients/status/doctor.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"
#include "daemon/v0_1_messages.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LOCK_SPACES_TYPE "space "

enum {
    LOCK_SPACES_ANSWER_MS = 2000,
    LOCK_SPACES_PAUSE_STEPS = 10,
    LOCK_SPACES_PAUSE_STEP_MS = 60,
    LOCK_SPACES_FAILED_LISTS_MAX = 3,
    LOCK_SPACES_PREFIX_MAX = 128,                      /* the limit of lease.prefix */
    LOCK_SPACES_QUOTED_PART = (TEXT_SAFE_CAP - 1) / 4, /* bytes that text_quotable() takes */
};

/* A daemon and its space. The strings are borrowed. */
struct space_user {
    const char *instance;
    const char *host; /* "": not disclosed */
    const char *prefix;
    int64_t database;
    bool is_new; /* it wants a reply from each other space */
};

static bool lock_spaces_is_closed(const struct lock_spaces *spaces)
{
    return uv_is_closing((const uv_handle_t *)&spaces->timer) != 0;
}

static uint64_t lock_spaces_draw(struct lock_spaces *spaces)
{
    spaces->n_draws++;
    return XXH3_64bits_withSeed(&spaces->n_draws, sizeof(spaces->n_draws), table_seed);
}

/* Whether the NUL-terminated text begins with the instance of another daemon. */
static bool lock_spaces_is_other(const struct lock_spaces *spaces, const char *text)
{
    return strspn(text, "0123456789abcdef-") == DAEMON_INSTANCE_LEN &&
           strncmp(text, spaces->sessions->config.instance, DAEMON_INSTANCE_LEN) != 0;
}

/* --- descriptions ----------------------------------------------------------------------------- */

static struct space_user lock_spaces_self(const struct lock_spaces *spaces,
                                          char host[DOCTOR_HOST_CAP])
{
    const struct session_config *config = &spaces->sessions->config;
    return (struct space_user){.instance = config->instance,
                               .host = doctor_own_host(config, host),
                               .prefix = config->prefix,
                               .database = config->database};
}

/* False: `json` does not describe another daemon. Accepts NULL. */
static bool lock_spaces_read(const struct lock_spaces *spaces, const json_t *json,
                             struct space_user *ret)
{
    const char *host = json_string_value(json_object_get(json, "host"));
    const json_t *database = json_object_get(json, "database");
    *ret = (struct space_user){
        .instance = json_string_value(json_object_get(json, "instance")),
        .host = host != NULL && strlen(host) <= HOST_NAMES_HOST_MAX ? host : "",
        .prefix = json_string_value(json_object_get(json, "prefix")),
        .database = json_integer_value(database),
        .is_new = json_is_true(json_object_get(json, "is_new")),
    };
    return ret->instance != NULL && strlen(ret->instance) == DAEMON_INSTANCE_LEN &&
           lock_spaces_is_other(spaces, ret->instance) && ret->prefix != NULL &&
           strlen(ret->prefix) <= LOCK_SPACES_PREFIX_MAX && json_is_integer(database) &&
           ret->database >= 0;
}

static void lock_spaces_write(const struct space_user *user, struct buf *out)
{
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, LOCK_SPACES_TYPE "{");
    print_optional(&print, "instance", user->instance);
    print_optional(&print, "host", user->host);
    print_member(&print, "prefix", user->prefix, strlen(user->prefix));
    print_number(&print, "database", user->database);
    print_flag(&print, "is_new", user->is_new);
    print_literal(&print, "}");
    print_buf_close(out, &print);
}

void lock_spaces_write_announcement(const struct lock_spaces *spaces, struct buf *out)
{
    char host[DOCTOR_HOST_CAP];
    struct space_user self = lock_spaces_self(spaces, host);
    self.is_new = true;
    lock_spaces_write(&self, out);
}

static void lock_spaces_publish(struct lock_spaces *spaces, const struct space_user *user)
{
    struct buf message;
    buf_init(&message);
    lock_spaces_write(user, &message);
    buf_append(&message, "", 1);
    const char *words[] = {"PUBLISH", KEY_NAMES_HOSTS, buf_bytes(&message), NULL};
    (void)link_ask(server_any_link(spaces->server), words, reply_ignore, NULL);
    buf_deinit(&message);
}

/* --- the warning ------------------------------------------------------------------------------ */

/* Two prefixes might differ only at their ends, so the log gets all of a prefix. */
static void lock_spaces_quote(const char *text, struct buf *out)
{
    char safe[TEXT_SAFE_CAP];
    size_t len = strlen(text);
    buf_printf(out, "\"");
    for (size_t at = 0; at < len; at += LOCK_SPACES_QUOTED_PART) {
        buf_printf(out, "%s", text_quotable(text + at, len - at, safe));
    }
    buf_printf(out, "\"");
}

/* Appends the values in which `user` differs from `other`. */
static void lock_spaces_describe(const struct space_user *user, const struct space_user *other,
                                 struct buf *out)
{
    const char *separator = "";
    if (user->database != other->database) {
        buf_printf(out, "database %" PRId64, user->database);
        separator = " with ";
    }
    if (strcmp(user->prefix, other->prefix) != 0) {
        buf_printf(out, "%sthe prefix ", separator);
        lock_spaces_quote(user->prefix, out);
    }
}

static void lock_spaces_warn(const struct lock_spaces *spaces, const struct space_user *other)
{
    char host[DOCTOR_HOST_CAP];
    const struct space_user self = lock_spaces_self(spaces, host);
    const char *what = "prefix and database";
    const char *options = "[lease] prefix and the same database in [redis] url";
    if (self.database == other->database) {
        what = "prefix";
        options = "[lease] prefix";
    } else if (strcmp(self.prefix, other->prefix) == 0) {
        what = "database";
        options = "database in [redis] url";
    }
    struct buf values;
    buf_init(&values);
    if (other->host[0] != '\0') {
        buf_printf(&values, "host ");
        lock_spaces_quote(other->host, &values);
    } else {
        buf_printf(&values, "rlockd:%s", other->instance);
    }
    buf_printf(&values, " uses ");
    lock_spaces_describe(other, &self, &values);
    buf_printf(&values, ", and this host ");
    lock_spaces_describe(&self, other, &values);
    bool is_last = spaces->n_warned == LOCK_SPACES_WARNINGS_MAX;
    log_warning("another daemon on this Redis has another %s: %.*s, so their locks do not exclude "
                "each other. If they should, stop the jobs and set the same %s on both hosts%s",
                what, (int)values.len, buf_bytes(&values), options,
                is_last ? ". Further differences are not logged; run `rlock doctor`" : "");
    buf_deinit(&values);
}

static bool lock_spaces_is_own(const struct lock_spaces *spaces, const struct space_user *user)
{
    const struct session_config *config = &spaces->sessions->config;
    return user->database == config->database && strcmp(user->prefix, config->prefix) == 0;
}

/* Returns whether it has warned. */
static bool lock_spaces_warn_once(struct lock_spaces *spaces, const struct space_user *user)
{
    if (lock_spaces_is_own(spaces, user) || spaces->n_warned == LOCK_SPACES_WARNINGS_MAX) {
        return false;
    }
    uint64_t hash =
        XXH3_64bits_withSeed(user->prefix, strlen(user->prefix), (uint64_t)user->database);
    for (size_t i = 0; i < spaces->n_warned; i++) {
        if (spaces->warned[i] == hash) {
            return false;
        }
    }
    spaces->warned[spaces->n_warned++] = hash;
    lock_spaces_warn(spaces, user);
    return true;
}

/* --- questions -------------------------------------------------------------------------------- */

static void lock_spaces_pause(struct lock_spaces *spaces);

static void lock_spaces_ask(struct lock_spaces *spaces, const char *instance,
                            void (*on_answer)(void *ctx, uint64_t request_id,
                                              const struct daemon_answer *answer))
{
    json_t *params = json_object();
    daemon_messages_ask(spaces->sessions->messages, &(struct daemon_question){
                                                        .instance = instance,
                                                        .method = "doctor",
                                                        .params = params,
                                                        .wait_ms = LOCK_SPACES_ANSWER_MS,
                                                        .on_answer = on_answer,
                                                        .ctx = spaces,
                                                    });
    json_decref(params);
}

void lock_spaces_on_answer(struct lock_spaces *spaces, const struct daemon_answer *answer)
{
    struct space_user user;
    if (lock_spaces_read(spaces, answer->result, &user) && lock_spaces_warn_once(spaces, &user)) {
        spaces->must_reply = true; /* the other daemon might not know this space either */
        lock_spaces_pause(spaces);
    }
}

static void lock_spaces_on_sample_answer(void *ctx, uint64_t request_id,
                                         const struct daemon_answer *answer)
{
    (void)request_id;
    lock_spaces_on_answer(ctx, answer);
}

static void lock_spaces_on_older_answer(void *ctx, uint64_t request_id,
                                        const struct daemon_answer *answer)
{
    struct space_user user;
    (void)request_id;
    if (lock_spaces_read(ctx, answer->result, &user)) {
        (void)lock_spaces_warn_once(ctx, &user);
        lock_spaces_publish(ctx, &user);
    }
}

/* --- the pause -------------------------------------------------------------------------------- */

static void lock_spaces_on_timer(uv_timer_t *timer)
{
    struct lock_spaces *spaces = timer->data;
    if (spaces->must_reply) {
        char host[DOCTOR_HOST_CAP];
        const struct space_user self = lock_spaces_self(spaces, host);
        spaces->must_reply = false;
        lock_spaces_publish(spaces, &self);
    }
    while (spaces->n_older > 0) {
        lock_spaces_ask(spaces, spaces->older[--spaces->n_older], lock_spaces_on_older_answer);
    }
}

/* Half of the daemons take the longest pause, a quarter one step less, and so on. So only a few
 * share the shortest pause, whether there are ten daemons or a thousand. */
static void lock_spaces_pause(struct lock_spaces *spaces)
{
    if (lock_spaces_is_closed(spaces) || uv_is_active((uv_handle_t *)&spaces->timer) != 0) {
        return;
    }
    uint64_t n_steps = LOCK_SPACES_PAUSE_STEPS;
    for (uint64_t bits = lock_spaces_draw(spaces); n_steps > 0 && bits % 2 == 1; bits /= 2) {
        n_steps--;
    }
    uv_timer_start(&spaces->timer, lock_spaces_on_timer, n_steps * LOCK_SPACES_PAUSE_STEP_MS,
                   /* repeat= */ 0);
}

/* --- messages --------------------------------------------------------------------------------- */

static void lock_spaces_cancel_question(struct lock_spaces *spaces, const char *instance)
{
    for (size_t i = 0; i < spaces->n_older; i++) {
        if (strncmp(spaces->older[i], instance, DAEMON_INSTANCE_LEN) == 0) {
            memmove(spaces->older[i], spaces->older[--spaces->n_older], sizeof(spaces->older[i]));
            return;
        }
    }
}

void lock_spaces_on_older_daemon(struct lock_spaces *spaces, const char *instance)
{
    lock_spaces_cancel_question(spaces, instance); /* each node of a cluster delivers a copy */
    if (lock_spaces_is_other(spaces, instance) && spaces->n_older < LOCK_SPACES_QUESTIONS_MAX) {
        (void)snprintf(spaces->older[spaces->n_older++], sizeof(spaces->older[0]), "%.*s",
                       DAEMON_INSTANCE_LEN, instance);
        lock_spaces_pause(spaces);
    }
}

static void lock_spaces_on_user(struct lock_spaces *spaces, const struct space_user *user)
{
    lock_spaces_cancel_question(spaces, user->instance);
    (void)lock_spaces_warn_once(spaces, user);
    if (lock_spaces_is_own(spaces, user)) {
        spaces->must_reply = false; /* all daemons have received this message, too */
    } else if (user->is_new) {
        spaces->must_reply = true;
        lock_spaces_pause(spaces);
    }
}

bool lock_spaces_take(struct lock_spaces *spaces, const char *text, size_t len)
{
    const size_t type_len = strlen(LOCK_SPACES_TYPE);
    if (strncmp(text, LOCK_SPACES_TYPE, type_len) != 0) {
        return false;
    }
    struct space_user user;
    json_t *json = rpc_parse(text + type_len, len - type_len);
    if (lock_spaces_read(spaces, json, &user)) {
        lock_spaces_on_user(spaces, &user);
    }
    json_decref(json);
    return true;
}

/* --- samples ---------------------------------------------------------------------------------- */

/* Returns the instance of the channel's daemon; NULL: that daemon cannot be asked. */
static const char *lock_spaces_candidate(const struct lock_spaces *spaces,
                                         const struct resp_value *channel)
{
    const size_t begin_len = strlen(KEY_NAMES_CHANNEL);
    if (channel->kind != RESP_TEXT || channel->len != begin_len + DAEMON_INSTANCE_LEN) {
        return NULL;
    }
    const char *instance = channel->text + begin_len;
    if (!lock_spaces_is_other(spaces, instance) || !v0_1_messages_can_ask(instance, "doctor")) {
        return NULL;
    }
    return instance;
}

static void lock_spaces_on_channels(void *ctx, const struct resp_value *value, const char *text)
{
    struct lock_spaces *spaces = ctx;
    (void)text;
    spaces->n_failed_lists = value == NULL ? spaces->n_failed_lists + 1 : 0;
    if (value != NULL && value->kind == RESP_ERROR) {
        spaces->sessions->stats->redis_errors--; /* it was counted, but PUBSUB is optional */
    }
    if (value == NULL || value->kind != RESP_LIST || lock_spaces_is_closed(spaces)) {
        return;
    }
    size_t first = (uint32_t)lock_spaces_draw(spaces);
    size_t n_asked = 0;
    for (size_t i = 0; i < value->n_items && n_asked < LOCK_SPACES_QUESTIONS_MAX; i++) {
        const struct resp_value *channel = &value->items[(first + i) % value->n_items];
        const char *instance = lock_spaces_candidate(spaces, channel);
        if (instance == NULL) {
            continue;
        }
        /* A known name proves nothing at first, because it can be from the journal. Later, one
         * known daemon is still asked, because it might have restarted with another space. */
        bool asks_known = !spaces->has_sampled || n_asked == 0;
        if (asks_known || host_names_is_stranger(&spaces->sessions->host_names, instance)) {
            lock_spaces_ask(spaces, instance, lock_spaces_on_sample_answer);
            n_asked++;
        }
    }
    spaces->has_sampled = true;
}

void lock_spaces_on_roll_call(struct lock_spaces *spaces, const struct endpoint *endpoint)
{
    /* No answer can arrive without a subscription. A roll call follows each new subscription. */
    if (endpoint->heard_since_ms == INT64_MAX || endpoint->heard_since_ms <= spaces->listed_at_ms) {
        return;
    }
    /* A list above RESP_VALUE_MAX breaks the connection, which must not happen again and again. */
    if (spaces->n_failed_lists >= LOCK_SPACES_FAILED_LISTS_MAX) {
        return;
    }
    const char *words[] = {"PUBSUB", "CHANNELS", KEY_NAMES_CHANNEL "*", NULL};
    if (link_ask(endpoint->link, words, lock_spaces_on_channels, spaces) == 0) {
        spaces->listed_at_ms = clock_now_ms();
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

void lock_spaces_open(struct lock_spaces *spaces, uv_loop_t *loop, struct session_set *sessions,
                      struct server *server)
{
    *spaces = (struct lock_spaces){.sessions = sessions, .server = server, .listed_at_ms = -1};
    uv_timer_init(loop, &spaces->timer);
    spaces->timer.data = spaces;
}

void lock_spaces_close(struct lock_spaces *spaces)
{
    uv_close((uv_handle_t *)&spaces->timer, NULL);
}
