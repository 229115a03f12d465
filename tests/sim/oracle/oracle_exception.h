/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The exceptions to the promise. Nothing else excuses two holders of a key, a falling fencing
 * token, a grant during a rest, or a lock that is lost to another holder.
 *
 * An exception applies to the leases that it has harmed, not to their successors. So of two holders
 * the late one must lose. Only where the daemons cannot know which holder is the late one does an
 * exception apply to every lease of a key.
 *
 * A long lease must survive a failover to a replica that has confirmed it, and so must a long
 * cooldown that was requested with the lock. A daemon that restarts does not restore the rest of a
 * holder without a session that had not unlocked. A daemon that has missed the forced end of its
 * rest is excused for restoring it only until it has reconnected. If the daemons cannot restore a
 * key reliably, the exception lasts for one ttl, and covers permits above the limit while their
 * leases last.
 */

#include <stdbool.h>
#include <stdint.h>

struct daemon_note;
struct oracle;
struct tenure;

enum exception {
    EXCEPTION_NONE,

    /* These apply to the leases of one daemon, until that daemon returns (oracle_recovery.c). */
    EXCEPTION_UNKNOWN_HOLDER, /* neither Redis nor a daemon that reached it knew the daemon */
    EXCEPTION_LONG_LEASE,     /* Redis lost a long lease, and the daemon missed its window */
    EXCEPTION_LOST_REST,      /* Redis lost a rest, and the daemon missed its window */
    EXCEPTION_PLAIN_SET,      /* a program without rlockd took part in no recovery */

    /* This applies to a holder without a session whose daemon restarts before or during a data
     * loss. */
    EXCEPTION_NO_SESSION,

    /* These apply to the leases of a key that existed at the time. */
    EXCEPTION_FORCED,     /* force_unlock; without `now`, it excuses no second holder */
    EXCEPTION_CLOCK_STEP, /* Redis's clock stepped forward */

    /* These apply to all leases of a key. */
    EXCEPTION_FAST_CLOCK,    /* Redis's clock runs faster than lease.drift allows */
    EXCEPTION_MOVING_SLOT,   /* a move loses the key, and a daemon is away or Redis fails */
    EXCEPTION_CLUSTER_FLUSH, /* FLUSHALL in a cluster */
    EXCEPTION_SHARDS,        /* shards behind one address: FLUSHALL, or a stale value */
    EXCEPTION_SECOND_LOSS, /* another exception gave the key to two daemons, and both restore it */

    /* This excuses only an expiry. With Sentinels, a recovery extends no lease that can expire on
     * the former master while other daemons still use that master. */
    EXCEPTION_SENTINELS,
    N_EXCEPTIONS,
};

/* The last event that has caused an exception for a key. */
struct exception_period {
    int64_t began_at_us, until_us;
};

const char *exception_name(enum exception exception);
/* Whether a lease can be restored while another daemon has the key in Redis. */
bool exception_restores_twice(enum exception exception);

/* Begins an exception for the key, which lasts as long as the longest lease. */
void oracle_except(struct oracle *oracle, int key, enum exception exception);
/* Begins an exception for the daemon's lease or rest of the key. */
void oracle_expose(struct oracle *oracle, struct daemon_note *daemon, int key,
                   enum exception exception);
/* Begins the exception for a holder that has no record in the journal, when its daemon has ended
 * and Redis has lost data. */
void oracle_expose_abandoned(const struct oracle *oracle, struct tenure *tenure);

/* These return the exception that applies now, or EXCEPTION_NONE. */
enum exception oracle_lease_exception(const struct oracle *oracle, const struct daemon_note *daemon,
                                      int key);
enum exception oracle_tenure_exception(const struct oracle *oracle, const struct tenure *tenure);
enum exception oracle_rest_exception(const struct oracle *oracle, int key);
/* An exception for the key that has begun after that time, even if it has ended. */
enum exception oracle_exception_since(const struct oracle *oracle, int key, int64_t since_us);

/* Whether an exception that is not tied to one daemon applies to some lease of the key. */
bool oracle_is_excepted(const struct oracle *oracle, int key);
/* How long the effects of an event can last: the longest lease, or the gain of a fast clock. */
int64_t oracle_bound_us(const struct oracle *oracle);
