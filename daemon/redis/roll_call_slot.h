/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Chooses the slot in which the keys of a master's roll call lie, in a cluster.
 *
 * That is the master's first slot, which daemons of version 0.2.0 use too. But a resharding moves
 * slots from the lowest up, so it takes the keys away again and again. While the first slot keeps
 * moving, roll calls make a detour to the master's last slot. Each switch is an ordinary recovery.
 */

#include <stdbool.h>

struct endpoint;
struct server;

/* Sets the endpoint's tag for the next roll call. Returns true if the roll call makes a detour. */
bool roll_call_slot_choose(const struct server *server, struct endpoint *endpoint);
/* The cluster has redirected a roll call, so the next roll call tries the other slot. */
void roll_call_slot_redirected(struct endpoint *endpoint, bool was_detour);
