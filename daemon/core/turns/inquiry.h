/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Responds to inquiries: a try on another host has found a lease of this host in Redis (tries.h).
 *
 * A lingering lease is released first. The response is sent when Redis has nothing of the key left
 * that no client of this host uses, so that the other host's next attempt finds the truth. Holders
 * are not affected: for a key that is simply held, the response is sent at once. For a job's
 * reserved key, it follows the consent or the release (multi_lock.h).
 *
 * If Redis does not confirm a release within redis_timeout_ms, the inquiry is dropped.
 */

#include "daemon/core/state/state.h"

/* Handles EV_INQUIRY. */
void inquiry_take(struct broker *broker, const struct ev_hint *hint);

/* Sends the responses that are due. Called when the key has been settled otherwise. */
void inquiry_settle(struct broker *broker, struct key *key);

/* Frees the key's inquiries without a response. */
void inquiry_drop_all(struct key *key);
