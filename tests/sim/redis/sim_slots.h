/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The slots of a simulated cluster: which master has which key, and how the others redirect a call
 * for it. The masters of a world share their data, their clock and their faults. Each has its own
 * connections and its own keys, which move to another master with their slots:
 *
 *      at rest ---> on its way ---> some keys of the slot there ---> all of them ---> at rest
 *
 * This file moves the slots of the clients' keys, and sim_reshard.h moves all other slots.
 */

#include "daemon/base/text.h"
#include "tests/sim/redis/sim_reshard.h"
#include "tests/sim/world.h"

#include <stdbool.h>

enum { SIM_SLOTS_MAX = 3, SIM_REFUSAL_CAP = 64 };

struct host;
struct redis_model;
struct resp_value;
struct sim_call;

/* The slot of one key. */
struct sim_slot {
    struct world *world;
    int key;
    int owner, next; /* masters; next -1: the slot does not move */
    /* what has already moved: the lock; its queue and fences */
    bool has_lock_gone, have_others_gone;
    int64_t arrived_at_us; /* when its last move has ended; 0: it has never moved */
    struct task task;
};

struct sim_slots {
    struct sim_slot list[SIM_SLOTS_MAX];
    struct sim_reshard reshard;
    char fixed_tags[SIM_MASTERS_MAX][TEXT_NUMBER_CAP];
};

void sim_slots_begin(struct sim_slots *slots, struct world *world);
/* Moves that are under way end, and all slots stay where they are. */
void sim_slots_rest(struct sim_slots *slots);

/* The error with which the master refuses a call; NULL: it executes it. `is_asking`:
 * ASKING came before it. */
const char *sim_slots_refuse(const struct sim_slots *slots, int master, bool is_asking,
                             const struct sim_call *call, char ret[SIM_REFUSAL_CAP]);

/* What a master adds to the run id of the model, which all masters share. */
static inline uint64_t sim_slots_run_offset(int master)
{
    return (uint64_t)master << 56;
}

/* Executes a call that the master has not refused. The call sees only that master's keys, and a run
 * id that no other master has. */
const struct resp_value *sim_slots_run(struct sim_slots *slots, struct redis_model *model,
                                       int master, const struct sim_call *call);

/* Whether the key's slot is moving, or the host's daemon has not learned of the last move. */
bool sim_slots_is_unsettled(const struct sim_slots *slots, int key, const struct host *host);

/* The number of the client's key that has the slot; -1 if none has. */
int sim_slots_key(unsigned slot);

/* A hash tag, without its braces, whose slot never leaves the master. */
const char *sim_slots_fixed_tag(const struct sim_slots *slots, int master);
/* Like sim_reshard_moved_us(). */
int64_t sim_slots_roll_call_moved_us(const struct sim_slots *slots, int master);
