/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The users of this host: what the daemon keeps for each of them, and where each waits for its
 * turn.
 *
 * Every byte that a user can make the daemon keep is charged to the user before it is kept, and
 * given back when it is freed. An object that belongs to a user holds a reference to the user. When
 * the last reference goes, the user is forgotten, and nothing may be charged to it any more by
 * then.
 */

#include "daemon/base/err.h"
#include "daemon/base/fair_queue.h"
#include "daemon/base/heap.h"
#include "daemon/base/log.h"
#include "daemon/base/table.h"

#include <stddef.h>
#include <stdint.h>

/* The requests of a user that count against one rule in [acl]. */
struct quota {
    uint32_t id; /* of the rule */
    size_t n_claims;
    struct quota *next;
};

enum { USER_LOGS_MAX = 7 };

struct user {
    uint32_t id; /* its uid */
    size_t n_refs;
    size_t n_bytes;       /* charged to it */
    size_t n_rest_bytes;  /* its keys that stay locked (at_least_ms) take or will take this */
    size_t n_claims;      /* keys that it holds or waits for */
    struct quota *quotas; /* the rules that have requests, which are few */
    size_t n_polled;      /* keys of other hosts for which it asks Redis again and again */

    /* The user's places in queues. */
    struct fair_queue_lane reading; /* connections with unread input */
    struct fair_queue_lane closing; /* the same, of many that clients have closed together */
    size_t n_closings; /* ending connections that were queued since `reading` was empty */
    struct fair_queue_lane listing; /* requests for a list */
    /* keys and requests for Redis, by queue; see user_lane_to_redis() */
    struct fair_queue_lane **to_redis;
    size_t n_to_redis;
    /* The user's deadlines, see core/state/timers.h. */
    struct heap timers;
    struct timer next_timer;      /* the place of its earliest timer among those of all users */
    struct departure *departures; /* ended sessions that have claims, see core/events/departure.h */

    /* Sums over all its clients, see clients/peer/account.h. */
    size_t n_sessions;     /* including refused ones */
    int64_t n_connections; /* connections that count against the limit */
    int64_t n_away;        /* sessions that wait for their client to return */
    int64_t n_detached;    /* detached locks that count against the limit */
    uint64_t n_requests, n_bytes_read;
    uint64_t n_denied; /* requests and connections that were refused for a right or a limit */
    uint64_t n_delays; /* how often the user waited while others had their turns */
    int64_t delays_since_ms;
    uint32_t n_delays_since;
    int64_t must_confirm_until_ms; /* see account_must_confirm() */
    char *name;                    /* see account_name(); NULL: nobody has asked */
    struct log_limit log_limits[USER_LOGS_MAX];
    bool is_idle;             /* the user is in user_set.idle */
    int64_t idle_since_ms;    /* when the user entered user_set.idle */
    struct user *prev, *next; /* in user_set.idle */

    UT_hash_handle hh; /* in user_set.all, by id */
};

struct user_set {
    struct user *all;
    struct user *idle; /* users without sessions, the longest idle first */
    size_t bytes_max;  /* the limit for one user; may change at any time */
};

/* Returns the user with that uid and adds a reference; makes it if it is new. */
struct user *user_open(struct user_set *set, uint32_t id);
struct user *user_find(const struct user_set *set, uint32_t id); /* NULL if unknown */
/* Add a reference; remove one. */
void user_hold(struct user *user);
void user_close(struct user_set *set, struct user *user);

/* The user's lane in a queue to Redis, by the number of the queue, from 0 on. It stays until the
 * user is forgotten. */
struct fair_queue_lane *user_lane_to_redis(struct user *user, size_t number);

/* Return, increment and decrement the number of the user's requests under rule `id`. */
size_t user_quota(const struct user *user, uint32_t id);
void user_take_quota(struct user *user, uint32_t id);
void user_give_quota(struct user *user, uint32_t id);

/* Charges so many bytes to the user, and returns true, if the limit allows it. */
bool user_charge(const struct user_set *set, struct user *user, size_t n_bytes) MUST_CHECK;
/* The same without a limit, for what must be kept in any case, such as a reply. */
void user_charge_anyway(struct user *user, size_t n_bytes);
void user_discharge(struct user *user, size_t n_bytes);
/* For memory that grows and shrinks: changes its charge from *charged to n_bytes. */
void user_recharge(struct user *user, size_t *charged, size_t n_bytes);
