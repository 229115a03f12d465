/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Passes a key on to other hosts that wait for it.
 *
 * As long as no other host waits, the lease goes from claim to claim without end. Redis tells of a
 * waiting host in its answer to a lock or a renewal, and by a message in between (EV_RECALLED). The
 * claims that were made by then are still served, and then the lease is passed on:
 *
 *      recalled
 *         v
 *      A1 A2 A3 | A4 A5        here: A1 to A3 are served, A4 and A5 were asked for later
 *               |
 *               +--> the first host in the queue: its claims of that moment --> the next host
 *
 * The claims that are left here queue in Redis again, with a fresh value. For readers and
 * semaphores, a claim therefore waits for the claims that were made before it, give or take one
 * host's turn. For exclusive claims, arrival.h ends a turn earlier where the order requires that.
 *
 * A key that goes from host to host is never free, and programs that cannot queue would never get
 * it. So the key is sometimes left free for a moment, a gap, before it is offered to the next host.
 *
 * Messages from other hosts come through Redis and are hints: they only make a host ask Redis. If
 * one is lost, the hand-over takes longer, and later claims can be served first. A hand-over
 * therefore takes two round trips, a release and an acquire. One would suffice only if a host
 * trusted the message of another host, or kept another connection blocked in Redis. Nor does the
 * release grant the key to the next host: a dead waiter would then have it for a whole ttl, whereas
 * an offer expires after a second.
 */

#include "daemon/core/state/state.h"

/* Handles EV_OFFERED, EV_RECALLED and EV_TRIED. */
void handoff_heard(struct broker *broker, enum event_kind kind, const struct ev_hint *hint);
/* Messages about keys of that route come through again. Some may have been missed, so waiting keys
 * ask Redis at once. */
void handoff_hearing(struct broker *broker, uint32_t route_id);

/* Notes that another host waits for the key. Only the first recall of a lease counts. A recall that
 * comes before the answer to the attempt counts from that answer on. */
void handoff_recall(struct broker *broker, struct key *key);

/* Notes whether another host waits at present. Its holders may want to know, see grant.h. */
void handoff_set_waiting(struct broker *broker, struct lease *lease, bool others_wait);

/* Whether the held lease is closed to the waiting claims: it is revoked, or it is recalled and has
 * served all claims of its turn. */
bool handoff_is_due(const struct key *key);

/* Begins a turn for the claims that were made until now, or ends the recall if no other host waits.
 * A lease that has collected permits ahead of the waiting hosts only continues its turn
 * (permits.h), or those hosts could wait for ever. */
void handoff_take_turn(const struct broker *broker, struct lease *lease, bool others_wait);

/* Whether the lease, held or not, has queued at the front for a turn whose claims have been served
 * or have left. Later claims must not inherit that place. */
bool handoff_must_leave_front(const struct lease *lease);

/* Begins to count for a lease that Redis has just granted. `outcome` says whether other hosts wait,
 * and whether another host has passed the key on. */
void handoff_begin(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome);

/* For how many ms the key is left free before it is passed on; 0: not this time. */
int64_t handoff_gap_ms(struct broker *broker, const struct key *key);

/* Whether this host has kept the key so long that it must be left free for a moment. */
bool handoff_is_long(struct broker *broker, const struct key *key);

/* Whether the key is left free just now. Then this host makes no attempt to lock it. */
bool handoff_is_in_gap(const struct key *key);

/* Called at the release of an exclusive lease for which nobody waits. From time to time, the key is
 * then left free for a moment, even if a client of this host requests it again at once. */
void handoff_begin_pause(struct broker *broker, const struct key *key);

/* Whether the waiting claims make no attempt yet because of such a pause. Sets the key's timer to
 * the end of the pause. */
bool handoff_is_in_pause(struct broker *broker, const struct key *key);

/* Called when a claim has begun to wait. A try or a short wait ends a pause, and shortens a long
 * gap. */
void handoff_on_claim(struct broker *broker, const struct claim *claim);
