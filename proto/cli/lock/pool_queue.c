/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/pool_queue.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    POOL_QUEUE_TTL_MS = 2000,
    POOL_QUEUE_REFRESH_MS = 500,
    /* Hosts pass the lock on with a message, so their own attempts can be rare. */
    POOL_QUEUE_RETRY_MS = 500,
    /* A later waiter inspects the queue's key after growing pauses. That also shows that the
     * daemon is alive. */
    POOL_QUEUE_INSPECT_MS_MIN = 1000,
    POOL_QUEUE_INSPECT_MS_MAX = 5000,
    /* A waiter that has been first for this long has found too few members. */
    POOL_QUEUE_SEARCH_MS = 200,
};

struct pool_queue pool_queue_begin(const char *key, const struct members *members, bool is_used,
                                   int64_t until_ms)
{
    struct pool_queue queue = {.state = is_used ? POOL_QUEUE_OUTSIDE : POOL_QUEUE_UNUSED,
                               .until_ms = until_ms};
    snprintf(queue.key, sizeof(queue.key), "%s/queue,%08" PRIx32, key, members->hash);
    return queue;
}

bool pool_queue_allows_search(const struct pool_queue *queue)
{
    return queue->state == POOL_QUEUE_UNUSED || clock_now_ms() < queue->turn_until_ms;
}

/* --- requests --------------------------------------------------------------------------------- */

/* The limits of the daemon's configuration are for the member's lock, so they are turned off. */
static void pool_queue_join(struct pool_queue *queue, struct rlock_client *client)
{
    json_t *params = json_pack("{s:s, s:i, s:b, s:n, s:n, s:{s:i, s:n}}", "key", queue->key,
                               "ttl_ms", POOL_QUEUE_TTL_MS, "auto_refresh", false, "wait_ms",
                               "max_hold_ms", "retry", "interval_ms", POOL_QUEUE_RETRY_MS, "max");
    queue->state = POOL_QUEUE_BEHIND;
    queue->asked_at_ms = clock_now_ms();
    queue->due_at_ms =
        clock_earlier(queue->asked_at_ms + POOL_QUEUE_INSPECT_MS_MIN, queue->until_ms);
    query_start(client, "lock", params, &queue->lock_id);
}

int64_t pool_queue_settle(struct pool_queue *queue, struct rlock_client *client)
{
    if (queue->state == POOL_QUEUE_OUTSIDE) {
        pool_queue_join(queue, client);
    }
    if (queue->state == POOL_QUEUE_UNUSED || queue->call_id != 0) {
        return CLOCK_NEVER_MS;
    }
    if (clock_now_ms() < queue->due_at_ms) {
        return queue->due_at_ms;
    }
    queue->called_at_ms = clock_now_ms();
    query_start(client, queue->state == POOL_QUEUE_FIRST ? "refresh" : "inspect",
                json_pack("{s:s}", "key", queue->key), &queue->call_id);
    return CLOCK_NEVER_MS;
}

/* --- replies ---------------------------------------------------------------------------------- */

static void pool_queue_extend_turn(struct pool_queue *queue, int64_t renewed_at_ms)
{
    queue->turn_until_ms = renewed_at_ms + POOL_QUEUE_TTL_MS;
    queue->due_at_ms = renewed_at_ms + POOL_QUEUE_REFRESH_MS;
}

/* The grant is old if this process was suspended. */
static void pool_queue_on_lock(struct pool_queue *queue, const json_t *grant)
{
    queue->lock_id = queue->call_id = 0;
    queue->state = grant != NULL ? POOL_QUEUE_FIRST : POOL_QUEUE_UNUSED;
    pool_queue_extend_turn(queue, queue->asked_at_ms + reply_int(grant, "waited_ms", 0));
}

static void pool_queue_on_refresh(struct pool_queue *queue, const struct rlock_error *error)
{
    if (error == NULL) {
        pool_queue_extend_turn(queue, queue->called_at_ms);
    } else if (error->code == RLOCK_E_NOT_HELD) {
        queue->state = POOL_QUEUE_OUTSIDE;
        queue->turn_until_ms = 0;
    } else {
        queue->due_at_ms = clock_now_ms() + POOL_QUEUE_REFRESH_MS;
    }
}

/* Whether nobody refreshes the lease, although it outlasts its ttl. After a failure of the first
 * waiter, lock.rest_after_loss can keep the key locked for an hour. */
static bool pool_queue_is_blocked(struct pool_queue *queue, const json_t *lock)
{
    int64_t left_ms = reply_int(json_object_get(lock, "lease"), "remaining_ms", -1);
    if (left_ms < 0) {
        return false;
    }
    int64_t expiry_ms = queue->called_at_ms + left_ms;
    if (llabs(expiry_ms - queue->expiry_ms) >= POOL_QUEUE_REFRESH_MS) {
        queue->expiry_ms = expiry_ms;
        queue->expiry_seen_at_ms = queue->called_at_ms;
    }
    return queue->called_at_ms - queue->expiry_seen_at_ms >= POOL_QUEUE_TTL_MS;
}

/* Whether another waiter is first and finds too few members. Otherwise the queue is moving, and a
 * short wait would end although a member might be free. */
static bool pool_queue_has_waiter(const json_t *lock)
{
    const json_t *holder = reply_first_holder(lock);
    if (holder != NULL) {
        return reply_int(holder, "held_ms", 0) >= POOL_QUEUE_SEARCH_MS;
    }
    if (json_object_get(lock, "silence") != NULL || json_object_get(lock, "abandoned") != NULL) {
        return false; /* the first waiter or its daemon has failed */
    }
    return strcmp(reply_text(lock, "state"), "elsewhere") == 0; /* lease.describe hides it */
}

/* `lock` is NULL after an error. */
static void pool_queue_on_inspect(struct pool_queue *queue, const json_t *lock,
                                  const struct rlock_error *error)
{
    int64_t now_ms = clock_now_ms();
    int64_t pause_ms = 2 * clock_later(now_ms - queue->asked_at_ms, POOL_QUEUE_INSPECT_MS_MIN);
    bool is_last = queue->called_at_ms >= queue->until_ms;
    snprintf(queue->last_error, sizeof(queue->last_error), "%s",
             error != NULL ? error->last_error : reply_text(lock, "last_error"));
    queue->due_at_ms = now_ms + clock_earlier(pause_ms, POOL_QUEUE_INSPECT_MS_MAX);
    if (!is_last) {
        queue->due_at_ms = clock_earlier(queue->due_at_ms, queue->until_ms);
    }
    if (pool_queue_is_blocked(queue, lock) || (is_last && !pool_queue_has_waiter(lock))) {
        queue->turn_until_ms = queue->due_at_ms;
    } else {
        queue->has_missed_turn = is_last;
    }
}

void pool_queue_on_reply(struct pool_queue *queue, const struct rlock_event *event)
{
    json_t *result = event->result != NULL ? json_loads(event->result, 0, NULL) : NULL;
    if (event->call_id == queue->lock_id) {
        pool_queue_on_lock(queue, result);
    } else if (event->call_id == queue->call_id && queue->state == POOL_QUEUE_FIRST) {
        queue->call_id = 0;
        pool_queue_on_refresh(queue, event->error);
    } else if (event->call_id == queue->call_id) {
        queue->call_id = 0;
        pool_queue_on_inspect(queue, result, event->error);
    }
    json_decref(result);
}
