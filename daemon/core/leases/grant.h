/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Starts and ends grants: the claims that hold a key now. Grants stand on the key's lease, which is
 * HELD.
 */

#include "daemon/core/state/state.h"

/* The claim at the head of the queue becomes a grant, with the lease's next fence. */
void grant_head(struct broker *broker, struct key *key);
/* Lets the grant count as held from now on. */
void grant_restart_age(struct broker *broker, struct claim *grant);

/*
 * A grant ends, or is taken away, and that is remembered as `ending`:
 *
 *     RELEASED                    given back, or its session has gone: nobody is told
 *     MAX_HOLD, TTL, FORCED,      its holder is told `lost`. It stays, as REVOKED or CLOSING: no
 *     SHUTDOWN                    other claim gets the key until the holder has responded, or the
 *                                 lease has ended
 *     EXPIRED, TAKEN, DELETED     the lease is over: its holder is told `lost`, unless it has been
 *
 * A grant that was taken away already is freed, whatever the ending. An orphan always ends as
 * RELEASED, because its session has ended first.
 */
void grant_end(struct broker *broker, struct claim *grant, enum ending ending);

/* Keeps an exclusive key locked after the grant's end, until that time at least. */
void grant_set_cooldown(const struct broker *broker, const struct claim *grant, int64_t until_ms);
/* Cancels the cooldown that has begun with the grant, because no work was done under it. The caller
 * then ends the grant. A claim that is not a reported grant has no cooldown yet. */
void grant_drop_cooldown(const struct claim *grant);

/* Ends all grants, in the order in which they were granted, since their lease is over. */
void grant_end_all(struct broker *broker, struct key *key, enum ending ending);

/* An administrator takes the lease away, unless it is NULL or over. Its holders are told that it is
 * lost. It is not renewed any more, and is given back when they have ended. */
void grant_revoke_all(struct broker *broker, struct lease *lease);

/* The grant ends by itself after max_hold_ms from now on; FOREVER: never. */
void grant_set_hold(const struct broker *broker, struct claim *grant, int64_t max_hold_ms);
/* Computes from the grant's terms when it ends by itself. If several keys were asked for together,
 * this is done when all are granted. */
void grant_set_bounds(struct broker *broker, struct claim *grant);

/* Call this after changing a grant's terms, note or deadlines: it updates the journal and the key's
 * next deadline, and touches the key. */
void grant_changed(struct broker *broker, struct claim *grant);

/* Ends the grants whose time is over, and warns holders if the lease is at risk. */
void grant_settle_all(struct broker *broker, struct key *key);

/* Tells holders that have asked for it when somebody begins to wait for the key, here or on another
 * host, while nobody did before. A request that makes only one attempt does not wait. */
void grant_tell_wanted(struct broker *broker, struct key *key);

/* Redis has confirmed a renewal. A holder that was warned is told that the lock is safe again. If
 * it is the renewal under way (is_current), requests that wait for it are answered. */
void grant_confirmed(struct broker *broker, struct claim *grant, const struct ev_outcome *outcome,
                     bool is_current);

/* A refresh sets the ttl for the next renewals. */
void grant_set_ttl(const struct broker *broker, struct claim *grant, int64_t ttl_ms);
/* A refresh begins a new lifetime. The caller has checked that the user can afford a cooldown. */
void grant_set_lifetime(const struct broker *broker, struct claim *grant, int64_t lifetime_ms);
