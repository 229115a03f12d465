/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * --any: finds free members of a pool, for `run`, `hold` and `take`. The caller locks them as it
 * locks any other keys, without waiting, so the result is an ordinary lock:
 *
 *     pool_open() --> pool_choose() --> the caller's attempt -- granted --> pool_close()
 *                          ^                     |
 *                          '--- pool_on_refusal() '
 *
 * The pool has a connection of its own, without a session. On it, a request waits for its turn
 * (pool_queue.h), and then makes a pass over the members (pool_search.h) every 100 ms. If the
 * daemon restarts, the pool reconnects and joins the queue again.
 */

#include "proto/cli/acquire/pool_queue.h"
#include "proto/cli/acquire/pool_search.h"
#include "proto/cli/acquire/retry.h"
#include "proto/cli/base/args.h"
#include "proto/cli/process/signals.h"

/*
 *              connected          a pass is due, and the queue allows it
 *     AWAY <--------------> PAUSED <----------------------------------> SEARCHING
 *           the connection             the pass has found too few
 *           has ended
 *
 * Each state leads to FAILED at the end of the wait, or after a permanent error.
 */
enum pool_state { POOL_AWAY = 1, POOL_PAUSED, POOL_SEARCHING, POOL_FAILED };

struct pool {
    /* The caller sets these members, and leaves the others 0. */
    const struct args *args;     /* its `operand` is the pool's key */
    const struct retry *retry;   /* has the beginning of the wait, and the limits for outages */
    struct signals *signals;     /* that end the wait */
    struct rlock_client *client; /* the pool takes this connection over; later NULL: none */
    bool reports_conflict;       /* a failure is also printed if the members are locked */

    enum pool_state state;
    int timer_fd;
    size_t n_wanted; /* members to acquire; 0: --nested has found enough under outer locks */
    bool uses_queue;
    struct pool_queue queue;
    struct pool_search search;
    int64_t until_ms;        /* the end of the wait for members that are locked */
    int64_t pass_at_ms;      /* when the next pass is due */
    int64_t connect_at_ms;   /* AWAY: when to connect */
    int64_t report_at_ms;    /* when to print what the request waits for */
    int64_t away_since_ms;   /* when the connection was lost; 0: the daemon has replied since */
    int64_t heard_at_ms;     /* when the daemon last replied, or owed no reply */
    bool is_daemon_stopping; /* it has refused a request on this connection for that reason */
    int n_limit_errors;      /* passes in a row that a limit of the daemon has ended */
    char reason[TEXT_HOLDER_CAP]; /* why the last pass has failed; "": no pass has ended */
    /* Why it is unknown whether enough members are free; code 0: too few are. */
    struct rlock_error failure;
};

/* Returns 0, or an exit status after a message. The caller calls pool_close() in both cases. */
int pool_open(struct pool *pool);
/* Waits until enough members look free, and stores their keys in `wanted`. False: the wait is over,
 * and *ret_status is set. */
bool pool_choose(struct pool *pool, struct args *wanted, int *ret_status);
/* Reports that the attempt for the keys in `wanted` has failed. pool_choose() then goes on, or
 * prints the error. */
void pool_on_refusal(struct pool *pool, const struct args *wanted, const struct rlock_error *error);
/* Sets $RLOCK_SLOT to the names of the members in `wanted`, and of the members that --nested
 * reuses. False: no memory. */
bool pool_set_environment(const struct pool *pool, const struct args *wanted);
/* Lets the next waiter search. */
void pool_close(struct pool *pool);
