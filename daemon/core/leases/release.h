/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gives a lease back: sends the release until Redis has answered it, or nothing of the lease can be
 * left there.
 */

#include "daemon/core/state/state.h"

enum { RELEASE_AT_ONCE = 0 }; /* for believed_until_ms: no former holder relies on the lease */

/* Gives back a lease without grants. Its value is not used again. Its pending replies wait for the
 * release. */
void release_begin(struct broker *broker, struct lease *lease);
/* Like release_begin(), but the release is sent at `believed_until_ms`, until which a former holder
 * might rely on the lease. */
void release_later(struct broker *broker, struct lease *lease, int64_t believed_until_ms);
/* Like release_later(), for a lease that has ended or was never acquired. No release is sent if
 * Redis has nothing unconfirmed of the lease; the lease is then freed at once, unless its key
 * rests or a former holder might rely on it. */
void release_leftover(struct broker *broker, struct lease *lease, int64_t believed_until_ms);
/* Ends a RELEASING lease without pending replies at once. Later answers about it are ignored. */
void release_forget(struct broker *broker, struct lease *lease);

/* Ends the lease if nothing of it can be left in Redis. Returns true if the release is due, and
 * has its turn in the throttle. The caller must then call release_send(). */
bool release_settle(struct broker *broker, struct lease *lease) MUST_CHECK;
void release_send(struct broker *broker, struct lease *lease);

/* The answer to a release. */
void release_answered(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome);
