/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * --any: finds free members of a pool, for `run`, `hold` and `take`. The caller locks them as it
 * locks any other keys, without waiting, so the result is an ordinary lock.
 *
 * The pool has a connection of its own, without a session. On it, a request waits for its turn
 * (pool_queue.h), and then makes a pass over the members (pool_search.h) every 100 ms. If the
 * daemon restarts, the request joins the queue again.
 *
 * Waiters for the pool do not wait for a member's key, so --yield does not report them to a holder.
 */

#include "proto/cli/acquire/pool_queue.h"
#include "proto/cli/acquire/pool_search.h"
#include "proto/cli/acquire/retry.h"

/*
 *           connected          a pass is due               enough members look free
 *     AWAY ----------> PAUSED <--------------> SEARCHING <--------------------------> CHOSEN
 *                              too few are free              the attempt is refused
 *
 * Each state leads to FAILED at the end of the wait, or after a permanent error.
 */
enum pool_state { POOL_AWAY = 0, POOL_PAUSED, POOL_SEARCHING, POOL_CHOSEN, POOL_FAILED };

struct pool {
    /* The caller sets these members, and leaves the others 0. */
    struct args args;          /* its `operand` is the pool's key */
    const struct retry *retry; /* has the end of the wait, and the limit for outages */
    struct link link;          /* the caller connects it, and waits for it */

    enum pool_state state;
    size_t n_wanted; /* members to acquire; 0: --nested has found enough under outer locks */
    bool uses_queue;
    bool is_ttl_checked;
    struct pool_queue queue;
    struct pool_search search;
    int64_t pass_at_ms;           /* when the next pass is due */
    int64_t report_at_ms;         /* when to print what the request waits for */
    int n_limit_errors;           /* passes in a row that a limit of the daemon has ended */
    char reason[TEXT_HOLDER_CAP]; /* why the last pass has failed; "": no pass has ended */
    struct rlock_error failure;   /* the error to report in the state FAILED */
};

/* Checks the request on the first connection. Returns 0, or an exit status after a message. */
int pool_prepare(struct pool *pool);
/* Does what is due, and returns when to call it again. In the state CHOSEN, it has stored the keys
 * of the members in `wanted`. */
int64_t pool_choose(struct pool *pool, struct args *wanted);
void pool_on_event(struct pool *pool, const struct rlock_event *event);
/* Reports that the attempt has failed because of that member. */
void pool_on_refusal(struct pool *pool, const char *key, const struct rlock_error *error);
/* Sets $RLOCK_SLOT to the names of the members in `wanted`, and of the members that --nested
 * reuses. False: no memory. */
bool pool_set_environment(const struct pool *pool, const struct args *wanted);
/* Lets the next waiter search. */
void pool_disconnect(struct pool *pool);
/* The same because the daemon is absent, which it reports as the reason for the wait. */
void pool_lose_daemon(struct pool *pool);
