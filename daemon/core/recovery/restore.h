/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Applies the result of a roll call (recovery.h) to the leases of a master. renew.c and release.c
 * then send the commands that restore the marked leases.
 */

#include "daemon/core/state/route.h"

/* Whether the daemon has a lease or a rest that it would have to restore after a data loss: at the
 * route's master, or at any master if `route` is NULL. */
bool restore_is_needed(const struct broker *broker, const struct route *route);
/* Marks the leases and the rests of the route as ones to restore, or removes the marks. */
void restore_mark_leases(struct broker *broker, struct route *route, bool must_restore);
/* Marks only those that Redis has reported as missing. No lease must be marked already. */
void restore_mark_missing(struct broker *broker, struct route *route);
/* The pause after a command of the lease that did not succeed. That is `usual_ms`, unless the lease
 * has yet to be restored. */
int64_t restore_pause_ms(const struct broker *broker, const struct lease *lease,
                         const struct lease_command *failed, int64_t usual_ms);
/* The roll call found no data loss, so leases that Redis reported as missing are really lost. */
void restore_resolve(struct broker *broker, struct route *route);
/* The next grant on a restored lease needs a new block of fencing tokens. */
void restore_outdate_fences(const struct broker *broker, const struct route *route);
