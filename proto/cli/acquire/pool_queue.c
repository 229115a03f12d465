/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/acquire/pool_queue.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    POOL_QUEUE_TTL_MS = 2000,
    POOL_QUEUE_REFRESH_MS = 500,
    /* Hosts pass the lock on with a message, so their own attempts can be rare. */
    POOL_QUEUE_RETRY_MS = 500,
    /* A later waiter inspects the queue's key after growing pauses. That also shows that the
     * daemon is alive. */
    POOL_QUEUE_INSPECT_MS_MIN = 1000,
    POOL_QUEUE_INSPECT_MS_MAX = 5000,
    /* A waiter that has been first for this long is not merely slow. */
    POOL_QUEUE_STANDING_MS = 1000,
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
    switch (queue->state) {
    case POOL_QUEUE_UNUSED:
        return true;
    case POOL_QUEUE_BEHIND:
        return queue->view == POOL_QUEUE_BLOCKED || queue->is_last_view;
    case POOL_QUEUE_FIRST:
        return clock_now_ms() < queue->valid_until_ms;
    case POOL_QUEUE_OUTSIDE:
        break;
    }
    return false;
}

bool pool_queue_is_standing(const struct pool_queue *queue)
{
    return queue->state == POOL_QUEUE_BEHIND && queue->view == POOL_QUEUE_STANDING;
}

/* --- requests --------------------------------------------------------------------------------- */

/* The limits of the daemon's configuration are for the member's lock, so they are turned off. */
static void pool_queue_join(struct pool_queue *queue, struct link *link)
{
    json_t *params = json_pack("{s:s, s:i, s:b, s:n, s:n, s:{s:i, s:n}}", "key", queue->key,
                               "ttl_ms", POOL_QUEUE_TTL_MS, "auto_refresh", false, "wait_ms",
                               "max_hold_ms", "retry", "interval_ms", POOL_QUEUE_RETRY_MS, "max");
    queue->state = POOL_QUEUE_BEHIND;
    queue->view = POOL_QUEUE_UNSEEN;
    queue->is_last_view = false;
    queue->asked_at_ms = clock_now_ms();
    queue->due_at_ms =
        clock_earlier(queue->asked_at_ms + POOL_QUEUE_INSPECT_MS_MIN, queue->until_ms);
    queue->lock_id = link_send(link, "lock", params);
}

int64_t pool_queue_settle(struct pool_queue *queue, struct link *link)
{
    if (queue->state == POOL_QUEUE_OUTSIDE) {
        pool_queue_join(queue, link);
    }
    if (queue->state == POOL_QUEUE_UNUSED || queue->call_id != 0) {
        return CLOCK_NEVER_MS;
    }
    if (clock_now_ms() < queue->due_at_ms) {
        return queue->due_at_ms;
    }
    queue->called_at_ms = clock_now_ms();
    queue->call_id = link_send(link, queue->state == POOL_QUEUE_FIRST ? "refresh" : "inspect",
                               json_pack("{s:s}", "key", queue->key));
    return CLOCK_NEVER_MS;
}

/* --- replies ---------------------------------------------------------------------------------- */

static void pool_queue_on_renewed(struct pool_queue *queue, int64_t at_ms)
{
    queue->valid_until_ms = at_ms + POOL_QUEUE_TTL_MS;
    queue->due_at_ms = at_ms + POOL_QUEUE_REFRESH_MS;
}

/* `grant` is NULL after an error. */
static void pool_queue_on_lock(struct pool_queue *queue, const json_t *grant)
{
    queue->lock_id = queue->call_id = 0;
    if (grant == NULL) {
        queue->state = POOL_QUEUE_UNUSED;
        return;
    }
    queue->state = POOL_QUEUE_FIRST;
    /* The grant is old if this process was suspended. */
    pool_queue_on_renewed(queue, queue->asked_at_ms + reply_int(grant, "waited_ms", 0));
}

static void pool_queue_on_refresh(struct pool_queue *queue, const struct rlock_error *error)
{
    if (error == NULL) {
        pool_queue_on_renewed(queue, queue->called_at_ms);
    } else if (error->code == RLOCK_E_NOT_HELD) {
        queue->state = POOL_QUEUE_OUTSIDE;
    } else {
        queue->due_at_ms = clock_now_ms() + POOL_QUEUE_REFRESH_MS;
    }
}

/* Judges the reply to `inspect`, and remembers the expiry for the next one. */
static void pool_queue_update_view(struct pool_queue *queue, const json_t *lock)
{
    int64_t left_ms = reply_int(json_object_get(lock, "lease"), "remaining_ms", -1);
    int64_t expiry_ms = queue->called_at_ms + left_ms;
    if (left_ms < 0 || llabs(expiry_ms - queue->expiry_ms) >= POOL_QUEUE_REFRESH_MS) {
        queue->expiry_ms = expiry_ms;
        queue->expiry_seen_at_ms = queue->called_at_ms;
    }
    if (queue->called_at_ms - queue->expiry_seen_at_ms >= POOL_QUEUE_TTL_MS) {
        /* Nobody refreshes the lease, yet it outlasts its ttl: lock.rest_after_loss applies. */
        queue->view = POOL_QUEUE_BLOCKED;
    } else if (reply_int(reply_first_holder(lock), "held_ms", 0) >= POOL_QUEUE_STANDING_MS) {
        queue->view = POOL_QUEUE_STANDING;
    } else {
        queue->view = POOL_QUEUE_MOVING;
    }
}

/* `lock` is NULL after an error. */
static void pool_queue_on_inspect(struct pool_queue *queue, const json_t *lock,
                                  const struct rlock_error *error)
{
    int64_t now_ms = clock_now_ms();
    int64_t pause_ms = 2 * clock_later(now_ms - queue->asked_at_ms, POOL_QUEUE_INSPECT_MS_MIN);
    pool_queue_update_view(queue, lock);
    snprintf(queue->last_error, sizeof(queue->last_error), "%s",
             error != NULL ? error->last_error : reply_text(lock, "last_error"));
    queue->is_last_view = queue->called_at_ms >= queue->until_ms;
    queue->due_at_ms = now_ms + clock_earlier(pause_ms, POOL_QUEUE_INSPECT_MS_MAX);
    if (!queue->is_last_view) {
        queue->due_at_ms = clock_earlier(queue->due_at_ms, queue->until_ms);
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
