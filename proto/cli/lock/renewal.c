/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/renewal.h"

#include "proto/cli/base/clock.h"
#include "proto/wire/job_ttl.h"

enum { RENEWAL_SURE_PERCENT = 75 }; /* of a time in Redis, with the largest lease.drift */

/* With --on-success, the request has no cooldown: a standby is to take over from a dead host. */
struct renewal renewal_begin(const struct rlock_options *options, int64_t sent_at_ms,
                             const struct rlock_grant *grant, bool is_job)
{
    struct renewal renewal = {.usual_ttl_ms = grant->ttl_ms,
                              .asked_ttl_ms = grant->ttl_ms,
                              .cooldown_end_ms =
                                  sent_at_ms + grant->waited_ms + options->at_least_ms,
                              .sure_until_ms = CLOCK_NEVER_MS};
    if (is_job && options->ttl_ms <= 0) {
        renewal.long_ttl_ms = job_ttl_for_cooldown(options->at_least_ms);
    }
    return renewal;
}

static int64_t renewal_choose_ttl(const struct renewal *renewal)
{
    int64_t left_ms = renewal->cooldown_end_ms - clock_now_ms();
    int64_t ttl_ms = job_ttl_for_renewal(renewal->long_ttl_ms, left_ms, LONG_TTL_MS);
    return clock_later(ttl_ms, renewal->usual_ttl_ms);
}

/* After a failed request, the daemon might have either ttl. */
bool renewal_changes_ttl(const struct renewal *renewal, const struct rlock *lock)
{
    int64_t ttl_ms = renewal_choose_ttl(renewal);
    return renewal->long_ttl_ms != 0 &&
           (ttl_ms != renewal->asked_ttl_ms || ttl_ms != rlock_grant(lock).ttl_ms);
}

static void renewal_request_ttl(struct renewal *renewal, struct rlock *lock, int64_t ttl_ms)
{
    renewal->asked_ttl_ms = ttl_ms;
    renewal->is_pending = rlock_refresh_start(lock, ttl_ms) == 0;
}

/* The lease can outlast the cooldown if the daemon has renewed it with an outdated ttl, as after a
 * restart. The next ttl then frees the key earlier, even if no reply arrives. */
static void renewal_limit_validity(struct renewal *renewal, const struct rlock *lock,
                                   int64_t next_ttl_ms)
{
    int64_t now_ms = clock_now_ms();
    int64_t locked_ms = clock_later(next_ttl_ms, renewal->cooldown_end_ms - now_ms);
    if (rlock_grant(lock).valid_until_ms > now_ms + locked_ms) {
        renewal->sure_until_ms =
            clock_earlier(renewal->sure_until_ms, now_ms + locked_ms * RENEWAL_SURE_PERCENT / 100);
    }
}

static bool renewal_is_useful(const struct rlock *lock)
{
    /* The daemon is retrying already. */
    if (rlock_state(lock) == RLOCK_AT_RISK) {
        return false;
    }
    /* A renewal adds nothing to a validity of a whole ttl. */
    struct rlock_grant grant = rlock_grant(lock);
    return grant.valid_until_ms < clock_now_ms() + grant.ttl_ms;
}

void renewal_request(struct renewal *renewal, struct rlock *lock)
{
    if (renewal->is_pending) {
        return;
    }
    if (renewal_changes_ttl(renewal, lock)) {
        int64_t ttl_ms = renewal_choose_ttl(renewal);
        renewal_limit_validity(renewal, lock, ttl_ms);
        renewal_request_ttl(renewal, lock, ttl_ms);
    } else if (renewal_is_useful(lock)) {
        renewal->is_pending = rlock_refresh_start(lock, /* ttl_ms= */ 0) == 0;
    }
}

void renewal_raise_ttl(struct renewal *renewal, struct rlock *lock, int64_t ttl_ms)
{
    renewal->long_ttl_ms = 0;
    renewal_request_ttl(renewal, lock, clock_later(ttl_ms, renewal->asked_ttl_ms));
}

void renewal_on_reply(struct renewal *renewal, const struct rlock_error *error)
{
    renewal->is_pending = false;
    if (error == NULL) {
        renewal->sure_until_ms = CLOCK_NEVER_MS;
    } else if (error->code == RLOCK_E_DENIED) { /* by max_ttl in [acl] */
        renewal->long_ttl_ms = clock_earlier(renewal->long_ttl_ms, renewal->usual_ttl_ms);
        renewal->asked_ttl_ms = renewal->usual_ttl_ms;
    }
}
