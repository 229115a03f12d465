/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps the exclusive claims of all hosts in the order of their arrival.
 *
 * The queue in Redis has one entry for each host, and a release passes the key to the first entry.
 * Three rules make that entry the oldest claim of all hosts:
 *
 *   1. A host's place in the queue is the arrival of its head, the first claim that waits there.
 *      The attempt sends the head's age, so the clocks of the hosts need not agree.
 *   2. A host that has the key is not in the queue. If its head might be the oldest claim, the head
 *      queues ahead of the release, in the same write.
 *   3. A lease that begins while other hosts wait serves only the claims that arrived at most
 *      ARRIVAL_SWAP_MS after the claim for which it queued. This batch keeps a busy key fast.
 *
 *      arrivals on hosts A and B    A1 A2       B1          A3          A4          B2
 *      their leases                 [ A ]       [B]         [A]         [A]         [B]
 *
 * A lease that begins while no other host waits needs no such limit, because the claims from before
 * its recall are older than those of all other hosts (handoff.h), unless that message is lost.
 *
 * A host sends the age only until Redis has given it a place. If the host then misses its offer, or
 * learns too late that it has the key, it queues again at the end. So it cannot delay one hand-over
 * after another.
 *
 * Readers queue like exclusive claims, so that an exclusive claim behind a reader keeps its place,
 * but rule 3 does not apply to them. None of the rules applies to a semaphore.
 *
 * The tolerance of ARRIVAL_SWAP_MS grows by the time that a command takes to reach Redis, and by
 * any difference in the rates of the clocks. Later claims can also overtake a claim in these cases:
 *
 *   - Its daemon restarts, so the client's repeated request is a new arrival. An upgrade in place
 *     keeps the order, unless another host releases the key at that moment.
 *   - Its host misses its offer, or messages between the daemons are lost or not permitted.
 *   - Redis loses data, its clock is set forward or back, or the key's slot moves.
 *   - The holder on the claim's own host loses the lock without a release.
 *   - Later readers or holders of permits are served in an earlier turn of their host.
 */

#include "daemon/core/state/state.h"

/* Claims of different hosts can be swapped if they arrive within this time. */
enum { ARRIVAL_SWAP_MS = 100 };

/* Called for a new lease, which is about to be acquired for the key's head. */
void arrival_on_new_lease(struct lease *lease);
/* Called with each answer to an acquire, even a late one, while the lease is ACQUIRING. */
void arrival_on_answer(struct lease *lease, const struct ev_outcome *outcome);
/* Called when the host gives up its place, because the claims for which it queued have left. */
void arrival_on_give_up(struct key *key);

/* The age that an acquire of the lease sends; 0: the lease queues at the end, unless it has a
 * place. */
int64_t arrival_age_ms(const struct broker *broker, const struct lease *lease);

/* Whether the key's head must queue before the release of this lease is sent. */
bool arrival_must_queue_ahead(const struct broker *broker, const struct lease *released);
/* Whether the release waits for the first roll call of a new connection, before which the head
 * cannot queue. That wait has a bound, to which the key's timer is set. */
bool arrival_delays_release(struct broker *broker, const struct lease *released);
/* Schedules the next attempt if the last one preceded this release, and did not see its effect. */
void arrival_on_release_answered(struct broker *broker, const struct lease *released,
                                 const struct ev_outcome *outcome);

/* Whether a waiting host might have a much older claim, so that the held lease must not serve this
 * claim. */
bool arrival_might_overtake(const struct lease *lease, const struct claim *claim);
