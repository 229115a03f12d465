/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Everybody who is allowed to publish in Redis can send anything here. So a description counts only
 * if its members have the right types and lengths, and the log gets them escaped.
 */

#include "daemon/hosts/lock_spaces.h"

#include "daemon/base/buf.h"
#include "daemon/base/clock.h"
#include "daemon/base/host_names.h"
#include "daemon/base/log.h"
#include "daemon/base/table.h"
#include "daemon/base/text.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"
#include "proto/wire/print.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>
#include <string.h>

#define LOCK_SPACES_TYPE "space "

enum {
    LOCK_SPACES_PAUSE_STEPS = 10,
    LOCK_SPACES_PAUSE_STEP_MS = 60,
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

/* --- descriptions ----------------------------------------------------------------------------- */

static bool lock_spaces_is_instance(const char *text)
{
    return strspn(text, "0123456789abcdef-") == HOST_NAMES_INSTANCE_LEN &&
           text[HOST_NAMES_INSTANCE_LEN] == '\0';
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
    return ret->instance != NULL && lock_spaces_is_instance(ret->instance) &&
           strcmp(ret->instance, spaces->own->instance) != 0 && ret->prefix != NULL &&
           strlen(ret->prefix) <= LOCK_SPACES_PREFIX_MAX && json_is_integer(database) &&
           ret->database >= 0;
}

void lock_spaces_write(const struct own_host *own, bool wants_replies, struct buf *out)
{
    char host[HOST_NAMES_HOST_CAP], message[PRINT_ROOM];
    struct print print = print_into(message, sizeof(message));
    print_literal(&print, LOCK_SPACES_TYPE "{");
    print_optional(&print, "instance", own->instance);
    print_optional(&print, "host", host_names_own(own->is_disclosed, host));
    print_member(&print, "prefix", own->prefix, strlen(own->prefix));
    print_number(&print, "database", own->database);
    print_flag(&print, "is_new", wants_replies);
    print_literal(&print, "}");
    buf_append(out, message, (size_t)(print.at - message));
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
    const struct space_user self = {.prefix = spaces->own->prefix,
                                    .database = spaces->own->database};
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
    return user->database == spaces->own->database &&
           strcmp(user->prefix, spaces->own->prefix) == 0;
}

static void lock_spaces_warn_once(struct lock_spaces *spaces, const struct space_user *user)
{
    uint64_t hash =
        XXH3_64bits_withSeed(user->prefix, strlen(user->prefix), (uint64_t)user->database);
    for (size_t i = 0; i < spaces->n_warned; i++) {
        if (spaces->warned[i] == hash) {
            return;
        }
    }
    if (spaces->n_warned < LOCK_SPACES_WARNINGS_MAX) {
        spaces->warned[spaces->n_warned++] = hash;
        lock_spaces_warn(spaces, user);
    }
}

/* --- announcements and replies ---------------------------------------------------------------- */

static void lock_spaces_publish(struct lock_spaces *spaces, enum lock_spaces_message kind)
{
    struct buf message;
    buf_init(&message);
    lock_spaces_write(spaces->own, /* wants_replies= */ kind == LOCK_SPACES_ANNOUNCEMENT, &message);
    buf_append(&message, "", 1);
    const char *words[] = {"PUBLISH", KEY_NAMES_HOSTS, buf_bytes(&message), NULL};
    (void)link_ask(server_any_link(spaces->server), words, reply_ignore, NULL);
    buf_deinit(&message);
}

static void lock_spaces_on_timer(uv_timer_t *timer)
{
    struct lock_spaces *spaces = timer->data;
    if (spaces->pending != LOCK_SPACES_NOTHING) {
        lock_spaces_publish(spaces, spaces->pending);
        spaces->pending = LOCK_SPACES_NOTHING;
    }
}

/* Half of the daemons take the longest pause, a quarter one step less, and so on. So only a few
 * share the shortest pause, whether there are ten daemons or a thousand. */
static void lock_spaces_publish_later(struct lock_spaces *spaces, enum lock_spaces_message kind)
{
    uv_handle_t *timer = (uv_handle_t *)&spaces->timer;
    if (spaces->pending != LOCK_SPACES_ANNOUNCEMENT) { /* which is a reply, too */
        spaces->pending = kind;
    }
    if (uv_is_closing(timer) != 0 || uv_is_active(timer) != 0) {
        return;
    }
    uint64_t n_steps = LOCK_SPACES_PAUSE_STEPS;
    uint64_t bits = XXH3_64bits_withSeed(&spaces->n_pauses, sizeof(spaces->n_pauses), table_seed);
    for (; n_steps > 0 && bits % 2 == 1; bits /= 2) {
        n_steps--;
    }
    spaces->n_pauses++;
    uv_timer_start(&spaces->timer, lock_spaces_on_timer, n_steps * LOCK_SPACES_PAUSE_STEP_MS,
                   /* repeat= */ 0);
}

static void lock_spaces_on_user(struct lock_spaces *spaces, const struct space_user *user)
{
    if (!lock_spaces_is_own(spaces, user)) {
        lock_spaces_warn_once(spaces, user);
        if (user->is_new) {
            lock_spaces_publish_later(spaces, LOCK_SPACES_REPLY);
        }
    } else if (user->is_new || spaces->pending == LOCK_SPACES_REPLY) {
        /* That daemon has sent for this space what this daemon was about to send. */
        spaces->pending = LOCK_SPACES_NOTHING;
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

void lock_spaces_on_roll_call(struct lock_spaces *spaces, const struct endpoint *endpoint)
{
    /* No reply can arrive without a subscription. A roll call follows each new subscription. */
    int64_t subscribed_at_ms = endpoint->heard_since_ms;
    if (subscribed_at_ms == INT64_MAX || subscribed_at_ms <= spaces->announced_at_ms) {
        return;
    }
    if (spaces->announced_at_ms < 0) {
        lock_spaces_publish(spaces, LOCK_SPACES_ANNOUNCEMENT);
    } else {
        /* Often all daemons reconnect together, and one announcement serves a whole space. */
        lock_spaces_publish_later(spaces, LOCK_SPACES_ANNOUNCEMENT);
    }
    spaces->announced_at_ms = clock_now_ms();
}

void lock_spaces_open(struct lock_spaces *spaces, uv_loop_t *loop, const struct own_host *own,
                      struct server *server)
{
    *spaces = (struct lock_spaces){.own = own, .server = server, .announced_at_ms = -1};
    uv_timer_init(loop, &spaces->timer);
    spaces->timer.data = spaces;
}

void lock_spaces_close(struct lock_spaces *spaces)
{
    uv_close((uv_handle_t *)&spaces->timer, NULL);
}
