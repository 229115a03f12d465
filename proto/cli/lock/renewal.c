/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/renewal.h"

#include "proto/cli/base/clock.h"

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

void renewal_request(struct renewal *renewal, struct rlock *lock, int64_t ttl_ms)
{
    if (ttl_ms != 0 || (!renewal->is_pending && renewal_is_useful(lock))) {
        renewal->is_pending = rlock_refresh_start(lock, ttl_ms) == 0;
    }
}
