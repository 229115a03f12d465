/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gets a lease for a key, with retries: one attempt at a time for all claims that wait.
 *
 * The first claim in the queue sets the ttl and the timeout of the attempt. The outcome counts for
 * every claim that waits at that moment. All attempts carry the same value until Redis answers one
 * with yes, or nobody wants the key any more.
 */

#include "daemon/core/state/state.h"

/* Whether it is time for the next attempt. If not, the key is looked at again when it is. */
bool acquire_is_due(struct broker *broker, struct key *key);
/* A command that asks for the key, or for more permits, is about to be sent. Notes in it why. */
void acquire_remember_sent(struct broker *broker, struct key *key, struct lease_command *attempt);
/* The attempt has failed, for the reason in the outcome. */
void acquire_remember_failed(struct broker *broker, struct key *key,
                             const struct lease_command *attempt, const struct ev_outcome *outcome);

/* A claim waits, and there is no lease for it. Makes the next attempt when it is due, and ends one
 * that has taken too long. Whether Redis has executed that one is not known. */
void acquire_pursue(struct broker *broker, struct key *key);
/* A release of the key is about to be sent. Sends an attempt first, which finds this host's own
 * lease and so only joins the queue (arrival.h). The attempt shares the release's turn in the
 * throttle, and counts for no claim. Does nothing if no attempt can be sent now. */
void acquire_queue_ahead(struct broker *broker, struct key *key);
/* There is a lease, but no permit for the waiting claims. If Redis must not be asked for more,
 * since it may have forgotten locks, refuses the claims that do not want to wait. */
void acquire_refuse_closed(struct broker *broker, struct key *key);
/* No claim waits for the lease that is being acquired. Forgets it, or gives it back if an attempt
 * may have worked. Does nothing while an attempt is under way, since a new claim may take it
 * over. */
void acquire_give_up(struct broker *broker, struct key *key);
/* A held lease without grants has returned its permits, because they were too few for the first
 * claim, and Redis has issued no others. The lease becomes ACQUIRING again. `renewal` is NULL if
 * the answer is late. */
void acquire_resume(struct broker *broker, struct lease *lease, const struct lease_command *renewal,
                    const struct ev_outcome *outcome);
/* The answer to an acquire of a lease that is ACQUIRING. */
void acquire_answered(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome);
