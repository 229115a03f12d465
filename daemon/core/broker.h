/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The interface of the core, which makes every decision of the daemon as a function of events and
 * time.
 *
 * The broker knows keys, claims, grants and leases. It does no I/O, reads no clock and draws no
 * random numbers, so a test or a simulator can replace the rest of the world. The caller
 *
 *     1. fills an event, with the time at which it handles it,
 *     2. calls broker_step() and carries out the effects in their order,
 *     3. calls again with EV_TIME when broker_deadline() has come; early or late does no harm.
 *
 * Each step first settles whatever has run out by the event's now_ms: nothing is granted, renewed
 * or given back on a lease that is over. Time never goes back: an event's now_ms is at least that
 * of the event before.
 */

#include "daemon/core/effect.h"
#include "daemon/core/event.h"

struct broker;
struct claim;
struct session_claims;
struct key;
struct key_table;
struct stats;
struct user_set;

/* `users` and `stats` are borrowed for the broker's life. */
struct broker *broker_new(const struct broker_settings *settings, struct user_set *users,
                          struct stats *stats);
struct broker *broker_free(struct broker *broker); /* returns NULL */

/* Sets the function that knows the route of a key, a number from ROUTE_ID_MIN on. It is called for
 * each new key, for each attempt, and for all keys at EV_ROUTED, and must not call the broker. It
 * also reports when the key's slot was last seen to move, or 0. Without it there is one route. */
void broker_use_routes(struct broker *broker,
                       uint32_t (*ask_route)(void *ctx, const char *key, size_t key_len,
                                             int64_t *ret_moved_at_ms),
                       void *ctx);

const struct effects *broker_step(struct broker *broker, const struct event *event);

/* When the next EV_TIME is due; DEADLINE_NEVER: none is. */
int64_t broker_deadline(const struct broker *broker);

/* Read access for the status methods. Keys come in no particular order; NULL is the end. */
const struct key *broker_find(const struct broker *broker, const char *name, size_t name_len);
const struct key *broker_next(const struct broker *broker, const struct key *after);
const struct key_table *broker_keys(const struct broker *broker);

/* A lock of a named session. */
struct broker_lock {
    struct fx_grant grants[MULTI_LOCK_KEYS_MAX]; /* in the order of the keys' names */
    size_t n_grants;
    bool is_at_risk;    /* any of its keys is at risk */
    enum ending ending; /* why it is not held */
};

/* Whether the session has a lock with this id, in any state. */
bool broker_has_lock(const struct broker *broker, uint64_t session_id, uint64_t lock_id);
/* Returns false, and sets only `ending`, unless all keys of the lock are held. The names of the
 * keys are valid until the next step. */
bool broker_describe_lock(const struct broker *broker, uint64_t session_id, uint64_t lock_id,
                          struct broker_lock *ret);

/* When the oldest grant of this host began; DEADLINE_NEVER: there is none. */
int64_t broker_oldest_grant_at(struct broker *broker);
/* Like broker_oldest_grant_at(), for the grants that are expected to end soon. */
int64_t broker_oldest_task_at(struct broker *broker);

size_t broker_count_held(const struct broker *broker, uint64_t session_id);
/* When the session can end without cutting a lock short: DEADLINE_NEVER while it holds a lock or
 * waits for one, else when its last revoked grant expires, and 0 if it has no claim. */
int64_t broker_needs_session_until(const struct broker *broker, uint64_t session_id);
/* The latest validity that the session's client can have been told until `now_ms`; 0 if it has no
 * grant. The broker need not know the time yet. */
int64_t broker_session_valid_until(const struct broker *broker, uint64_t session_id,
                                   int64_t now_ms);
const struct session_claims *broker_find_session(const struct broker *broker, uint64_t session_id);

/* Whether this session, or any, has ended and still has claims. The next steps end those claims
 * (departure.h). */
bool broker_is_departing(const struct broker *broker, uint64_t session_id);
bool broker_has_departures(const struct broker *broker);

/* Whether the daemon may stop after EV_STOP: no lock is held, waited for or being given back,
 * except those that outlive the daemon. */
bool broker_is_idle(const struct broker *broker);

/* Checks every invariant of the data structures with assert, for tests (invariants.c). Visits
 * everything. */
void broker_check_invariants(const struct broker *broker);
