/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Orders the requests that wait for a pool, so that only the first one searches for members. The
 * queue is an ordinary lock on the key KEY/queue,HASH, which no member can have because of the
 * comma. The daemon does not renew that lock. Its holder refreshes a short lease, so a waiter that
 * is suspended loses its place.
 *
 *                 request             granted
 *     OUTSIDE -------------> BEHIND ----------> FIRST
 *        ^                     |                  |
 *        |                     v refused          | the lease has expired
 *        |                   UNUSED               |
 *        '----------------------------------------'
 *
 * The queue is for order, never for safety. So a waiter also searches without being first: if the
 * queue is UNUSED, for example because [acl] does not allow its key; while it is BLOCKED; and once
 * at the end of the wait, to find out whether too few members are free. Such a waiter can overtake
 * the queue, as can a request with -n. [limits] and lock.rest_after_loss can also make the queue's
 * key unavailable.
 *
 * HASH stands for the set of members, so requests with different lists have separate queues. The
 * first waiter also loses its place if Redis is unreachable for the 2 seconds of its lease, and the
 * daemon then logs a lost lock.
 */

#include "proto/cli/base/members.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/link.h"

enum pool_queue_state {
    POOL_QUEUE_UNUSED = 1,
    POOL_QUEUE_OUTSIDE,
    POOL_QUEUE_BEHIND,
    POOL_QUEUE_FIRST,
};

/* What a waiter that is BEHIND has last learned from `inspect`. */
enum pool_queue_view {
    POOL_QUEUE_UNSEEN = 0,
    POOL_QUEUE_MOVING,   /* neither of the following, as far as is known */
    POOL_QUEUE_STANDING, /* a request has long been first, and the next free members are for it */
    POOL_QUEUE_BLOCKED,  /* the first waiter has failed, and its lock has not ended */
};

enum { POOL_QUEUE_SUFFIX_CAP = sizeof("/queue,12345678") };

struct pool_queue {
    char key[MEMBERS_KEY_MAX + POOL_QUEUE_SUFFIX_CAP];
    enum pool_queue_state state;
    int64_t until_ms;       /* the end of the wait */
    int64_t lock_id;        /* the request for the lock that is in flight; 0: none */
    int64_t asked_at_ms;    /* when that request was sent */
    int64_t call_id;        /* the `refresh` or `inspect` in flight; 0: none */
    int64_t called_at_ms;   /* when that call was sent */
    int64_t due_at_ms;      /* when the next such call is due */
    int64_t valid_until_ms; /* FIRST: when the lease expires */
    enum pool_queue_view view;
    bool is_last_view;         /* `view` is from the end of the wait */
    int64_t expiry_ms;         /* when the lease of the first waiter expires, as last inspected */
    int64_t expiry_seen_at_ms; /* when `inspect` first showed that expiry */
    char last_error[TEXT_HOLDER_CAP]; /* why Redis grants no lock, as last inspected; "": it does */
};

/* `key` is that of the pool. With `is_used` false, the caller is always allowed to search. */
struct pool_queue pool_queue_begin(const char *key, const struct members *members, bool is_used,
                                   int64_t until_ms);

/* Sends the request that is due, if any. Returns when to call this function again. */
int64_t pool_queue_settle(struct pool_queue *queue, struct link *link);
/* Ignores a reply to any other call. */
void pool_queue_on_reply(struct pool_queue *queue, const struct rlock_event *event);

bool pool_queue_allows_search(const struct pool_queue *queue);
/* Whether members that look free are to be left to an earlier request. */
bool pool_queue_is_standing(const struct pool_queue *queue);
