/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Remembers this host's latest places in the queues of keys, and leaves them again in a recovery.
 *
 * Older data, as after a failover, can bring back a place that this host has left. The key would be
 * offered to that place, and stay unused until the offer expires. Only queues are changed here, so
 * exclusion does not depend on this file. A place that is no longer remembered, as after a restart
 * of the daemon, costs one such offer.
 */

#include <stdint.h>

struct lease_values;
struct old_place;
struct op;
struct redis_answer;
struct server;

enum { OLD_PLACES_MAX = 128 };

/* A struct of zeroes is empty. */
struct old_places {
    struct old_place *places[OLD_PLACES_MAX]; /* by the id of the lease; a later one replaces it */
};

void old_places_deinit(struct old_places *places);

/* Notes whether the op's lease waits in a queue after this answer. */
void old_places_note(struct old_places *places, const struct op *op,
                     const struct redis_answer *answer);
/* Removes the places at this route's master in which no lease waits any more. */
void old_places_leave(const struct old_places *places, const struct lease_values *values,
                      struct server *server, uint32_t route_id);
