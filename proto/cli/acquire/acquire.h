/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The loop in which `run`, `hold` and `take` acquire a lock.
 *
 *     CONNECT --> CHOOSE --> ASK --> WAIT --> GRANTED | FAILED
 *        ^                            |
 *        '---------- PAUSE <----------'
 *
 * The other states also lead to PAUSE if the daemon is absent, and to FAILED. There are three ways
 * through the loop:
 *
 *   - A plain request waits in the daemon's queue, so it is sent once. librlock resumes it after a
 *     restart of the daemon; only `take`, which has no session, sends it again.
 *   - A scheduled job (schedule.h) repeats a request that does not wait, during an outage, or while
 *     it outwaits a holder. With --once-per, the loop acquires only the job's key.
 *   - A pool (--any) also repeats requests that do not wait. In CHOOSE, it waits for free members,
 *     on a connection of its own.
 */

#include "proto/cli/acquire/job_report.h"
#include "proto/cli/acquire/pool.h"
#include "proto/cli/acquire/refusal.h"
#include "proto/cli/acquire/request.h"
#include "proto/cli/acquire/standby.h"

enum acquire_state {
    ACQUIRE_CONNECT = 0, /* connects, unless there is a connection */
    ACQUIRE_CHOOSE,      /* waits until the request can be made: pool.h */
    ACQUIRE_ASK,         /* sends the request: request.h */
    ACQUIRE_WAIT,        /* waits for the daemon's decision */
    ACQUIRE_PAUSE,       /* waits for the next attempt: retry.h, standby.h */
    ACQUIRE_GRANTED,     /* with REQUEST_NONE, --nested has found these keys under outer locks */
    ACQUIRE_FAILED,      /* the reason has been printed: refusal.h */
};

struct acquire {
    /* The caller sets these four members, and leaves the others 0. */
    struct args *args;       /* its keys are replaced by the acquired ones */
    struct link *link;       /* closed at first; its event function calls acquire_on_event() */
    struct signals *signals; /* with `fd` -1; for `run` and `hold`, the loop takes them over */
    struct job_report *job;

    enum acquire_state state;
    int status;       /* the exit status in the state FAILED */
    bool is_prepared; /* outer locks have been checked */
    struct retry retry;
    struct standby standby;
    struct pool pool;
    struct request request;
    struct refusal_wait wait;
    struct rlock_error failure; /* why the last attempt has failed */
    int64_t pause_until_ms;
    struct args further; /* the keys of -K beside --once-per; `operand` NULL: there are none */
};

/* Runs the loop. False: there is no lock, and `status` is set. */
bool acquire_run(struct acquire *acquire);
/* `ctx` is the struct acquire. */
void acquire_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx);

/* After acquire_run(): whether --once-per has left keys of -K for a second lock. The caller waits
 * for that lock itself, because it must supervise the job's lock meanwhile (further_keys.h). */
bool acquire_has_further_keys(const struct acquire *acquire);
/* Requests these keys. `args`, `request` and `wait` belong to that request from here on. */
void acquire_ask_further(struct acquire *acquire);
/* Handles signals and the outcome of that request. Returns WAIT, GRANTED or FAILED. */
enum acquire_state acquire_check_further(struct acquire *acquire);

/* With --verbose, reports the grant. `waited_ms` is the wait of the last request. */
void acquire_report_grant(const struct acquire *acquire, int64_t waited_ms, int64_t fence);
