/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Applies the result of a roll call (recovery.h) to the leases of a master. renew.c and release.c
 * then send the commands that restore the marked leases.
 *
 * A slot of a cluster can arrive at its new master without some keys: if either master has lost
 * data during the move, or if an atomic migration has copied expiry times to a clock that is ahead.
 * No roll call detects that. So a daemon restores its leases and rests in each slot that has moved,
 * with one command for each, which replaces no other value. For FX_MOVE_PAUSE_MS after it has
 * learnt of the move, it asks for no lease or permit in that slot, and offers none to another host.
 *
 * It is no recovery: that would stall all keys of the master for each slot of a resharding, and for
 * a whole window if a host is dead. So nobody waits for a daemon that needs longer than the pause,
 * a daemon that starts after the move makes no pause, and a slot that returns within a second might
 * not be seen to move.
 */

#include "daemon/core/state/route.h"

/* Whether the daemon has a lease or a rest that it would have to restore after a data loss: at the
 * route's master, or at any master if `route` is NULL. */
bool restore_is_needed(const struct broker *broker, const struct route *route);
/* Marks the leases and the rests of the route as ones to restore, or removes the marks. */
void restore_mark_leases(struct broker *broker, struct route *route, bool must_restore);
/* Marks only those that Redis has reported as missing. No lease must be marked already. */
void restore_mark_missing(struct broker *broker, struct route *route);
/* The lease's slot moves or has moved. Marks the lease as one to restore, if it keeps its key. */
void restore_mark_moved(struct broker *broker, struct lease *lease);
/* The pause after a command of the lease that did not succeed. That is `usual_ms`, unless the lease
 * has yet to be restored. */
int64_t restore_pause_ms(const struct broker *broker, const struct lease *lease,
                         const struct lease_command *failed, int64_t usual_ms);
/* The roll call found no data loss, so leases that Redis reported as missing are really lost. */
void restore_resolve(struct broker *broker, struct route *route);
/* The next grant on a restored lease needs a new block of fencing tokens. */
void restore_outdate_fences(const struct broker *broker, const struct route *route);
