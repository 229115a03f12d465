/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests in flight: those without a reply so far. A flight keeps its line, to send it again after
 * a reconnect. It names its lock by id, and can outlive it.
 */

#include "proto/client/lock.h"

#include <jansson.h>

/* The reply that a blocking call waits for. It lives on the caller's stack, and begins all zero. */
struct flight_wait {
    struct flight *flight;    /* NULL: the wait is over */
    json_t *result;           /* of a call that has succeeded; owned */
    struct rlock_error error; /* code 0: none */
};

enum flight_kind {
    /* The first three have the id of their lock. */
    FLIGHT_LOCK = 1,
    FLIGHT_DEFERRED, /* a ping in the place of `lock`: see claim_begin() */
    FLIGHT_CONFIRM,  /* asks until when a held lock is valid */
    FLIGHT_UNLOCK,
    FLIGHT_REFRESH,
    FLIGHT_CALL,     /* any method, with the program's own parameters */
    FLIGHT_RAW_LOCK, /* such a call of `lock` or `try_lock` */
};

struct flight {
    int64_t id;
    enum flight_kind kind;
    int64_t lock_id;          /* the lock that gets the outcome; 0: none */
    int64_t sent_at_ms;       /* 0: the request has not been sent yet */
    int n_writes;             /* on how many connections it has been written */
    int64_t ttl_ms;           /* of the lock that a FLIGHT_UNLOCK ends; otherwise 0 */
    int64_t lease_ms;         /* due_lease_ms() of that lock; 0 once leave.c has waited that long */
    int64_t block_ms;         /* due_block_ms() of that lock; 0 once leave.c has waited that long */
    bool is_abandoned;        /* the program is not told the outcome */
    struct flight_wait *wait; /* NULL: an event reports the outcome */
    UT_hash_handle hh;
    size_t len;
    const char *line; /* it follows the struct */
};

/* All zero: empty. */
struct flights {
    struct flight *all; /* by id, in the order of asking */
    int64_t last_id;
    size_t n_confirms; /* flights of the kind FLIGHT_CONFIRM */
};

/* Adds a copy of `model` and its line. NULL: no memory. */
struct flight *flight_add(struct flights *flights, const struct flight *model);
/* NULL: there is none with that id. */
struct flight *flight_find(const struct flights *flights, int64_t id);
void flight_remove(struct flights *flights, struct flight *flight);

/* The longest ttl among the unlocks in flight: for that long, a daemon that starts can have one of
 * their locks. */
int64_t flight_longest_ttl_ms(const struct flights *flights);

/* The longest lease_ms among the unlocks in flight. */
int64_t flight_longest_lease_ms(const struct flights *flights);
/* The longest block_ms among the unlocks in flight. */
int64_t flight_longest_block_ms(const struct flights *flights);

/* Sets the blocking call that waits for the flight's reply; NULL ends the wait. */
void flight_set_wait(struct flight *flight, struct flight_wait *wait);
