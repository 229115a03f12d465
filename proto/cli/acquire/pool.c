/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/acquire/pool.h"

#include "proto/cli/acquire/refusal.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/nested.h"
#include "proto/cli/query/bad_value.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum {
    POOL_PASS_MS = 100,     /* between two passes, for each batch of members */
    POOL_REPORT_MS = 2000,  /* until the wait is reported */
    POOL_REMIND_MS = 60000, /* until it is reported again */
    POOL_LIMIT_RETRIES_MAX = 3,
};

#define POOL_BEHIND "an earlier request is waiting for the pool"

/* --- the connection --------------------------------------------------------------------------- */

static void pool_fail(struct pool *pool, const struct rlock_error *error)
{
    pool->failure = *error;
    pool->state = POOL_FAILED;
}

void pool_on_event(struct pool *pool, const struct rlock_event *event)
{
    /* A stopping daemon waits for the release of the queue's lock. */
    if (event->error != NULL && link_is_absence(event->error->code)) {
        pool_fail(pool, event->error);
    } else if (event->type == RLOCK_EVENT_REPLY && !pool_search_on_reply(&pool->search, event)) {
        pool_queue_on_reply(&pool->queue, event);
    }
}

/* Begins the wait on a new connection. */
static void pool_start(struct pool *pool)
{
    pool->state = POOL_PAUSED;
    pool->queue = pool_queue_begin(pool->args.operand, &pool->args.members, pool->uses_queue,
                                   retry_wait_until_ms(pool->retry));
    pool_search_begin(&pool->search);
    pool->pass_at_ms = clock_now_ms();
    pool->reason[0] = '\0';
}

void pool_disconnect(struct pool *pool)
{
    (void)link_send(&pool->link, "bye", NULL); /* or lock.rest_after_loss would apply */
    link_close(&pool->link);
    pool->state = POOL_AWAY;
}

/* --- messages --------------------------------------------------------------------------------- */

/* What the request is waiting for; "": that is not known yet. */
static const char *pool_explain_wait(const struct pool *pool)
{
    const struct pool_queue *queue = &pool->queue;
    if (queue->state != POOL_QUEUE_BEHIND || pool_queue_allows_search(queue)) {
        return pool->reason;
    }
    if (queue->view == POOL_QUEUE_UNSEEN) {
        return "";
    }
    return queue->last_error[0] != '\0' ? queue->last_error : POOL_BEHIND;
}

static void pool_report_wait(struct pool *pool, const char *reason)
{
    int64_t now_ms = clock_now_ms();
    if (now_ms < pool->report_at_ms) {
        return;
    }
    if (reason[0] == '\0') {
        pool->report_at_ms = now_ms + POOL_REPORT_MS;
        return;
    }
    text_warn("waiting for %s: %s", pool->args.operand, reason);
    pool->report_at_ms = now_ms + POOL_REMIND_MS;
}

void pool_lose_daemon(struct pool *pool)
{
    pool_disconnect(pool);
    if (pool->n_wanted > 0) { /* otherwise the wait has not begun */
        pool_report_wait(pool, "the daemon is not running");
    }
}

/* --- passes ----------------------------------------------------------------------------------- */

/* Plans the next pass, unless both the wait and the time for an outage are over. */
static void pool_pause(struct pool *pool, int64_t outage_until_ms)
{
    int64_t until_ms = clock_later(retry_wait_until_ms(pool->retry), outage_until_ms);
    pool->pass_at_ms = clock_earlier(pool->pass_at_ms, until_ms);
    pool->state = clock_now_ms() < until_ms ? POOL_PAUSED : POOL_FAILED;
}

/* Ends a pass that has left it unknown whether enough members are free. */
static void pool_end_in_error(struct pool *pool, const struct rlock_error *error)
{
    pool->failure = *error;
    snprintf(pool->reason, sizeof(pool->reason), "%s",
             error->last_error[0] != '\0' ? error->last_error : error->message);
    if (error->code == RLOCK_E_UNAVAILABLE) {
        pool->failure.key[0] = '\0'; /* an outage concerns the pool, not only this member */
        if (pool->args.wait_ms != 0 && error->last_error[0] != '\0') {
            pool->failure.code = RLOCK_E_TIMEOUT;
        }
    }
    pool_pause(pool, retry_is_temporary(error) ? pool->retry->schedule.until_ms : 0);
}

/* Ends a pass that has found too few members, or has left them to an earlier request. */
static void pool_end_in_conflict(struct pool *pool, size_t n_free)
{
    size_t n_members = pool->args.members.n_keys;
    char *reason = pool->reason;
    if (n_free >= pool->n_wanted) {
        strcpy(reason, POOL_BEHIND);
    } else if (n_members == 1) {
        strcpy(reason, "its only member is locked");
    } else if (pool->n_wanted == 1) {
        snprintf(reason, TEXT_HOLDER_CAP, "all of its %zu members are locked", n_members);
    } else {
        snprintf(reason, TEXT_HOLDER_CAP, "fewer than %zu of its %zu members are free",
                 pool->n_wanted, n_members);
    }
    pool->failure =
        (struct rlock_error){.code = pool->args.wait_ms == 0 ? RLOCK_E_HELD : RLOCK_E_TIMEOUT};
    pool->n_limit_errors = 0;
    pool_pause(pool, /* outage_until_ms= */ 0);
}

/* Goes on with a pass whose replies have all arrived. Returns whether it has found the members. */
static bool pool_continue_pass(struct pool *pool)
{
    struct pool_search *search = &pool->search;
    if (search->failure.code != 0 && search->failure.code != RLOCK_E_UNAVAILABLE) {
        pool_fail(pool, &search->failure);
        return false;
    }
    size_t n_free = pool_search_count(search, POOL_MEMBER_FREE);
    if (n_free >= pool->n_wanted) {
        if (!pool_queue_is_standing(&pool->queue)) {
            return true;
        }
        pool_end_in_conflict(pool, n_free);
        return false;
    }
    if (pool_search_ask(search, &pool->link)) {
        return false;
    }
    if (n_free + pool_search_count(search, POOL_MEMBER_UNKNOWN) >= pool->n_wanted) {
        pool_end_in_error(pool, &search->failure);
    } else {
        pool_end_in_conflict(pool, n_free);
    }
    return false;
}

static void pool_begin_pass(struct pool *pool)
{
    size_t n_batches = (pool->args.members.n_keys + POOL_SEARCH_BATCH - 1) / POOL_SEARCH_BATCH;
    pool->state = POOL_SEARCHING;
    pool->pass_at_ms = clock_now_ms() + (int64_t)n_batches * POOL_PASS_MS;
    pool_search_begin(&pool->search);
}

/* Fails if [acl] denies --ttl for all members. The daemon checks the ttl of a refresh before
 * it finds that the key is not held, and unlike an attempt, a refresh cannot overtake the queue. */
static void pool_check_ttl(struct pool *pool)
{
    const struct args *args = &pool->args;
    pool->is_ttl_checked = true;
    for (size_t i = 0; i < args->members.n_keys; i++) {
        json_t *params = json_pack("{s:s, s:I}", "key", args->members.keys[i], "ttl_ms",
                                   (json_int_t)args->ttl_ms);
        json_t *result;
        if (link_call(pool->link.client, "refresh", params, LINK_HANG_MS, &result) !=
            RLOCK_E_DENIED) {
            json_decref(result);
            return;
        }
    }
    struct rlock_error error = text_error_without_keys(rlock_error(pool->link.client));
    pool_fail(pool, &error);
}

int64_t pool_choose(struct pool *pool, struct args *wanted)
{
    if (pool->state == POOL_AWAY) {
        pool_start(pool);
    }
    /* Many attempts can follow each other, and the queue's lease must not expire meanwhile. */
    int64_t at_ms = pool_queue_settle(&pool->queue, &pool->link);
    bool can_search = pool_queue_allows_search(&pool->queue);
    if (pool->state == POOL_PAUSED && can_search && clock_now_ms() >= pool->pass_at_ms) {
        pool_begin_pass(pool);
    }
    if (pool->state == POOL_SEARCHING && pool->search.n_in_flight == 0 &&
        pool_continue_pass(pool)) {
        const char *keys[ARGS_MORE_KEYS_MAX + 1];
        pool_search_find(&pool->search, POOL_MEMBER_FREE, keys, pool->n_wanted);
        args_set_keys(wanted, keys, pool->n_wanted);
        pool->state = POOL_CHOSEN;
    } else if (pool->args.ttl_ms != 0 && !pool->is_ttl_checked &&
               pool_explain_wait(pool)[0] != '\0') {
        pool_check_ttl(pool);
        at_ms = clock_now_ms(); /* other replies might have arrived meanwhile */
    } else if (pool->state != POOL_FAILED) {
        pool_report_wait(pool, pool_explain_wait(pool));
    }
    if (pool->state == POOL_PAUSED && can_search) {
        at_ms = clock_earlier(at_ms, pool->pass_at_ms);
    }
    return clock_earlier(at_ms, pool->report_at_ms);
}

/* The limit might be exceeded only because the first waiter has two locks for a moment: that of the
 * queue and that of a member. That can be this request, or the user's next one. */
static void pool_on_limit(struct pool *pool, const struct rlock_error *error)
{
    if (pool->uses_queue) {
        pool->uses_queue = false;
        pool_disconnect(pool);
    } else if (pool->n_limit_errors++ < POOL_LIMIT_RETRIES_MAX) {
        pool_end_in_error(pool, error);
    } else {
        pool_fail(pool, error);
    }
}

void pool_on_refusal(struct pool *pool, const char *key, const struct rlock_error *error)
{
    if (error->code == RLOCK_E_HELD) {
        pool_search_mark_taken(&pool->search, key);
        pool->state = POOL_SEARCHING;
    } else if (error->code == RLOCK_E_LIMIT) {
        pool_on_limit(pool, error);
    } else if (error->code == RLOCK_E_UNAVAILABLE) {
        pool_end_in_error(pool, error); /* an attempt for each other member could take a second */
    } else {
        pool_fail(pool, error);
    }
}

/* --- the beginning and the end ---------------------------------------------------------------- */

/* Finds the members that an rlock around this process holds. Returns 0, or an exit status after a
 * message. */
static int pool_find_outer_members(struct pool *pool)
{
    const struct args *args = &pool->args;
    const char *outer_key = NULL;
    struct nested_outer outer = {0};
    size_t n_usable = args->members.n_keys;
    for (size_t i = 0; i < args->members.n_keys; i++) {
        const char *key = args->members.keys[i];
        struct nested_outer found;
        if (!nested_find(pool->link.client, key, &found)) {
            continue;
        }
        if (nested_covers(&found, args)) {
            pool->search.states[i] = POOL_MEMBER_OUTER;
            outer_key = key;
            outer = found;
            continue;
        }
        pool->search.states[i] = POOL_MEMBER_OUTER_SHARED;
        if (--n_usable < args->n_members) {
            return nested_refuse(args, key, &found);
        }
    }
    size_t n_outer = pool_search_count(&pool->search, POOL_MEMBER_OUTER);
    pool->n_wanted = args->n_members;
    if (args->is_nested) {
        pool->n_wanted -= n_outer < args->n_members ? n_outer : args->n_members;
    }
    if (pool->n_wanted > n_usable - n_outer) {
        return nested_refuse(args, outer_key, &outer);
    }
    /* The first waiter might need the outer member, which is released only after this request. */
    if (n_outer > 0 || n_usable < args->members.n_keys) {
        pool->uses_queue = false;
    }
    return 0;
}

int pool_prepare(struct pool *pool)
{
    const struct args *args = &pool->args;
    /* The daemon would refuse a note only when a member is free. */
    if (bad_value_explain(args)) {
        return EX_USAGE;
    }
    bool reports_wait = args->wait_ms != 0 && args_tells_conflicts(args);
    pool->report_at_ms = reports_wait ? clock_now_ms() + POOL_REPORT_MS : CLOCK_NEVER_MS;
    pool->search.members = &args->members;
    pool->uses_queue = pool->retry->wait_ms != 0;
    return pool_find_outer_members(pool);
}

bool pool_set_environment(const struct pool *pool, const struct args *wanted)
{
    const struct args *args = &pool->args;
    const char *keys[ARGS_MORE_KEYS_MAX + 1];
    char names[(ARGS_MORE_KEYS_MAX + 1) * MEMBERS_KEY_MAX], *end = names;
    size_t n_reused = args->n_members - pool->n_wanted;
    pool_search_find(&pool->search, POOL_MEMBER_OUTER, keys, n_reused);
    for (size_t i = 0; i < args->n_members; i++) {
        const char *key = i < n_reused ? keys[i] : args_key(wanted, i - n_reused);
        end = stpcpy(stpcpy(end, i > 0 ? "," : ""), key + args->members.name_offset);
    }
    return setenv("RLOCK_SLOT", names, 1) == 0;
}
