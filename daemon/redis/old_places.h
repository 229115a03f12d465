/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Remembers this host's recent places in the queues of keys, and leaves them again in a recovery.
 *
 * Older data, as after a failover, can bring back a place that this host has left. The key would be
 * offered to that place, and stay unused until the offer expires. Only queues are changed here, so
 * exclusion does not depend on this file. A place costs one such offer if it is no longer
 * remembered, if its slot is moving, or if the key is released before the place is removed.
 */

struct fx_roll_call;
struct lease_values;
struct old_place;
struct op;
struct redis_answer;
struct server;

enum { OLD_PLACES_MAX = 128 };

/* A struct of zeroes is empty. */
struct old_places {
    /* By the lease's id, modulo the size. Of two leases, the one that asked last is kept. */
    struct old_place *places[OLD_PLACES_MAX];
};

void old_places_deinit(struct old_places *places);

/* Notes the place of the op's lease, if the command might have joined a queue. */
void old_places_note(struct old_places *places, const struct op *op,
                     const struct redis_answer *answer);
/* Removes the places at the report's master in which no lease waits, once in each recovery. */
void old_places_leave(struct old_places *places, const struct lease_values *values,
                      struct server *server, const struct fx_roll_call *report);
