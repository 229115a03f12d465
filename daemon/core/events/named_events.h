/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Handles the requests that name a lock by its id (named_lock.h). A client that has lost its
 * connection does not know which requests have arrived, and sends them all again. So each request
 * has the same result if it comes twice.
 *
 *                      lock                 lock with `had`      unlock
 *      LOCK_UNKNOWN    a new request        not_held             done if it was released before
 *      LOCK_WAITING    keeps its place      keeps its place      cancels the request
 *      LOCK_HELD       the grant again      the grant again      releases all keys
 *      LOCK_BROKEN     a new request        not_held             not_held; releases the rest
 */

#include "daemon/core/state/state.h"

/* Handles a claim that might repeat an earlier one. Returns false if it is a new request. */
bool named_events_repeat(struct broker *broker, const struct ev_claim *asked);
void named_events_unlock(struct broker *broker, const struct ev_unlock *asked);
void named_events_refresh(struct broker *broker, const struct ev_refresh *asked);
