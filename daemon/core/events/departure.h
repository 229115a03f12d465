/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Ends the claims of a session that has gone, in slices, so that other clients are served in
 * between.
 *
 *      EV_SESSION_GONE --> the first slice --> one claim for each turn of the session's timer
 *                                 |                              |
 *                                 '---- no claim is left --------'--> FX_DEPARTED
 *
 * Until its turn, such a claim is an orphan. It stays in its key's lists and is charged to its
 * user, except for max_locks. It is never granted or refused, and its client gets no notice about
 * it. Whatever ends an orphan first, it counts as released by the end of its session (grant.h).
 */

#include "daemon/core/state/state.h"

/* Ends at most `n_max` claims now. A second call for the same session does nothing. */
void departure_begin(struct broker *broker, const struct ev_gone *gone, size_t n_max);
/* Handles a TIMER_DEPARTURE. */
void departure_continue(struct broker *broker, struct timer *timer);
/* Ends the orphans among the key's first grants and waiting claims before their turn, so that a
 * request finds the key as if their sessions had ended in one step. */
void departure_catch_up(struct broker *broker, struct key *key);
/* Ends one orphan of the user, or as many as keep the user at locks_per_user. Called for each new
 * claim. */
void departure_make_room(struct broker *broker, const struct user *user);
/* Ends all sessions at once, at the end of the broker. */
void departure_end_all(struct broker *broker);
