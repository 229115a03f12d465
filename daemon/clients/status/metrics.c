/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes all counters as Prometheus text.
 *
 * Each row of stats.def becomes the lines of one metric. Clients cannot increase the number of
 * lines: only some users have lines of their own, and all others are added up in one.
 */

#include "daemon/clients/status/metrics.h"

#include "daemon/base/clock.h"
#include "daemon/base/log.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/status/stall.h"
#include "daemon/core/broker.h"
#include "daemon/core/trace.h"
#include "daemon/redis/safety.h"
#include "daemon/redis/survey.h"

#include <inttypes.h>
#include <string.h>

enum { METRICS_USERS_MAX = 10 };

enum metrics_kind { METRICS_COUNTER = 1, METRICS_GAUGE, METRICS_TIME };

/* The counters of one user, or of several together. */
struct metrics_user {
#define OF_USER(name, sentence) int64_t name;
#include "daemon/base/stats.def"
};

/* The users that are shown, followed by the sum of all others if the asker may see them. */
struct metrics_users {
    size_t len;
    char uids[METRICS_USERS_MAX + 1][16];
    const char *names[METRICS_USERS_MAX + 1]; /* borrowed */
    struct metrics_user list[METRICS_USERS_MAX + 1];
};

struct stats metrics_now(const struct client_context *context)
{
    struct stats stats = *context->stats;
    int64_t now_ms = clock_now_ms();
    int64_t oldest_at_ms = broker_oldest_grant_at(context->broker);
    int64_t task_at_ms = broker_oldest_task_at(context->broker);
    stats.uptime_ms = (uint64_t)(now_ms - context->started_at_ms);
    stats.oldest_lock_age_ms = oldest_at_ms < now_ms ? (uint64_t)(now_ms - oldest_at_ms) : 0;
    stats.oldest_task_age_ms = task_at_ms < now_ms ? (uint64_t)(now_ms - task_at_ms) : 0;
    stats.log_dropped = log_dropped();
    stats.recovering = stall_has_recovery(&context->sessions);
    stats.stalled = stall_longest(context).reason != STALL_NONE;
    safety_count(context->survey->server, stats.redis_unsafe);
    return stats;
}

/* --- users ------------------------------------------------------------------------------------ */

static void metrics_add_user(struct metrics_user *sum, const struct user *user, int sign)
{
    sum->connections += sign * user->n_connections;
    sum->locks += sign * (int64_t)user->n_claims;
    sum->memory_bytes += sign * (int64_t)user->n_bytes;
}

/* /etc/passwd can have any bytes, and one invalid label makes Prometheus reject the whole text. */
static bool metrics_is_plain_label(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (*at < ' ' || *at > '~' || *at == '"' || *at == '\\') {
            return false;
        }
    }
    return true;
}

static void metrics_gather_users(struct metrics_users *users, const struct session_set *sessions,
                                 const struct user *asker)
{
    const struct user *shown[METRICS_USERS_MAX];
    const struct user_set *set = sessions->users;
    *users = (struct metrics_users){0};
    users->len = account_show(set, asker, shown, METRICS_USERS_MAX);
    struct metrics_user *others = &users->list[users->len];
    for (size_t i = 0; i < users->len; i++) {
        snprintf(users->uids[i], sizeof(users->uids[i]), "%" PRIu32, (uint32_t)shown[i]->id);
        const char *name = account_name(user_find(set, shown[i]->id));
        users->names[i] = metrics_is_plain_label(name) ? name : users->uids[i];
        metrics_add_user(&users->list[i], shown[i], 1);
        metrics_add_user(others, shown[i], -1);
    }
    if (asker == NULL) {
        for (const struct user *user = set->all; user != NULL; user = user->hh.next) {
            metrics_add_user(others, user, 1);
        }
        users->names[users->len] = "other";
        strcpy(users->uids[users->len++], "other");
    }
}

static void metrics_print_users(struct buf *out, const struct metrics_users *users,
                                const char *name, const char *sentence, size_t offset)
{
    buf_printf(out, "# HELP rlockd_user_%s %s\n# TYPE rlockd_user_%s gauge\n", name, sentence,
               name);
    for (size_t i = 0; i < users->len; i++) {
        int64_t value = *(const int64_t *)((const char *)&users->list[i] + offset);
        buf_printf(out, "rlockd_user_%s{uid=\"%s\"} %" PRId64 "\n", name, users->uids[i], value);
    }
}

static void metrics_print_user_names(struct buf *out, const struct metrics_users *users,
                                     const char *name, const char *sentence)
{
    buf_printf(out, "# HELP rlockd_user_%s %s\n# TYPE rlockd_user_%s gauge\n", name, sentence,
               name);
    for (size_t i = 0; i < users->len; i++) {
        buf_printf(out, "rlockd_user_%s{uid=\"%s\",user=\"%s\"} 1\n", name, users->uids[i],
                   users->names[i]);
    }
}

/* --- counters --------------------------------------------------------------------------------- */

/* The suffix of a counter: "_total", unless its name already ends with that. */
static const char *metrics_ending(const char *name)
{
    static const char total[] = "_total";
    size_t len = strlen(name), total_len = sizeof(total) - 1;
    return len > total_len && strcmp(name + len - total_len, total) == 0 ? "" : total;
}

static void metrics_print_stat(struct buf *out, enum metrics_kind kind, const char *name,
                               const char *sentence, uint64_t value)
{
    bool is_time = kind == METRICS_TIME;
    int len = (int)(strlen(name) - (is_time ? strlen("_ms") : 0));
    const char *ending = is_time ? "_seconds" : kind == METRICS_COUNTER ? metrics_ending(name) : "";
    buf_printf(out, "# HELP rlockd_%.*s%s %s\n# TYPE rlockd_%.*s%s %s\nrlockd_%.*s%s ", len, name,
               ending, sentence, len, name, ending, kind == METRICS_COUNTER ? "counter" : "gauge",
               len, name, ending);
    if (is_time) {
        buf_printf(out, "%" PRIu64 ".%03d\n", value / 1000, (int)(value % 1000));
    } else {
        buf_printf(out, "%" PRIu64 "\n", value);
    }
}

/* The label of a part, or NULL if there is none with that number. */
static const char *metrics_part_of_lost(int part)
{
    return part >= ENDING_EXPIRED && part <= ENDING_SHUTDOWN ? trace_ending((enum ending)part)
                                                             : NULL;
}

static const char *metrics_part_of_request_errors(int part)
{
    return part == 0 ? "invalid" : rpc_error(part).reason;
}

static const char *metrics_part_of_redis_refusing(int part)
{
    static const char *const names[STATS_PARTS_MAX] = {
        [STATS_REFUSAL_MEMORY] = "memory",     [STATS_REFUSAL_DISK] = "disk",
        [STATS_REFUSAL_REPLICAS] = "replicas", [STATS_REFUSAL_PERMISSION] = "permission",
        [STATS_REFUSAL_BUSY] = "busy",         [STATS_REFUSAL_OTHER] = "other",
        [STATS_REFUSAL_EVICTION] = "eviction",
    };
    return names[part];
}

/* These are the ids of the findings of `rlock doctor`. */
static const char *metrics_part_of_redis_unsafe(int part)
{
    static const char *const names[STATS_PARTS_MAX] = {
        [STATS_HAZARD_EVICTION] = "eviction",
        [STATS_HAZARD_NO_INFO] = "no_info",
        [STATS_HAZARD_SHARDED_ADDRESS] = "sharded_address",
        [STATS_HAZARD_NO_WAIT] = "no_wait",
        [STATS_HAZARD_REPLICAS_UNCOUNTED] = "replicas_uncounted",
        [STATS_HAZARD_SENTINELS_MISSING] = "sentinels_missing",
        [STATS_HAZARD_SEVERAL_MASTERS] = "several_masters",
    };
    return names[part];
}

static void metrics_print_parts(struct buf *out, const char *name, const char *type,
                                const char *label, const char *sentence,
                                const uint64_t parts[STATS_PARTS_MAX],
                                const char *(*name_of)(int part))
{
    buf_printf(out, "# HELP rlockd_%s %s\n# TYPE rlockd_%s %s\n", name, sentence, name, type);
    for (int i = 0; i < STATS_PARTS_MAX; i++) {
        if (name_of(i) != NULL) {
            buf_printf(out, "rlockd_%s{%s=\"%s\"} %" PRIu64 "\n", name, label, name_of(i),
                       parts[i]);
        }
    }
}

/* --- histograms ------------------------------------------------------------------------------- */

static void metrics_print_histogram(struct buf *out, const char *name, const char *sentence,
                                    const struct histogram *histogram)
{
    uint64_t n_so_far = 0;
    buf_printf(out, "# HELP rlockd_%s_seconds %s\n# TYPE rlockd_%s_seconds histogram\n", name,
               sentence, name);
    for (int i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        int end_ms = 1 << i;
        n_so_far += histogram->counts[i];
        buf_printf(out, "rlockd_%s_seconds_bucket{le=\"%d.%03d\"} %" PRIu64 "\n", name,
                   end_ms / 1000, end_ms % 1000, n_so_far);
    }
    n_so_far += histogram->counts[HISTOGRAM_BUCKETS - 1];
    buf_printf(out, "rlockd_%s_seconds_bucket{le=\"+Inf\"} %" PRIu64 "\n", name, n_so_far);
    buf_printf(out, "rlockd_%s_seconds_sum %" PRIu64 ".%03d\nrlockd_%s_seconds_count %" PRIu64 "\n",
               name, histogram->sum_ms / 1000, (int)(histogram->sum_ms % 1000), name, n_so_far);
}

void metrics_print(struct buf *out, const struct client_context *context, const struct user *asker)
{
    struct stats stats = metrics_now(context);
    struct metrics_users users;
    metrics_gather_users(&users, &context->sessions, asker);
#define STAT(name, kind, sentence) \
    metrics_print_stat(out, METRICS_##kind, #name, sentence, stats.name);
#define PARTS(name, label, sentence)                                                  \
    metrics_print_parts(out, #name "_total", "counter", #label, sentence, stats.name, \
                        metrics_part_of_##name);
#define GAUGES(name, label, sentence) \
    metrics_print_parts(out, #name, "gauge", #label, sentence, stats.name, metrics_part_of_##name);
#define HISTOGRAM(name, sentence) metrics_print_histogram(out, #name, sentence, &stats.name);
#define OF_USER(name, sentence) \
    metrics_print_users(out, &users, #name, sentence, offsetof(struct metrics_user, name));
#define USER_INFO(name, sentence) metrics_print_user_names(out, &users, #name, sentence);
#include "daemon/base/stats.def"
}
