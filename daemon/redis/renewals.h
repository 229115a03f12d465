/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gathers the plain renewals of one turn, and sends them to Redis in one call of lua/renew.lua:
 *
 *     EVALSHA digest n  lock ... queue ...  value ttl_ms value ttl_ms ...
 *
 * A renewal is plain if it only keeps an exclusive lock for longer. Those that want more (fences,
 * or a shorter life) are sent alone. If the keys are spread over several servers, each slot gets a
 * call of its own, because Redis refuses a call with keys of different slots.
 */

#include "daemon/redis/connection/resp.h"

#include <stdbool.h>

struct op;

/* Other clients of Redis wait while it executes a call: 0.2 ms for so many locks. */
enum { RENEWALS_MAX = 100 };

/* The ops, linked by `next`: first those that need to know whether hosts wait. */
struct renewals {
    struct op *first, *last;
    int n, n_queues;
};

/* Adds the op, or returns false: it must be sent alone, after those that are here. */
bool renewals_add(struct renewals *renewals, struct op *op);

/* Removes and returns the ops for the next call: all, or with `has_slots` those of one slot. */
struct renewals renewals_take(struct renewals *renewals, bool has_slots);

/* Queues that call on the link, with the outcomes of link_send(). `on_done` gets the first op. */
int renewals_send(const struct renewals *renewals, reply_fn on_done);
