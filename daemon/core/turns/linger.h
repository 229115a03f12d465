/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps an unused lease for a moment, so that the next local lock needs no trip to Redis.
 *
 * The lease is renewed meanwhile. It is given up at once when another host asks for the key, even
 * if that host only tries without waiting. Such a host must know that a response is worth waiting
 * for (tries.h), so a lease's value in Redis says whether the lease can linger. That is decided
 * when it is acquired, and no other lease lingers.
 *
 * After another host has recalled a lease, the key does not linger for 250 ms.
 *
 * The settings say how long a lease lingers. With LINGER_AUTO, it depends on the key: one that is
 * taken again and again is kept for a few of its usual pauses, from 25 to 100 ms. A key that is
 * taken only now and then is not kept for its next use. Neither is a key on which the daemon has
 * noticed another program, because such a program cannot recall a lease.
 *
 * The unlock of a lingering lease is answered at once. The unlock of a fresh lease, one that Redis
 * has just confirmed, can get an early reply: the lease is released, but the reply does not wait
 * for Redis. Until Redis has executed the release, other hosts see a lease that lingers. An early
 * reply cannot report that the key was deleted or overwritten, so not every holder accepts one.
 *
 * The daemon still learns of such a loss, from the release or the next renewal, and reports it with
 * FX_LOST_LATE. The usual cause is a program that keeps its data under the name of its lock, and so
 * loses each of its locks. Its next unlocks therefore have `must_confirm` (clients/peer/account.h).
 *
 * On a busy host, the leases with an early reply linger until a joint release, so that one call of
 * a script releases them all. The host is busy if two early replies are less than 10 ms apart:
 *
 *      early replies    a     b  c    d   e                          f
 *                       |     |<--- 10 ms --->|                      |
 *      releases         a                     b c d e                f
 */

#include "daemon/core/state/state.h"

/* The longest wait for a joint release. */
enum { LINGER_JOINT_RELEASE_MS = 10 };

/* Whether a lease that is acquired now is allowed to linger later. */
bool linger_is_possible(const struct broker *broker, const struct lease *lease);

/* Whether the lease stays, although it is HELD without a grant and nobody here waits for its key.
 * Called each time that the key is settled. */
bool linger_stays(struct broker *broker, struct key *key);

/* Records that Redis has confirmed the lease just now. */
void linger_on_confirmed(const struct broker *broker, struct lease *lease,
                         const struct ev_outcome *outcome);

/* Whether the holder of this grant accepts an early reply to its unlock. */
bool linger_accepts_early_reply(const struct claim *grant, const struct ev_unlock *unlock);

/* Whether the unlocks of a lease that is about to be released can be answered before the
 * release. */
bool linger_allows_early_reply(const struct broker *broker, const struct lease *lease);

/* Records that the grant is being unlocked. */
void linger_on_unlock(const struct claim *grant);
/* Whether the last holder was told of a successful unlock that Redis has not checked yet. */
bool linger_is_unchecked(const struct lease *lease);
/* No later answer of Redis says anything about the last holder. */
void linger_end_check(struct lease *lease);
/* A roll call has shown that the lease was deleted or overwritten. */
void linger_on_lost(struct broker *broker, struct lease *lease);

/* The lease is used again, or ends. Does nothing if it does not linger. */
void linger_end(struct broker *broker, struct lease *lease);
