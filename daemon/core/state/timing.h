/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The life of a lease on a time line: when to renew, warn and give up. All instants follow from one
 * confirmed command: the time just before it was sent, and the ttl that it carried. With ttl 120 s,
 * drift 1% and renew_fraction 3:
 *
 *      0 ms     sent_at        the clock was read, then the command left
 *   30 - 40 s   renew_at       a third of the ttl, less up to a quarter of that, which spreads the
 *                              leases; rounded down to a tick, so that many leave in one command
 *   72.0 s      risk_at        60%: no grant on it from here on, and its holder is told
 *  118.648 s    lost_at        the holder is told that it is over, a moment before ...
 *  118.798 s    valid_until    sent_at + ttl - (1% + 2 ms): nobody may believe in it from here on
 *  120.0 s                     Redis can drop the key at the earliest
 *  121.2 s      gone_at        Redis has dropped it, whichever clock is the slower one
 *
 * If Redis gets a command later than it was sent, the key only lives longer than this line says.
 *
 * An outage can begin just before renew_at, so a lock survives the time from there to lost_at, less
 * the time to reconnect. That is 76 s without Redis, to which the daemon reconnects within two
 * seconds, and 78 s without the daemon, to which clients reconnect within half a second.
 */

#include <stdint.h>

struct broker_settings;

struct lease_times {
    int64_t sent_at_ms; /* the last confirmed command */
    int64_t ttl_ms;     /* its ttl */
    int64_t renew_at_ms;
    int64_t risk_at_ms;
    int64_t lost_at_ms;
    int64_t valid_until_ms;
    int64_t gone_at_ms;
};

static inline int64_t timing_min(int64_t a_ms, int64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static inline int64_t timing_max(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* `spread` is any number that belongs to the lease. It decides where in the window its renewals
 * are. */
struct lease_times timing_confirmed(const struct broker_settings *settings, int64_t sent_at_ms,
                                    int64_t ttl_ms, uint64_t spread);

/* Redis keeps the key for longer than its ttl: until the rest after a loss is over. */
void timing_add_rest(const struct broker_settings *settings, struct lease_times *times);

/* Adds another confirmation. Redis only lengthens the expiry, so the later of two times counts,
 * whatever ttl the commands had. But the next renewal follows from the newer command alone. */
void timing_extend(struct lease_times *times, const struct lease_times *with);

/* Redis may be about to set an earlier expiry: the earlier of two times counts. The
 * confirmed ttl stays. */
void timing_curtail(struct lease_times *times, const struct lease_times *by);

/* Until when a lease is certain that Redis sets at from_ms or later. */
int64_t timing_sure_until(const struct broker_settings *settings, int64_t from_ms, int64_t ttl_ms);

/* The ttl for a command that is sent at from_ms, if the lease must last until until_ms. */
int64_t timing_ttl_until(const struct broker_settings *settings, int64_t from_ms, int64_t until_ms);

/* How long before the end of a lock its holder is told, so that it knows in time. */
int64_t timing_lead(int64_t ttl_ms);

/* How long a renewal may take before it is sent again. */
int64_t timing_renew_timeout(const struct broker_settings *settings, int64_t ttl_ms);

/* How long to wait before the next try when Redis could not execute a command. */
int64_t timing_renew_pause(int64_t ttl_ms);
