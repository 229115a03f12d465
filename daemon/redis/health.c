/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks each master, with at most one check in flight:
 *
 *     [GET, TIME, EVALSHA, EXISTS]  SET rlockd:check 0 XX  -->  [wait for replicas]  -->  result
 *
 * The key never exists, so SET writes nothing, but Redis refuses it whenever it would refuse a
 * lock. The first four commands are the others that every lock needs. They are left out if nothing
 * suggests a failure, because the roll call has just used them.
 */

#include "daemon/redis/health.h"

#include "daemon/base/alloc.h"
#include "daemon/base/clock.h"
#include "daemon/base/heap.h"
#include "daemon/base/log.h"
#include "daemon/base/stats.h"
#include "daemon/base/text.h"
#include "daemon/core/event.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/roll_call.h"
#include "daemon/redis/roll_call_slot.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/replica_ack.h"
#include "daemon/redis/topology/server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    HEALTH_REPEAT_MS = 1000,
    HEALTH_PAUSE_MS = 5000, /* frequent roll calls, as in a recovery, cause no frequent checks */
    HEALTH_LOG_BURST = 10,  /* refusals that are logged in a minute, for each master */
    HEALTH_ERROR_MAX = 320,
};

struct health_master {
    struct health *health;
    struct health_master *next;
    struct endpoint *endpoint;

    enum stats_refusal refusal;
    char sentence[HEALTH_SENTENCE_CAP]; /* describes `refusal` */
    enum stats_refusal logged;          /* the refusal in the last line of the log */
    struct log_limit log_limit;

    bool is_due;           /* a check begins as soon as none is in flight */
    bool is_checking;      /* a check is in flight */
    bool has_checked;      /* a check has begun on this connection */
    int64_t next_check_ms; /* a roll call before this time causes no check */

    /* The check in flight. */
    char error[TEXT_REASON_CAP]; /* its first error; "": none so far */
    bool needs_replicas;         /* it includes the confirmation, if the option `replicas` is set */
    struct replica_ack_waiter waiter;
    char waiter_key[ROLL_CALL_NAME_CAP];
};

/* Redis wraps the errors of scripts, so the words can be anywhere in the text. */
static const struct {
    const char *words;
    enum stats_refusal refusal;
} health_errors[] = {
    {"OOM ", STATS_REFUSAL_MEMORY},
    {"maxmemory-policy", STATS_REFUSAL_EVICTION},
    {"MISCONF ", STATS_REFUSAL_DISK},
    {"NOREPLICAS ", STATS_REFUSAL_REPLICAS},
    {"replicas confirmed", STATS_REFUSAL_REPLICAS},
    {"NOPERM ", STATS_REFUSAL_PERMISSION},
    {"The user executing", STATS_REFUSAL_PERMISSION},
    {"ACL failure", STATS_REFUSAL_PERMISSION},
    {"BUSY ", STATS_REFUSAL_BUSY},
    {"LOADING ", STATS_REFUSAL_BUSY},
};

static enum stats_refusal health_classify(const char *error)
{
    if (error[0] == '\0') {
        return STATS_REFUSAL_NONE;
    }
    for (size_t i = 0; i < sizeof(health_errors) / sizeof(health_errors[0]); i++) {
        if (strstr(error, health_errors[i].words) != NULL) {
            return health_errors[i].refusal;
        }
    }
    return STATS_REFUSAL_OTHER;
}

static bool health_is_connected(const struct health_master *master)
{
    return master->endpoint->link_state == LINK_STATE_UP;
}

static bool health_is_closed(const struct health *health)
{
    return uv_is_closing((const uv_handle_t *)&health->timer) != 0;
}

/* --- reporting -------------------------------------------------------------------------------- */

static void health_on_timer(uv_timer_t *timer)
{
    struct health *health = timer->data;
    for (struct health_master *master = health->masters; master != NULL; master = master->next) {
        master->is_due |= master->refusal != STATS_REFUSAL_NONE;
    }
}

/* Updates the gauge, the sentence and the timer. */
static void health_summarize(struct health *health)
{
    memset(health->stats->redis_refusing, 0, sizeof(health->stats->redis_refusing));
    health->sentence[0] = '\0';
    for (struct health_master *master = health->masters; master != NULL; master = master->next) {
        if (master->refusal != STATS_REFUSAL_NONE) {
            health->stats->redis_refusing[master->refusal]++;
            memcpy(health->sentence, master->sentence, sizeof(health->sentence));
        }
    }
    if (health->sentence[0] == '\0') {
        uv_timer_stop(&health->timer);
    } else if (uv_is_active((uv_handle_t *)&health->timer) == 0) {
        uv_timer_start(&health->timer, health_on_timer, HEALTH_REPEAT_MS, HEALTH_REPEAT_MS);
    }
}

/* A refusal that the limit has kept out of the log is logged later, if it lasts. */
static void health_log(struct health_master *master, const char *place)
{
    if (master->refusal == master->logged) {
        return;
    }
    if (master->refusal == STATS_REFUSAL_NONE) {
        log_notice("redis: Redis at %s accepts new locks again", place);
        master->logged = STATS_REFUSAL_NONE;
    } else if (log_is_due(&master->log_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING)) {
        log_warning("redis: %s; run `rlock doctor` for the remedy", master->sentence);
        master->logged = master->refusal;
    }
}

/* `error` is printable; "": the master accepts new locks. */
static void health_report(struct health_master *master, const char *error)
{
    /* The link reports its own failures. */
    if (health_is_closed(master->health) || !health_is_connected(master)) {
        return;
    }
    struct link_facts link;
    link_describe(master->endpoint->link, &link);
    master->refusal = health_classify(error);
    snprintf(master->sentence, sizeof(master->sentence), "Redis at %s refuses new locks (%.*s)",
             link.place, HEALTH_ERROR_MAX, error);
    health_log(master, link.place);
    health_summarize(master->health);
}

/* --- a check ---------------------------------------------------------------------------------- */

static void health_keep_error(struct health_master *master, const char *error)
{
    if (master->error[0] == '\0') {
        (void)text_reason(error, master->error);
    }
}

static void health_end_check(struct health_master *master)
{
    master->is_checking = false;
    /* A roll call that has failed meanwhile is reported already. */
    if (master->endpoint->roll_call_error[0] == '\0') {
        health_report(master, master->error);
    }
}

static void health_on_confirmed(struct replica_ack_waiter *waiter, const char *text)
{
    struct health_master *master = CONTAINER_OF(waiter, struct health_master, waiter);
    const struct replica_ack *replica_ack = master->endpoint->replica_ack;
    /* The key is missing after a data loss, until the next roll call. */
    if (text != NULL && replica_ack != NULL && !replica_ack->is_gone) {
        health_keep_error(master, text);
    }
    health_end_check(master);
}

static void health_ask_replicas(struct health_master *master)
{
    roll_call_name(master->endpoint, KEY_NAMES_RECOVERY, master->waiter_key);
    master->waiter = (struct replica_ack_waiter){.on_end = health_on_confirmed,
                                                 .key = master->waiter_key,
                                                 .key_len = strlen(master->waiter_key)};
    replica_ack_wait(master->endpoint->replica_ack, &master->waiter);
}

/* Whether this error of SET would also fail the locks of other keys. */
static bool health_is_refusal(const struct health_master *master, const char *error)
{
    if (roll_call_slot_has_moved(error)) {
        return false;
    }
    /* Before Redis 7, min-replicas-to-write does not apply to scripts. */
    if (resp_begins(error, "NOREPLICAS ")) {
        struct link_facts link;
        link_describe(master->endpoint->link, &link);
        return !resp_begins(link.version, "5.") && !resp_begins(link.version, "6.");
    }
    return true;
}

static void health_on_written(void *ctx, const struct resp_value *value, const char *text)
{
    struct health_master *master = ctx;
    const struct replica_ack *replica_ack = master->endpoint->replica_ack;
    (void)text;
    if (value == NULL) {
        master->is_checking = false;
        return;
    }
    if (value->kind == RESP_ERROR) {
        if (health_is_refusal(master, value->text)) {
            health_keep_error(master, value->text);
        }
        health_end_check(master);
    } else if (master->needs_replicas && replica_ack != NULL &&
               !replica_ack_is_automatic(replica_ack)) {
        health_ask_replicas(master);
    } else {
        health_end_check(master);
    }
}

/* Other errors do not count: a proxy might refuse a command that a script can call. */
static void health_on_permission(void *ctx, const struct resp_value *value, const char *text)
{
    (void)text;
    if (value != NULL && value->kind == RESP_ERROR && resp_begins(value->text, "NOPERM ")) {
        health_keep_error(ctx, value->text);
    }
}

/* Redis checks the ACL before it redirects a command, so the key's slot does not matter. */
static void health_check_lock_key(struct health_master *master)
{
    const char *acquired = master->endpoint->acquired_key;
    char example[ENDPOINT_KEY_CAP];
    snprintf(example, sizeof(example), "%srlock-doctor", master->health->prefix);
    const char *exists[] = {"EXISTS", acquired[0] != '\0' ? acquired : example, NULL};
    (void)link_ask(master->endpoint->link, exists, health_on_permission, master);
}

static void health_check_permissions(struct health_master *master, const char *key)
{
    struct link *link = master->endpoint->link;
    const char *digest = master->endpoint->scripts[SCRIPT_LOCK].digest;
    const char *get[] = {"GET", key, NULL};
    const char *time[] = {"TIME", NULL};
    const char *call[] = {"EVALSHA", digest, "0", NULL}; /* see lua/parts/probe.lua */
    (void)link_ask(link, get, health_on_permission, master);
    (void)link_ask(link, time, health_on_permission, master);
    if (digest[0] != '\0') {
        (void)link_ask(link, call, health_on_permission, master);
    }
}

static void health_begin_check(struct health_master *master, bool expects_error)
{
    char key[ROLL_CALL_NAME_CAP];
    const char *set[] = {"SET", key, "0", "XX", NULL};
    roll_call_name(master->endpoint, KEY_NAMES_CHECK, key);
    master->error[0] = '\0';
    /* Requests that have waited for the connection must not queue behind a needless round. */
    master->needs_replicas = expects_error || master->has_checked || !master->endpoint->has_replica;
    master->has_checked = true;
    master->next_check_ms = clock_now_ms() + HEALTH_PAUSE_MS;
    if (expects_error) {
        health_check_permissions(master, key);
        health_check_lock_key(master);
    }
    master->is_checking = link_ask(master->endpoint->link, set, health_on_written, master) == 0;
}

/* Begins a check if one is due, or if an attempt contradicts the last result. */
static void health_tick_master(struct health_master *master)
{
    struct endpoint *endpoint = master->endpoint;
    if (master->is_checking) {
        return;
    }
    bool is_refusing = master->refusal != STATS_REFUSAL_NONE;
    bool is_contradicted = is_refusing ? endpoint->has_acquired : endpoint->has_failed_attempt;
    /* A roll call that has failed is repeated anyway. */
    bool can_check = endpoint->has_called && endpoint->roll_call_error[0] == '\0';
    if (can_check && (master->is_due || is_contradicted)) {
        bool was_refusing = master->logged != STATS_REFUSAL_NONE; /* also on a former connection */
        health_begin_check(master, is_refusing || was_refusing || is_contradicted);
    }
    master->is_due = false;
    endpoint->has_acquired = false;
    endpoint->has_failed_attempt = false;
}

/* --- events ----------------------------------------------------------------------------------- */

void health_tick(struct health *health)
{
    for (struct health_master *master = health->masters; master != NULL; master = master->next) {
        health_tick_master(master);
    }
}

static struct health_master *health_find_or_add(struct health *health, struct endpoint *endpoint)
{
    struct health_master **link = &health->masters;
    while (*link != NULL && (*link)->endpoint != endpoint) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = alloc_zeroed(1, sizeof(**link));
        (*link)->health = health;
        (*link)->endpoint = endpoint;
        (*link)->log_limit.burst = HEALTH_LOG_BURST;
    }
    return *link;
}

void health_on_roll_call(struct health *health, const struct ev_roll_call *answer)
{
    struct endpoint *endpoint = server_route(health->server, answer->route_id);
    struct health_master *master = health_find_or_add(health, endpoint);
    if (answer->answer == ANSWER_OURS && answer->text == NULL) {
        master->is_due |= !master->has_checked || master->refusal != STATS_REFUSAL_NONE ||
                          clock_now_ms() >= master->next_check_ms;
    } else if (answer->is_detour && answer->answer != ANSWER_OURS) {
        health_report(master, ""); /* the master's slots are leaving it, or have left */
    } else if (answer->text != NULL) {
        health_report(master, endpoint->roll_call_error);
    }
}

void health_on_link(struct health *health)
{
    if (health_is_closed(health)) {
        return;
    }
    for (struct health_master *master = health->masters; master != NULL; master = master->next) {
        if (!health_is_connected(master)) {
            master->refusal = STATS_REFUSAL_NONE;
            master->has_checked = false;
        }
    }
    health_summarize(health);
}

/* --- opening and closing ---------------------------------------------------------------------- */

void health_open(struct health *health, uv_loop_t *loop, struct server *server, const char *prefix,
                 struct stats *stats)
{
    *health = (struct health){.server = server, .prefix = prefix, .stats = stats};
    uv_timer_init(loop, &health->timer);
    health->timer.data = health;
}

void health_close(struct health *health)
{
    uv_close((uv_handle_t *)&health->timer, NULL);
}

void health_deinit(struct health *health)
{
    while (health->masters != NULL) {
        struct health_master *master = health->masters;
        health->masters = master->next;
        free(master);
    }
}
