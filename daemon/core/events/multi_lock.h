/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Locks several keys for one request: all or none.
 *
 *      a: granted    b: granted    c: waits    d: to be asked for
 *
 * The keys are asked for one after the other, in the order of their bytes, so that two requests
 * cannot deadlock. Keys that are granted already are held and renewed meanwhile. The request is
 * answered when the last key is granted. If one is refused, or lost before that, all are given
 * back.
 *
 * A request with needs_consent takes the same way, even for one key. When all keys are reserved,
 * FX_RESERVED asks the daemon, and the grant waits for EV_CONSENT. Until then the lock has no
 * cooldown, notices or history, so a request that is refused or withdrawn leaves nothing behind.
 * Only the key's expiry in Redis is already that of the cooldown, in case this host dies.
 */

#include "daemon/core/state/state.h"

void multi_lock_begin(struct broker *broker, const struct ev_claim *asked);

/* Handles EV_CONSENT, unless its grant has ended. */
void multi_lock_on_consent(struct broker *broker, const struct ev_consent *consent);

/* Looks at the requests of which a claim was granted or has ended: asks for the next key, answers
 * the request, or gives all back. Returns true if there were any. Then keys may have been touched
 * again. */
bool multi_lock_settle(struct broker *broker);

/* Continues a request of the program before this one, which had asked for the first `n_claims` of
 * its keys. False: these claims are not there. */
bool multi_lock_restore(struct broker *broker, const struct ev_claim *asked, int64_t asked_at_ms,
                        size_t n_claims);

/* Frees the request, but not its claims. */
void multi_lock_free(struct broker *broker, struct multi_lock *multi_lock);
