/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Causes the outages that the plan allows (enum outage in plan.h). They run beside the faults of
 * nemesis.h, and all of them end when the time for faults ends, except that dead hosts stay dead.
 */

#include "tests/sim/world.h"

struct outages {
    struct world *world;
    struct dice dice;
    struct task next; /* the next outage begins */
    int64_t until_us; /* when the outages that have begun will be over */
    bool plays_alone; /* nothing else destroys data during an outage */
};

void outages_begin(struct outages *outages, struct world *world);
/* Whether another data loss would spoil an outage that is to run its course. */
bool outages_forbid_loss(const struct outages *outages);
