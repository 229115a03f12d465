/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets a scheduled job wait out a short outage. With --at-least, -n means "do not wait for a
 * holder": while Redis or the daemon is unavailable, `run`, `hold` and `take` retry silently, for
 * up to a minute and for at most half of the --at-least time.
 *
 *                            granted, a holder, or a permanent error
 *     connect --> attempt ------------------------------------------> end
 *                  ^   |                                               ^
 *                  |   | any other failure                             |
 *                  '- pause ---------------- the time is over ---------'
 *
 * An attempt without a reply might have locked the key in Redis. All other hosts are then refused
 * and skip the job, so this host must be the one that runs it. Two rules ensure that:
 *
 *   - A refusal counts only if `inspect` confirms a holder or a cooldown. The key might have been
 *     taken by an attempt of this host that the daemon is about to undo. After a failure, a holder
 *     of one of several keys counts only if it stays.
 *   - A request without a reply is not withdrawn before the time is over. The daemon might have
 *     granted it, and releasing that lock would begin the cooldown.
 *
 * With --once-per, the limit is 90 seconds, and the retries end with the period at the latest. A
 * standby (-w) retries for its whole time, and also after a refusal, unless the key stays locked
 * until the period ends.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/rlock.h"
#include "proto/wire/period.h"

#include <jansson.h>

struct retry {
    const struct args *args;
    int64_t begun_at_ms;
    int64_t until_ms;     /* the last attempt begins at this instant */
    struct period period; /* of --once-per, by clock_now_ms(); without that option, it never ends */
    bool has_said_standby; /* --verbose has reported the standby */
    unsigned n_pauses;
    int64_t absent_since_ms;    /* the first failure to connect in a row; 0: none */
    int64_t refused_since_ms;   /* the first refusal of several keys since `failure`; 0: none */
    bool has_lost_daemon;       /* a connection has broken; the caller can set it, too */
    struct rlock_error failure; /* the last temporary error of a request; code 0: none */
};

/* Whether the options ask for retries. If not, retry_plan() never plans one. */
bool retry_is_wanted(const struct args *args);
struct retry retry_begin(const struct args *args);

/* Whether the error is that of an outage, which can end without an administrator. */
bool retry_is_temporary(const struct rlock_error *error);

/* Whether the period of --once-per has ended, so that no further attempt is allowed. */
bool retry_is_period_over(const struct retry *retry);

/* The rest of the key's cooldown, according to `inspect`; 0: it has none, or that is unknown. */
int64_t retry_find_cooldown_ms(const struct retry *retry, const json_t *lock);

/* When to give up on a daemon that has not been running since `since_ms`. */
int64_t retry_daemon_until_ms(const struct retry *retry, int64_t since_ms);

/* For a command with retries: closes *client, connects anew, and checks that the daemon supports
 * the options. `what` begins the error message. Returns 0, or an exit status after a message. The
 * caller closes *client in both cases. */
int retry_connect(struct retry *retry, struct rlock_client **client, const char *what);

/*
 * Decides what follows a failed attempt, and returns when the next one is due. CLOCK_NEVER_MS: the
 * caller is to report `error`, which this function replaces if it would be misleading. `client` is
 * NULL after a failure to connect. Not to be called from an event function.
 */
int64_t retry_plan(struct retry *retry, struct rlock_client *client, struct rlock_error *error);
/* Waits until that instant, for a caller that does not handle signals. */
void retry_sleep(int64_t until_ms);
