/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Chooses the slot in which the keys of a master's roll call lie, in a cluster.
 *
 * That is the master's first slot, on which all daemons agree. But a resharding moves
 * slots from the lowest up, so it takes the keys away again and again. Until the first slot has
 * been stable for three seconds, roll calls make a detour to the master's last slot. If that slot
 * is moving too, they try lower ones, in the same order on all hosts.
 *
 * A change of the slot is no data loss. The first roll call in another slot therefore carries the
 * master's last answer and the list of daemons, and lua/hosts.lua continues from there if the
 * server is still the same, and has evicted no key. Without a recovery, daemons can use different
 * slots for a moment. A recovery waits until they agree.
 *
 * A move can therefore also stall the keys of other slots: for at most about three seconds, or for
 * the window plus four seconds if a daemon has just died. And if the master loses data while the
 * slot with its list of daemons moves, the locks of other slots are safe only if every daemon knows
 * the holder's daemon.
 */

#include <stdint.h>

struct endpoint;
struct server;

/* Sets the endpoint's tag for the next roll call. Returns false if the master has no slots. */
bool roll_call_slot_choose(const struct server *server, struct endpoint *endpoint);
/* Whether this error of a roll call means that its slot is moving or has moved. */
bool roll_call_slot_has_moved(const char *error);
/* Sets the tag for another try after such an error. Returns false if no slot is left to try. */
bool roll_call_slot_choose_next(const struct server *server, struct endpoint *endpoint);
bool roll_call_slot_is_detour(const struct endpoint *endpoint);

/* Records the answer of a roll call with the endpoint's tag. */
void roll_call_slot_remember(struct endpoint *endpoint, bool is_recovering, int64_t version,
                             int64_t server_id, const char *mark);
/* Writes ARGV[9] of lua/hosts.lua. That is "" unless the slot has changed since the last answer. */
enum { ROLL_CALL_SLOT_CARRIED_CAP = 128 };
void roll_call_slot_carry(const struct endpoint *endpoint, char ret[ROLL_CALL_SLOT_CARRIED_CAP]);
