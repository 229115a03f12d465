/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/status/stall.h"

#include "daemon/base/clock.h"
#include "daemon/base/log.h"
#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/core/state/route.h"
#include "proto/wire/print.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    STALL_SLOW_MS = 1000, /* a shorter stall is not logged */
    STALL_LOG_EVERY_MS = 1000,
    STALL_DURATION_CAP = 32,
    STALL_HOSTS_CAP = TEXT_SAFE_CAP + 48,
    STALL_CAUSE_CAP = STALL_SENTENCE_CAP - STALL_DURATION_CAP - 16,
};

/* `rlock doctor` recognizes a recovery by "might have lost data". */
#define STALL_DATA_LOSS "Redis might have lost data: "
#define STALL_EVICTION "Redis has evicted keys, and might have lost data: "

static const struct {
    const char *name;    /* in the protocol */
    const char *preface; /* before "new locks wait" */
    const char *awaited; /* after "new locks wait" */
} stall_reasons[] = {
    [STALL_HOST] = {"host", STALL_DATA_LOSS, "for "},
    [STALL_UNKNOWN_HOSTS] = {"unknown_hosts", STALL_DATA_LOSS,
                             "for unknown daemons that might hold locks"},
    [STALL_RESTORING] = {"restoring", STALL_DATA_LOSS, "until all hosts have restored their locks"},
    [STALL_PAUSE] = {"pause", STALL_DATA_LOSS, "for the end of [redis] failover_pause"},
    [STALL_REGISTRATION] = {"registration", "", "for another daemon to register this daemon"},
    [STALL_REPLICA] = {"replica", "", "for a replica of Redis to confirm this daemon"},
};

/* --- reading the core ------------------------------------------------------------------------- */

static struct stall stall_between(enum stall_reason reason, int64_t since_ms, int64_t until_ms)
{
    int64_t now_ms = clock_now_ms();
    return (struct stall){.reason = reason,
                          .waited_ms = now_ms - since_ms,
                          .remaining_ms = timing_max(until_ms - now_ms, 0)};
}

static struct stall stall_of_recovery(const struct client_context *context,
                                      const struct recovery_wait *wait)
{
    struct stall stall = stall_between(STALL_HOST, wait->since_ms, wait->until_ms);
    stall.is_first_contact = wait->is_first_contact;
    stall.is_for_eviction = wait->is_for_eviction;
    if (wait->awaited[0] == '\0') {
        stall.reason = STALL_RESTORING;
    } else if (strcmp(wait->awaited, "others") == 0) {
        stall.reason = STALL_UNKNOWN_HOSTS;
    } else {
        const char *host = host_names_find(&context->host_names, wait->awaited);
        snprintf(stall.instance, sizeof(stall.instance), "%s", wait->awaited);
        snprintf(stall.host, sizeof(stall.host), "%s", host != NULL ? host : "");
        stall.n_more = timing_max(wait->n_awaited - 1, 0);
    }
    return stall;
}

static struct stall stall_of_route(const struct client_context *context, const struct route *route)
{
    const struct recovery *recovery = &route->recovery;
    int64_t since_ms = recovery->entered_at_ms;
    int64_t closed_until_ms = context->broker->closed_until_ms;
    /* Without a connection or an answer to the roll call, Redis's own error says more. */
    if (route->state != LINK_UP || recovery->state == RECOVERY_UNSURE ||
        recovery->error[0] != '\0') {
        return (struct stall){0};
    }
    if (recovery->wait.is_recovery) {
        return stall_of_recovery(context, &recovery->wait);
    }
    if (recovery->state == RECOVERY_JOINING) {
        return stall_between(STALL_REGISTRATION, since_ms, since_ms + RECOVERY_ALONE_MS);
    }
    if (recovery->state == RECOVERY_CONFIRMING) {
        return stall_between(STALL_REPLICA, since_ms, since_ms + RECOVERY_CONFIRMING_MS_MAX);
    }
    if (recovery->state == RECOVERY_REPORTED && clock_now_ms() < closed_until_ms) {
        return stall_between(STALL_PAUSE, since_ms, closed_until_ms);
    }
    return (struct stall){0};
}

struct stall stall_of_key(const struct client_context *context, const char *key, size_t key_len)
{
    return stall_of_route(context, route_of(context->broker, key, key_len));
}

struct stall stall_longest(const struct client_context *context)
{
    struct stall longest = {0};
    for (size_t i = 0; i < context->broker->n_routes; i++) {
        struct stall stall = stall_of_route(context, context->broker->routes[i]);
        if (longest.reason == STALL_NONE || stall.remaining_ms > longest.remaining_ms) {
            longest = stall;
        }
    }
    return longest;
}

bool stall_has_recovery(const struct session_set *sessions)
{
    for (size_t i = 0; i < sessions->broker->n_routes; i++) {
        if (sessions->broker->routes[i]->recovery.wait.is_recovery) {
            return true;
        }
    }
    return false;
}

/* --- words ------------------------------------------------------------------------------------ */

/* "27s", "2m31s" or "30h0m". It rounds up, because the duration is an upper bound. */
static const char *stall_duration(int64_t ms, char ret[STALL_DURATION_CAP])
{
    int64_t seconds = timing_max((ms + 999) / 1000, 1);
    int64_t minutes = (seconds + 59) / 60;
    if (seconds < 60) {
        snprintf(ret, STALL_DURATION_CAP, "%ds", (int)seconds);
    } else if (seconds < 3600) {
        snprintf(ret, STALL_DURATION_CAP, "%dm%ds", (int)(seconds / 60), (int)(seconds % 60));
    } else {
        snprintf(ret, STALL_DURATION_CAP, "%" PRId64 "h%dm", minutes / 60, (int)(minutes % 60));
    }
    return ret;
}

/* "host web3 and 2 more", or the instance if the host is unknown; "" unless STALL_HOST. */
static const char *stall_hosts(const struct stall *stall, char ret[STALL_HOSTS_CAP])
{
    char safe[TEXT_SAFE_CAP];
    int len = 0;
    ret[0] = '\0';
    if (stall->host[0] != '\0') {
        len = snprintf(ret, STALL_HOSTS_CAP, "host %s",
                       text_safe(stall->host, strlen(stall->host), safe));
    } else if (stall->instance[0] != '\0') {
        len = snprintf(ret, STALL_HOSTS_CAP, "the daemon rlockd:%s",
                       text_safe(stall->instance, strlen(stall->instance), safe));
    }
    if (stall->n_more > 0) {
        snprintf(ret + len, STALL_HOSTS_CAP - (size_t)len, " and %" PRId64 " more", stall->n_more);
    }
    return ret;
}

static const char *stall_preface(const struct stall *stall)
{
    if (stall->is_first_contact) {
        return ROUTE_FIRST_CONTACT;
    }
    return stall->is_for_eviction ? STALL_EVICTION : stall_reasons[stall->reason].preface;
}

/* The sentence without the remaining time. */
static const char *stall_cause(const struct stall *stall, char ret[STALL_CAUSE_CAP])
{
    char hosts[STALL_HOSTS_CAP];
    assert(stall->reason != STALL_NONE);
    snprintf(ret, STALL_CAUSE_CAP, "%snew locks wait %s%s", stall_preface(stall),
             stall_reasons[stall->reason].awaited, stall_hosts(stall, hosts));
    return ret;
}

const struct message_stall *stall_describe(const struct stall *stall, struct stall_texts *room)
{
    if (stall->reason == STALL_NONE) {
        return NULL;
    }
    char cause[STALL_CAUSE_CAP];
    char duration[STALL_DURATION_CAP];
    snprintf(room->sentence, sizeof(room->sentence), "%s, for %s at most",
             stall_cause(stall, cause), stall_duration(stall->remaining_ms, duration));

    struct print print = print_into(room->object, sizeof(room->object));
    print_literal(&print, "{");
    print_optional(&print, "reason", stall_reasons[stall->reason].name);
    print_optional(&print, "text", cause);
    print_number(&print, "waited_ms", stall->waited_ms);
    print_number(&print, "remaining_ms", stall->remaining_ms);
    print_optional(&print, "instance", stall->instance);
    print_optional(&print, "host", stall->host);
    print_positive(&print, "more_hosts", stall->n_more);
    print_literal(&print, "}\0");
    assert(!print.full);

    room->message = (struct message_stall){.sentence = room->sentence, .object = room->object};
    return &room->message;
}

const char *stall_explain_doubt(const struct client_context *context, const char *key,
                                size_t key_len, struct stall_texts *room)
{
    const struct route *route = route_of(context->broker, key, key_len);
    /* The answer can rest on a lease of this daemon, whose release might have reached Redis. */
    if (route->state != LINK_UP) {
        return route_error(route);
    }
    /* Only a roll call shows whether Redis has lost data. */
    if (route->recovery.state == RECOVERY_UNSURE) {
        return route_why_silent(route);
    }
    /* The holder's daemon might not have restored the key yet. That includes a first contact,
     * because a new Redis looks like one that has lost everything. */
    struct stall stall = stall_of_route(context, route);
    if (route->recovery.wait.is_recovery || route->recovery.is_evicting ||
        stall.reason == STALL_PAUSE) {
        return stall_describe(&stall, room) != NULL ? room->sentence : route_why_silent(route);
    }
    if (route_has_just_moved(context->broker, key, key_len, clock_now_ms())) {
        return ROUTE_JUST_MOVED;
    }
    return NULL;
}

/* --- the log ---------------------------------------------------------------------------------- */

#define STALL_LOG_HOSTS "redis: new locks wait for hosts that do not answer, for %s at most: %s"

/* A second data loss makes the same stall begin anew. */
static bool stall_log_is_news(const struct stall_log *log, const struct stall *stall,
                              int64_t until_ms)
{
    return stall->reason != log->logged.reason ||
           strcmp(stall->instance, log->logged.instance) != 0 ||
           strcmp(stall->host, log->logged.host) != 0 || until_ms > log->until_ms + STALL_SLOW_MS;
}

static void stall_log_write(const struct stall *stall)
{
    char duration[STALL_DURATION_CAP];
    char hosts[STALL_HOSTS_CAP];
    stall_duration(stall->remaining_ms, duration);
    if (stall->reason != STALL_HOST) {
        log_line(stall->is_first_contact ? LOG_LEVEL_NOTICE : LOG_LEVEL_WARNING,
                 "redis: new locks wait %s, for %s at most", stall_reasons[stall->reason].awaited,
                 duration);
        return;
    }
    if (stall->host[0] == '\0') {
        log_warning(STALL_LOG_HOSTS, duration, stall_hosts(stall, hosts));
        return;
    }
    /* An administrator needs the instance to find the daemon's entry in Redis. */
    char instance[TEXT_SAFE_CAP];
    log_warning(STALL_LOG_HOSTS " (the first is rlockd:%s)", duration, stall_hosts(stall, hosts),
                text_safe(stall->instance, strlen(stall->instance), instance));
}

void stall_log_update(struct stall_log *log, const struct client_context *context)
{
    struct stall stall = stall_longest(context);
    if (stall.reason == STALL_NONE) {
        log->logged = stall;
        return;
    }
    int64_t now_ms = clock_now_ms();
    int64_t until_ms = now_ms + stall.remaining_ms;
    bool is_due = stall.waited_ms >= STALL_SLOW_MS && now_ms >= log->next_at_ms;
    if (is_due && stall.remaining_ms > 0 && stall_log_is_news(log, &stall, until_ms)) {
        *log = (struct stall_log){
            .logged = stall, .until_ms = until_ms, .next_at_ms = now_ms + STALL_LOG_EVERY_MS};
        stall_log_write(&stall);
    }
}
