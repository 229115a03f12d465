/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests in flight: sent, but without a reply yet. A flight may outlive its lock. Then no event
 * reports the reply, and a granted lock is unlocked.
 *
 * A request that is sent again has another id, so that a late reply to the earlier one is
 * recognized:
 *
 *     id:  [ number of the request | how often it was sent again ]
 */

#include "proto/rlock.h"

#include <jansson.h>

/* If there is no memory for an element, its hh.tbl is NULL; the process goes on. */
#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

/* The replies that a blocking call waits for: one for each key of its lock. Lives on the caller's
 * stack. */
struct flight_wait {
    size_t n_left;            /* replies that are still to come */
    json_t *result;           /* of the last reply, owned; NULL after an error */
    struct rlock_error error; /* the first error */
};

enum flight_kind {
    FLIGHT_LOCK = 1,
    FLIGHT_UNLOCK,
    FLIGHT_REFRESH,
    FLIGHT_INSPECT, /* of a lock's key, to learn how long the lock is valid */
    FLIGHT_CALL,
    FLIGHT_FORGOTTEN, /* the call has timed out; the reply is ignored */
    FLIGHT_WITHDRAWN, /* a call for a lock has timed out; a grant is given back */
};

struct flight {
    enum flight_kind kind;
    int64_t number, n_sent;
    int64_t sent_at_ms;
    int64_t ttl_ms;           /* of a refresh: the new ttl; 0: unchanged */
    bool is_cut;              /* the connection broke before the reply */
    struct rlock *lock;       /* NULL: none, or it was freed */
    struct flight *next;      /* the next request of the same lock */
    struct flight_wait *wait; /* NULL: an event tells the outcome */
    UT_hash_handle hh;        /* by number, in the order of asking */
};

/* All zero: empty. */
struct flights {
    struct flight *all;
    int64_t last_number;
};

void flight_free_all(struct flights *flights);

/* Adds a request that is about to be sent; NULL: no memory. `lock` and `wait` may be NULL. */
struct flight *flight_add(struct flights *flights, enum flight_kind kind, struct rlock *lock,
                          struct flight_wait *wait);
/* NULL: there is none with that id. */
struct flight *flight_find(const struct flights *flights, int64_t id);
/* The lock's request of that kind; NULL: there is none. */
struct flight *flight_of(const struct rlock *lock, enum flight_kind kind);
int64_t flight_id(const struct flight *flight);
/* Gives the request a new id, since it is sent again. */
int64_t flight_renew(struct flight *flight);
/* Removes a request whose reply has come, or that was not sent. Returns a copy of it. */
struct flight flight_remove(struct flights *flights, struct flight *flight);

/* The call has timed out: events report the replies about locks, and others are ignored. */
void flight_unwait(struct flights *flights, const struct flight_wait *wait);
/* Detaches all requests in flight from a lock that is about to be freed. Blocking calls still get
 * their replies. */
void flight_detach_all(struct rlock *lock);
