/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps a lease: renews it in time, warns its holders, and ends it. All functions are for a key
 * whose lease is HELD.
 */

#include "daemon/core/state.h"

/* Handles everything that has run out: the lease, the time limits of its grants, a renewal without
 * an answer. The key may have no lease any more when this returns. */
void renew_settle(struct broker *broker, struct key *key);
/* Sends a renewal if one is needed and none is under way. */
void renew_pursue(struct broker *broker, struct key *key);

/* Whether the first claim in the queue may be granted on the lease as it is: the lease is not at
 * risk, has a fence left, and lasts as long as the claim asks for. */
bool renew_is_sound(const struct broker *broker, const struct key *key);

/* The answer to an acquire or a renewal, while the lease is HELD. */
void renew_answered(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome);

/* Redis has said that the lease is over, or it was taken away. Ends its grants. Forgets the lease,
 * or gives it back if Redis may still have it. */
void renew_lose(struct broker *broker, struct key *key, enum ending ending);
/* The master has executed a renewal, whose answer now waits for a replica. Meanwhile the renewal
 * counts for the window (window.h), so that a slow or dead replica costs no lock. */
void renew_executed(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome);
