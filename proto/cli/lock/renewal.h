/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The renewals that `rlock run` and `rlock hold` request, and their ttl. The daemon renews a lease
 * after a third of its ttl. rlock requests a renewal with each ping (lock_holder.h), because the
 * later the last renewal, the longer the outage that the command survives.
 *
 * Without --ttl, a scheduled job gets the long ttl of proto/wire/job_ttl.h. A command that waits
 * for its lock does not, even with a cooldown: other hosts then wait, too, and one of them would
 * get the key after a data loss in Redis, while the command still works without its daemon.
 */

#include "proto/rlock.h"

struct renewal {
    int64_t usual_ttl_ms;    /* the ttl of the grant */
    int64_t long_ttl_ms;     /* the ttl while enough of the cooldown is left; 0: the ttl is fixed */
    int64_t cooldown_end_ms; /* the key stays locked at least until then */
    int64_t asked_ttl_ms;    /* the ttl that was last requested */
    /* The limit of the lock's validity while a shorter ttl is unconfirmed; or CLOCK_NEVER_MS. */
    int64_t sure_until_ms;
    bool is_pending; /* a request has no reply yet */
};

/* Prepares the renewals of a lock that was requested with these options, at that time. */
struct renewal renewal_begin(const struct rlock_options *options, int64_t sent_at_ms,
                             const struct rlock_grant *grant, bool is_job);

/* Whether the lock is to get another ttl than the one that the daemon has confirmed. */
bool renewal_changes_ttl(const struct renewal *renewal, const struct rlock *lock);
/* Requests a renewal, unless one is pending. This can lower `sure_until_ms`. */
void renewal_request(struct renewal *renewal, struct rlock *lock);
/* Requests a renewal with at least this ttl, which then stays fixed. */
void renewal_raise_ttl(struct renewal *renewal, struct rlock *lock, int64_t ttl_ms);
/* Handles RLOCK_EVENT_REFRESHED. `error` is NULL after a success. */
void renewal_on_reply(struct renewal *renewal, const struct rlock_error *error);
