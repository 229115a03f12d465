/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Commands of rlock that show something: `list`, `show`, `history`, `stats` and `ping`. With --json
 * they print the daemon's reply instead.
 */

#include "proto/cli/args.h"
#include "proto/cli/commands.h"
#include "proto/cli/hosts.h"
#include "proto/cli/query.h"
#include "proto/cli/reply.h"
#include "proto/cli/stall.h"
#include "proto/cli/table.h"
#include "proto/cli/text.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum {
    SHOW_HELD_CAP = 4 * TEXT_AGE_CAP,
    SHOW_STALL_MS = 500, /* `ping` reports no shorter stall */
};

/* --- list ------------------------------------------------------------------------------------- */

static const struct table_column show_columns[] = {
    {.title = "KEY", .cut = TABLE_CUT_LAST},
    {.title = "HOST", .cut = TABLE_CUT_LAST, .is_optional = true},
    {.title = "PID", .is_number = true},
    {.title = "USER"},
    {.title = "HELD", .is_number = true},
    {.title = "LEFT", .is_number = true, .is_optional = true},
    {.title = "WAIT", .is_number = true},
    {.title = "KIND", .is_optional = true},
    {.title = "COMMAND", .cut = TABLE_CUT_FIRST},
    {.title = "NOTE", .cut = TABLE_CUT_LAST},
};

/* `holder` NULL: nobody known holds the key. */
static void show_add_row(struct table *table, const json_t *lock, const json_t *holder,
                         bool has_hosts)
{
    char pid[TEXT_AGE_CAP], waiting[32], held[TEXT_AGE_CAP], left[TEXT_AGE_CAP], kind[TEXT_AGE_CAP];
    char user[REPLY_USER_CAP] = "-";
    const char *command = text_absence(reply_text(lock, "state")),
               *host = reply_text(holder, "host");
    int64_t held_ms = reply_int(holder, "held_ms", reply_int(lock, "held_ms", -1));
    bool has_token = json_is_true(json_object_get(holder, "detached"));
    if (holder != NULL) {
        reply_user(holder, !has_hosts, user);
        command = reply_int(holder, "pid", 0) > 0 ? reply_text(holder, "command")
                                                  : "(" REPLY_CONTAINER ")";
    }
    snprintf(waiting, sizeof(waiting), "%" PRId64, reply_int(lock, "waiting_count", 0));
    const char *cells[] = {
        /* in the order of the columns */
        reply_text(lock, "key"),
        has_hosts ? host : "",
        has_token ? "-" : reply_number(holder, "pid", pid),
        user,
        text_age(held_ms, held),
        reply_left_text(lock, holder, left),
        waiting,
        reply_kind(lock, holder, kind),
        command,
        reply_text(holder, "note"),
    };
    table_add(table, cells);
}

/* Adds a row for each holder of the key. */
static void show_add_rows(struct table *table, const json_t *lock, bool has_hosts)
{
    size_t n = reply_count_holders(lock);
    if (n == 0) {
        show_add_row(table, lock, json_object_get(lock, "elsewhere"), has_hosts);
    }
    for (size_t i = 0; i < n; i++) {
        show_add_row(table, lock, reply_find_holder(lock, i), has_hosts);
    }
}

/* Asks for the keys of this host, or of all, and says what is missing in them. */
static int show_ask_hosts(struct query *query, struct hosts *hosts)
{
    json_t *params;
    const json_t *sentence;
    const char *method;
    size_t i;
    int code = 0;
    while (code == 0 && hosts_next(hosts, &method, &params)) {
        code = query_call(query, method, params);
        if (code == 0) {
            hosts_take(hosts, query->result);
        } else if (code > 0 && hosts_skip(hosts, query->error.message)) {
            code = 0;
        }
    }
    if (code == RLOCK_E_METHOD_NOT_FOUND) {
        text_warn("the daemon is older than this rlock: sudo rlock admin replace");
        return query_fail(query, EX_UNAVAILABLE);
    }
    json_array_foreach (hosts->missing, i, sentence) {
        text_warn("%s", json_string_value(sentence));
        query->status = EX_UNAVAILABLE;
    }
    return code;
}

int show_list(struct query *query, const struct args *args)
{
    struct hosts hosts = {0};
    hosts_begin(&hosts, args->operand != NULL ? args->operand : "", args->all_hosts);
    int code = show_ask_hosts(query, &hosts);
    json_t *locks = hosts_locks(&hosts);
    if (code == 0 && args->is_json) {
        json_decref(query->result);
        query->result = json_pack("{s:O, s:n}", "locks", locks, "next");
    } else if (code == 0) {
        struct table table =
            table_init(show_columns, sizeof(show_columns) / sizeof(show_columns[0]));
        for (size_t i = 0; i < json_array_size(locks); i++) {
            show_add_rows(&table, json_array_get(locks, i), args->all_hosts);
        }
        table_print(&table);
        table_deinit(&table);
    }
    json_decref(locks);
    hosts_deinit(&hosts);
    return code;
}

/* --- show ------------------------------------------------------------------------------------- */

/* Prints one line of `rlock show`. */
#define show_line(title, ...) text_line(10, title, __VA_ARGS__)

/* "2.0s", "2.0s, 3 permits", or "2.0s, and for another 59m58s at most". */
static const char *show_held(const json_t *holder, char ret[SHOW_HELD_CAP])
{
    char held[TEXT_AGE_CAP], left[TEXT_AGE_CAP], permits[TEXT_AGE_CAP] = "";
    int64_t left_ms = reply_int(holder, "max_hold_ms", -1),
            n_permits = reply_int(holder, "permits", 1);
    text_age(reply_int(holder, "held_ms", -1), held);
    if (n_permits > 1) {
        snprintf(permits, sizeof(permits), ", %" PRId64 " permits", n_permits);
    }
    if (left_ms < 0) {
        snprintf(ret, SHOW_HELD_CAP, "%s%s", held, permits);
    } else {
        snprintf(ret, SHOW_HELD_CAP, "%s%s, and for another %s at most", held, permits,
                 text_age(left_ms, left));
    }
    return ret;
}

/* The end of a lock that ends by itself, or of the time for which the key stays taken. */
static void show_until(const json_t *lock, const json_t *holder)
{
    struct reply_left left = reply_find_left(lock, holder);
    char time[TEXT_TIME_CAP], age[TEXT_AGE_CAP];
    if (left.ms >= 0) {
        show_line("until", "%s%s, in %s", text_time(left.ms, time),
                  left.is_least            ? " at least"
                  : reply_is_resting(lock) ? ""
                                           : " at most",
                  text_age(left.ms, age));
    }
}

static void show_holder(const json_t *holder)
{
    char text[TEXT_HOLDER_CAP], permits[TEXT_AGE_CAP];
    show_line("holder", "%s%s", reply_permits(holder, ": ", permits), reply_holder(holder, text));
}

static void show_holders(const json_t *lock)
{
    char text[TEXT_HOLDER_CAP], held[SHOW_HELD_CAP];
    const json_t *elsewhere = json_object_get(lock, "elsewhere");
    size_t n = reply_count_holders(lock);
    if (n == 1) {
        show_holder(reply_find_holder(lock, 0));
    }
    for (size_t i = 0; n > 1 && i < n; i++) {
        const json_t *holder = reply_find_holder(lock, i);
        show_line(i == 0 ? "holders" : "", "%zu. for %s: %s", i + 1, show_held(holder, held),
                  reply_holder(holder, text));
    }
    if (elsewhere != NULL) {
        show_holder(elsewhere);
    }
}

static void show_waiting(const json_t *lock)
{
    char text[TEXT_HOLDER_CAP], age[TEXT_AGE_CAP], kind[TEXT_AGE_CAP];
    const json_t *waiting = json_object_get(lock, "waiting");
    size_t n = json_array_size(waiting);
    for (size_t i = 0; i < n; i++) {
        const json_t *one = json_array_get(waiting, i);
        reply_kind(one, one, kind);
        show_line(i == 0 ? "waiting" : "", "%zu. for %s%s%s: %s", i + 1,
                  text_age(reply_int(one, "waited_ms", -1), age), kind[0] != '\0' ? ", " : "", kind,
                  reply_holder(one, text));
    }
    int64_t n_more = reply_int(lock, "waiting_count", 0) - (int64_t)n;
    if (n_more > 0) {
        show_line("", "and %" PRId64 " more", n_more);
    }
}

static void show_kind(const json_t *lock)
{
    const json_t *permits = json_object_get(lock, "permits");
    int64_t n_here = reply_int(permits, "here", 0),
            n_elsewhere = reply_int(permits, "elsewhere", -1);
    char kind[TEXT_AGE_CAP], elsewhere[64] = "";
    reply_kind(lock, /* holder= */ NULL, kind);
    if (n_elsewhere >= 0) {
        snprintf(elsewhere, sizeof(elsewhere), ", %" PRId64 " elsewhere", n_elsewhere);
    }
    if (permits != NULL) {
        show_line("kind", "%s: %" PRId64 " here%s", kind[0] != '\0' ? kind : "with a limit", n_here,
                  elsewhere);
    } else if (kind[0] != '\0') {
        show_line("kind", "%s", kind);
    }
}

static void show_state(const json_t *lock)
{
    const char *state = reply_text(lock, "state"), *type = reply_text(lock, "type"),
               *error = reply_text(lock, "last_error");
    if (strcmp(state, "resting") == 0) {
        show_line("state", "resting: " REPLY_RESTING);
    } else if (error[0] != '\0' && json_object_get(lock, "stall") == NULL) {
        show_line("state", "%s (%s)", state, error);
    } else if (strcmp(state, "elsewhere") != 0) {
        show_line("state", "%s", state);
    } else if (type[0] != '\0') {
        show_line("state", "not a lock, but a %s", type);
    } else if (json_is_true(json_object_get(lock, "foreign"))) {
        show_line("state", "held by another program, without rlockd");
    } else if (json_is_true(json_object_get(lock, "abandoned"))) {
        show_line("state", REPLY_ABANDONED);
    } else {
        show_line("state", "held on another host");
    }
}

static void show_stall(const json_t *stall)
{
    char text[TEXT_HOLDER_CAP];
    if (stall != NULL) {
        show_line("stall", "%s", reply_stall(stall, text));
    }
}

static void show_lease(const json_t *lease)
{
    char left[TEXT_AGE_CAP], ttl[TEXT_AGE_CAP];
    int64_t left_ms = reply_int(lease, "remaining_ms", -1), ttl_ms = reply_int(lease, "ttl_ms", -1);
    if (json_is_null(json_object_get(lease, "remaining_ms"))) {
        show_line("lease", "never expires");
    } else if (left_ms >= 0 && ttl_ms >= 0) {
        show_line("lease", "%s left of %s", text_age(left_ms, left), text_age(ttl_ms, ttl));
    } else if (left_ms >= 0) {
        show_line("lease", "%s left", text_age(left_ms, left));
    }
}

static void show_lock(const json_t *lock)
{
    char held[TEXT_AGE_CAP];
    const json_t *holder = reply_only_holder(lock);
    int64_t fence = reply_int(lock, "fence", 0);
    int64_t held_ms = reply_int(lock, "held_ms", reply_int(holder, "held_ms", -1));
    show_line("key", "%s", reply_text(lock, "key"));
    show_state(lock);
    show_stall(json_object_get(lock, "stall"));
    if (fence > 0) {
        show_line("fence", "%" PRId64, fence);
    }
    if (held_ms >= 0) {
        show_line("held for", "%s", text_age(held_ms, held));
    }
    show_until(lock, holder);
    show_lease(json_object_get(lock, "lease"));
    show_kind(lock);
    show_holders(lock);
    show_waiting(lock);
}

int show_key(struct query *query, const struct args *args)
{
    int code = query_ask(query, "inspect", args->operand);
    if (code == 0 && !args->is_json) {
        show_lock(query->result);
    }
    return code;
}

/* --- history ---------------------------------------------------------------------------------- */

static const struct table_column history_columns[] = {
    {.title = "ENDED"},
    {.title = "KEY", .cut = TABLE_CUT_LAST},
    {.title = "PID", .is_number = true},
    {.title = "USER"},
    {.title = "WAITED", .is_number = true},
    {.title = "HELD", .is_number = true},
    {.title = "HOW"},
    {.title = "COMMAND", .cut = TABLE_CUT_FIRST},
};

static void history_add_row(struct table *table, const json_t *grant)
{
    char ended[TEXT_TIME_CAP], pid[TEXT_AGE_CAP], user[TEXT_USER_CAP], waited[TEXT_AGE_CAP],
        held[TEXT_AGE_CAP];
    const char *cells[] = {
        /* in the order of the columns */
        text_time(-reply_int(grant, "ended_ms_ago", 0), ended),
        reply_text(grant, "key"),
        reply_number(grant, "pid", pid),
        text_user(reply_int(grant, "uid", -1), user),
        text_age(reply_int(grant, "waited_ms", -1), waited),
        text_age(reply_int(grant, "held_ms", -1), held),
        reply_text(grant, "ended"),
        reply_text(grant, "command"),
    };
    table_add(table, cells);
}

int show_history(struct query *query, const struct args *args)
{
    int code = query_ask(query, "history", args->operand);
    if (code == 0 && !args->is_json) {
        struct table table =
            table_init(history_columns, sizeof(history_columns) / sizeof(history_columns[0]));
        const json_t *grants = json_object_get(query->result, "grants");
        for (size_t i = 0; i < json_array_size(grants); i++) {
            history_add_row(&table, json_array_get(grants, i));
        }
        table_print(&table);
        table_deinit(&table);
    }
    return code;
}

/* --- stats, ping ------------------------------------------------------------------------------ */

/* The text for Prometheus comes as one JSON string. */
int show_stats(struct query *query, const struct args *args)
{
    const char *name;
    json_t *value;
    int code = args->is_prometheus ? query_call(query, "stats", json_pack("{s:b}", "prometheus", 1))
                                   : query_ask(query, "stats", NULL);
    if (code == 0 && args->is_prometheus) {
        const char *text = json_string_value(query->result);
        fputs(text != NULL ? text : "", stdout);
    } else if (code == 0 && !args->is_json) {
        json_object_foreach (query->result, name, value)
            printf("%-22s %15" JSON_INTEGER_FORMAT "\n", name, json_integer_value(value));
    }
    return code;
}

/* A stall is no failure: held locks are still renewed, and all hosts stall at once, so a readiness
 * probe must not take them out of service. */
static int show_check_redis(struct query *query)
{
    const json_t *stall = NULL;
    char text[TEXT_HOLDER_CAP];
    int code = stall_ask(query, SHOW_STALL_MS, &stall);
    if (code == 0 && reply_int(query->result, "redis_up", 0) != 1) {
        text_warn("the daemon is there, but not connected to Redis; its log says why");
        return query_fail(query, EX_UNAVAILABLE);
    }
    if (stall != NULL) {
        text_warn("%s", reply_stall(stall, text));
    }
    return code;
}

int show_ping(struct query *query, const struct args *args)
{
    int code = args->with_redis ? show_check_redis(query) : 0;
    code = code == 0 ? query_ask(query, "ping", NULL) : code;
    if (code == 0 && !args->is_json) {
        puts("pong");
    }
    return code;
}
