/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/acquire/pool.h"

#include "proto/cli/acquire/refusal.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/nested.h"
#include "proto/cli/query/bad_value.h"
#include "proto/cli/query/daemon_info.h"
#include "proto/cli/query/no_daemon.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    POOL_PASS_MS = 100,      /* between two passes, for each batch of members */
    POOL_RECONNECT_MS = 100, /* between two attempts to connect */
    POOL_REPORT_MS = 2000,   /* until the wait is reported */
    POOL_REMIND_MS = 60000,  /* until it is reported again */
    POOL_LATE_MS = 1000,     /* a timer that is this late was delayed by a suspension */
    POOL_LIMIT_RETRIES_MAX = 3,
};

#define POOL_BEHIND "an earlier request is waiting for the pool"

/* --- the connection --------------------------------------------------------------------------- */

/* Whether the error is that of the connection, as opposed to a reply of the daemon. */
static bool pool_is_connection_error(const struct rlock_error *error)
{
    return error != NULL && error->code < 0 && rlock_code_name(error->code) == NULL;
}

static void pool_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    struct pool *pool = ctx;
    (void)client;
    if (event->type != RLOCK_EVENT_REPLY || pool_is_connection_error(event->error)) {
        return; /* rlock_dispatch() reports the end of the connection */
    }
    if (event->error != NULL && event->error->code == RLOCK_E_SHUTTING_DOWN) {
        pool->is_daemon_stopping = true; /* and it waits for the release of the queue's lock */
        return;
    }
    pool->heard_at_ms = clock_now_ms();
    pool->away_since_ms = 0;
    if (!pool_search_on_reply(&pool->search, event)) {
        pool_queue_on_reply(&pool->queue, event);
    }
}

/* Begins the wait on a new connection. */
static void pool_start(struct pool *pool)
{
    const struct args *args = pool->args;
    rlock_on_event(pool->client, pool_on_event, pool);
    pool->state = POOL_PAUSED;
    pool->queue = pool_queue_begin(args->operand, &args->members, pool->uses_queue, pool->until_ms);
    pool_search_begin(&pool->search);
    pool->heard_at_ms = pool->pass_at_ms = clock_now_ms();
    pool->is_daemon_stopping = false;
    pool->reason[0] = '\0';
}

static void pool_disconnect(struct pool *pool)
{
    int64_t id;
    if (pool->client != NULL) {
        query_start(pool->client, "bye", NULL, &id); /* or lock.rest_after_loss would apply */
        rlock_close(pool->client);
        pool->client = NULL;
    }
}

static void pool_fail(struct pool *pool, const struct rlock_error *error)
{
    pool->failure = *error;
    pool->state = POOL_FAILED;
}

/* Handles the end of the connection, or a failure to connect. */
static void pool_lose_daemon(struct pool *pool, int code)
{
    int64_t now_ms = clock_now_ms();
    pool_disconnect(pool);
    pool->failure = (struct rlock_error){.code = code};
    if (pool->away_since_ms == 0) {
        pool->away_since_ms = now_ms;
    }
    strcpy(pool->reason, "the daemon is not running");
    pool->connect_at_ms = now_ms + POOL_RECONNECT_MS;
    bool is_over = now_ms >= retry_daemon_until_ms(pool->retry, pool->away_since_ms) ||
                   now_ms >= clock_later(pool->until_ms, pool->retry->until_ms);
    pool->state = is_over || code == -EACCES ? POOL_FAILED : POOL_AWAY;
}

static void pool_reconnect(struct pool *pool)
{
    int code = rlock_open(NULL, QUERY_MS_MAX, &pool->client);
    if (code != 0) {
        pool_lose_daemon(pool, code);
        return;
    }
    pool_start(pool);
}

/* When the daemon counts as hanging. */
static int64_t pool_hang_at_ms(const struct pool *pool)
{
    return clock_later(pool->heard_at_ms + QUERY_MS_MAX, pool->retry->until_ms);
}

/* Waits for the daemon, a signal, the next report or the instant, and handles the replies. */
static void pool_wait(struct pool *pool, int64_t until_ms)
{
    bool is_reply_due =
        pool->client != NULL && (pool->search.n_in_flight > 0 || pool->queue.call_id != 0);
    struct pollfd fds[] = {
        {.fd = pool->client != NULL ? rlock_fd(pool->client) : -1, .events = POLLIN},
        {.fd = pool->signals->fd, .events = POLLIN},
        {.fd = pool->timer_fd, .events = POLLIN},
    };
    until_ms = clock_earlier(until_ms, pool->report_at_ms);
    if (is_reply_due) {
        until_ms = clock_earlier(until_ms, pool_hang_at_ms(pool));
    }
    clock_set_timer(pool->timer_fd, until_ms);
    (void)poll(fds, sizeof(fds) / sizeof(fds[0]), -1);
    int code = pool->client != NULL ? rlock_dispatch(pool->client) : 0;
    int64_t now_ms = clock_now_ms();
    if (code != 0) {
        pool_lose_daemon(pool, code);
    } else if (pool->client != NULL && pool->is_daemon_stopping) {
        pool_lose_daemon(pool, RLOCK_E_SHUTTING_DOWN);
    } else if (!is_reply_due || now_ms >= pool_hang_at_ms(pool) + POOL_LATE_MS) {
        pool->heard_at_ms = now_ms;
    } else if (now_ms >= pool_hang_at_ms(pool)) {
        pool_fail(pool, &(struct rlock_error){.code = -ETIMEDOUT});
    }
}

/* --- messages --------------------------------------------------------------------------------- */

/* What the request is waiting for; "": that is not known yet. */
static const char *pool_explain_wait(const struct pool *pool)
{
    const struct pool_queue *queue = &pool->queue;
    if (pool->state == POOL_AWAY || queue->state != POOL_QUEUE_BEHIND ||
        pool_queue_allows_search(queue)) {
        return pool->reason;
    }
    if (queue->view == POOL_QUEUE_UNSEEN) {
        return "";
    }
    return queue->last_error[0] != '\0' ? queue->last_error : POOL_BEHIND;
}

static void pool_report_wait(struct pool *pool)
{
    const char *reason = pool_explain_wait(pool);
    int64_t now_ms = clock_now_ms();
    if (now_ms < pool->report_at_ms) {
        return;
    }
    if (reason[0] == '\0') {
        pool->report_at_ms = now_ms + POOL_REPORT_MS;
        return;
    }
    text_warn("waiting for %s: %s", pool->args->operand, reason);
    pool->report_at_ms = now_ms + POOL_REMIND_MS;
}

/* Returns the exit status. */
static int pool_report_failure(const struct pool *pool)
{
    const struct args *args = pool->args;
    struct rlock_error error = pool->failure;
    int64_t waited_ms = clock_now_ms() - pool->retry->begun_at_ms;
    char what[REFUSAL_BEGIN_CAP];
    if (error.code == 0) {
        error.code = args->wait_ms == 0 ? RLOCK_E_HELD : RLOCK_E_TIMEOUT;
        if (pool->reports_conflict) {
            refusal_say_taken(args, &error, waited_ms, pool->reason);
        }
        return args->conflict_status;
    }
    if (error.code == -ETIMEDOUT) {
        no_daemon_say_silent(refusal_begin(args->operand, what));
        return EX_UNAVAILABLE;
    }
    if (pool_is_connection_error(&error) && pool->client == NULL) {
        return no_daemon_say(refusal_begin(args->operand, what), error.code);
    }
    if (error.code == RLOCK_E_UNAVAILABLE) {
        error.key[0] = '\0'; /* an outage concerns the pool, not the member that has noticed it */
        error.code = args->wait_ms == 0 ? RLOCK_E_UNAVAILABLE : RLOCK_E_TIMEOUT;
    }
    return refusal_say_failure(args, &error, waited_ms) == EX_USAGE ? EX_USAGE : EX_UNAVAILABLE;
}

/* --- passes ----------------------------------------------------------------------------------- */

/* Plans the next pass, if there is time for one before that instant. */
static void pool_pause(struct pool *pool, int64_t until_ms)
{
    pool->pass_at_ms = clock_earlier(pool->pass_at_ms, until_ms);
    pool->state = clock_now_ms() < until_ms ? POOL_PAUSED : POOL_FAILED;
}

/* Ends a pass that has left it unknown whether enough members are free. */
static void pool_end_in_error(struct pool *pool, const struct rlock_error *error)
{
    pool->failure = *error;
    snprintf(pool->reason, sizeof(pool->reason), "%s",
             error->last_error[0] != '\0' ? error->last_error : error->message);
    pool_pause(pool, retry_is_temporary(error) ? clock_later(pool->until_ms, pool->retry->until_ms)
                                               : pool->until_ms);
}

/* Ends a pass that has found too few members, or has left them to an earlier request. */
static void pool_end_in_conflict(struct pool *pool, size_t n_free)
{
    size_t n_members = pool->args->members.n_keys;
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
    pool->failure = (struct rlock_error){0};
    pool->n_limit_errors = 0;
    pool_pause(pool, pool->until_ms);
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
    if (pool_search_ask(search, pool->client)) {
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
    size_t n_batches = (pool->args->members.n_keys + POOL_SEARCH_BATCH - 1) / POOL_SEARCH_BATCH;
    pool->state = POOL_SEARCHING;
    pool->pass_at_ms = clock_now_ms() + (int64_t)n_batches * POOL_PASS_MS;
    pool_search_begin(&pool->search);
}

/* Does what is due, or else waits for the next event. */
static void pool_turn(struct pool *pool)
{
    if (pool->state == POOL_AWAY) {
        if (clock_now_ms() >= pool->connect_at_ms) {
            pool_reconnect(pool);
        } else {
            pool_wait(pool, pool->connect_at_ms);
        }
        return;
    }
    int64_t queue_at_ms = pool_queue_settle(&pool->queue, pool->client);
    if (pool->state == POOL_SEARCHING || !pool_queue_allows_search(&pool->queue)) {
        pool_wait(pool, queue_at_ms);
    } else if (clock_now_ms() >= pool->pass_at_ms) {
        pool_begin_pass(pool);
    } else {
        pool_wait(pool, clock_earlier(queue_at_ms, pool->pass_at_ms));
    }
}

bool pool_choose(struct pool *pool, struct args *wanted, int *ret_status)
{
    while (pool->state != POOL_FAILED) {
        if (refusal_is_interrupted(pool->signals, pool->args->operand, ret_status)) {
            return false;
        }
        if (pool->state != POOL_SEARCHING || pool->search.n_in_flight > 0) {
            pool_report_wait(pool);
            pool_turn(pool);
        } else if (pool_continue_pass(pool)) {
            const char *keys[ARGS_MORE_KEYS_MAX + 1];
            pool_search_find(&pool->search, POOL_MEMBER_FREE, keys, pool->n_wanted);
            args_set_keys(wanted, keys, pool->n_wanted);
            return true;
        }
    }
    *ret_status = pool_report_failure(pool);
    return false;
}

/* The limit might be exceeded only because the first waiter has two locks for a moment: that of the
 * queue and that of a member. That can be this request, or the user's next one. */
static void pool_on_limit(struct pool *pool, const struct rlock_error *error)
{
    if (pool->uses_queue) {
        pool->uses_queue = false;
        pool_disconnect(pool);
        pool_reconnect(pool);
    } else if (pool->n_limit_errors++ < POOL_LIMIT_RETRIES_MAX) {
        pool_end_in_error(pool, error);
    } else {
        pool_fail(pool, error);
    }
}

void pool_on_refusal(struct pool *pool, const struct args *wanted, const struct rlock_error *error)
{
    pool->heard_at_ms = clock_now_ms(); /* nobody has read the pool's connection meanwhile */
    if (error->code == RLOCK_E_HELD) {
        pool_search_mark_taken(&pool->search, refusal_key(wanted, error));
        /* Many attempts can follow each other, and the queue's lease must not expire meanwhile. */
        (void)pool_queue_settle(&pool->queue, pool->client);
        pool_wait(pool, /* until_ms= */ 0);
    } else if (error->code == RLOCK_E_LIMIT) {
        pool_on_limit(pool, error);
    } else if (error->code == RLOCK_E_UNAVAILABLE || error->code == RLOCK_E_SHUTTING_DOWN ||
               pool_is_connection_error(error)) {
        pool_end_in_error(pool, error); /* an attempt for each other member could take a second */
    } else {
        pool_fail(pool, error);
    }
}

/* --- the beginning and the end ---------------------------------------------------------------- */

/* Sets the end of the wait. Returns 0, or an exit status after a message. */
static int pool_find_deadline(struct pool *pool)
{
    int64_t wait_ms = pool->args->wait_ms;
    if (wait_ms == RLOCK_DEFAULT) {
        json_t *hello;
        int code = daemon_info_ask(pool->client, QUERY_MS_MAX, &hello);
        if (code != 0) {
            pool_fail(pool, &(struct rlock_error){.code = code});
            return pool_report_failure(pool);
        }
        wait_ms = reply_int(json_object_get(hello, "defaults"), "wait_ms", RLOCK_FOREVER);
        json_decref(hello);
    }
    pool->until_ms = wait_ms == RLOCK_FOREVER ? CLOCK_NEVER_MS : pool->retry->begun_at_ms + wait_ms;
    pool->uses_queue = wait_ms != 0;
    return 0;
}

/* Finds the members that an rlock around this process holds. Returns 0, or an exit status after a
 * message. */
static int pool_find_outer_members(struct pool *pool)
{
    const struct args *args = pool->args;
    const char *outer_key = NULL;
    size_t n_outer = 0;
    for (size_t i = 0; i < args->members.n_keys; i++) {
        if (nested_find(pool->client, args->members.keys[i]) != 0) {
            pool->search.states[i] = POOL_MEMBER_OUTER;
            outer_key = args->members.keys[i];
            n_outer++;
        }
    }
    pool->n_wanted = args->n_members;
    if (args->is_nested) {
        pool->n_wanted -= n_outer < args->n_members ? n_outer : args->n_members;
    }
    if (pool->n_wanted > args->members.n_keys - n_outer) {
        return nested_refuse(args, outer_key);
    }
    /* The first waiter might need the outer member, which is released only after this request. */
    if (n_outer > 0) {
        pool->uses_queue = false;
    }
    return 0;
}

int pool_open(struct pool *pool)
{
    const struct args *args = pool->args;
    rlock_on_event(pool->client, NULL, NULL);
    pool->timer_fd = clock_open_timer();
    if (pool->timer_fd < 0) {
        return EX_OSERR;
    }
    if (bad_value_explain(args)) { /* the daemon would refuse a note only after the wait */
        return EX_USAGE;
    }
    pool->search.members = &args->members;
    int status = pool_find_deadline(pool);
    if (status == 0) {
        status = pool_find_outer_members(pool);
    }
    bool reports_wait = args->wait_ms != 0 && args_tells_conflicts(args);
    pool->report_at_ms = reports_wait ? clock_now_ms() + POOL_REPORT_MS : CLOCK_NEVER_MS;
    pool_start(pool);
    return status;
}

bool pool_set_environment(const struct pool *pool, const struct args *wanted)
{
    const struct args *args = pool->args;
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

void pool_close(struct pool *pool)
{
    pool_disconnect(pool);
    if (pool->timer_fd >= 0) {
        close(pool->timer_fd);
    }
}
