/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Limits how many commands of a route are under way to Redis at a time. The rest waits in queues in
 * which users take turns, so a renewal never waits behind a hundred thousand attempts, neither here
 * nor in the buffers on the way.
 *
 * The queues hold keys, not commands: when its turn has come, a key is looked at again and sends
 * what is right by then.
 *
 *      urgent    keys with a renewal or a release: three turns of four, if others wait too
 *      patient   keys with an attempt, and queries
 *
 * In the urgent queue, a user has three lanes that take turns: commands for which a request waits,
 * other renewals, and other releases. So the releases of a session that has ended delay neither the
 * unlocks nor the renewals of the user's other programs.
 *
 * A command also waits for those that are in flight. So the limit is lower while a user floods the
 * queues beside another user (base/pressure.h), and a few commands of other users can exceed it.
 */

#include "daemon/core/state/state.h"

enum urgency { THROTTLE_URGENT = 1, THROTTLE_PATIENT };

/* Whether a command for the key may be sent now. If not, the key queues, and is touched when its
 * turn has come. */
bool throttle_may_send(struct broker *broker, struct key *key, enum urgency urgency);

/* Sends a question about a key, or the command to take it away, when its turn has come. Refuses the
 * request if there is no memory for it in the queue. */
void throttle_query(struct broker *broker, enum effect_kind kind, const struct ev_force *asked);

/* A command of this route was answered that was sent at sent_at_ms. */
void throttle_answered(struct broker *broker, uint32_t route_id, int64_t sent_at_ms);

/* Lets the next key or question through. Returns true if that is a key, which must then be settled.
 * Called at the end of each step until it returns false. */
bool throttle_let_next(struct broker *broker, struct route *route);

/* Frees the questions that wait, at the end of the broker. */
void throttle_deinit(struct broker *broker, struct route *route);
