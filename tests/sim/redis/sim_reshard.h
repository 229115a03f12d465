/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reshards a simulated cluster: moves the slots that contain no client's key, and with them the
 * keys of roll calls. sim_slots.h moves the slots of the clients' keys.
 *
 * A resharding moves a master's slots one after the other, at plan.moves_per_s. It begins with the
 * lowest slot, as redis-cli does, or sometimes with the highest. Some moves are abandoned halfway
 * and completed much later, and some happen between a roll call and the `restore` that follows it.
 */

#include "daemon/redis/topology/slot.h"
#include "tests/sim/world.h"

enum {
    SIM_MASTERS_MAX = 3,
    SIM_MOVES_MAX = 4,        /* moves that can be unfinished at the same time */
    SIM_USED_SLOTS_MAX = 12,  /* slots whose keys of roll calls are kept */
    SIM_MASTER_VARIES = 0xff, /* in a map: the slot has a client's key, see sim_slots.h */
};

/* The master of each slot, in the cluster or in a daemon's view of it. */
struct sim_slot_map {
    uint8_t masters[SLOT_COUNT];
};

/* A slot that is migrating. */
struct sim_move {
    struct sim_reshard *reshard;
    bool is_active;
    unsigned slot;
    int from, to;
    unsigned gone_keys; /* a bit for each key of a roll call that has left `from` */
    struct task task;
};

struct sim_reshard {
    struct world *world;
    struct dice dice; /* separate, so that other worlds do not change */
    struct sim_slot_map map;
    struct sim_move moves[SIM_MOVES_MAX];

    /* The current resharding. */
    int from, to;
    int64_t n_left;
    bool is_downwards;
    struct task task;

    unsigned roll_call_slots[SIM_MASTERS_MAX]; /* the slot of each master's latest roll call */
    int64_t moved_at_us[SIM_MASTERS_MAX];      /* see sim_reshard_moved_us() */
    unsigned used_slots[SIM_USED_SLOTS_MAX];   /* by roll calls; the most recent is first */
    int n_used_slots;
};

/* The lowest and the highest slot of a master. No master is ever without slots. */
unsigned sim_slot_map_first(const struct sim_slot_map *map, int master);
unsigned sim_slot_map_last(const struct sim_slot_map *map, int master);

void sim_reshard_begin(struct sim_reshard *reshard, struct world *world);
/* Completes all moves, and begins no others. */
void sim_reshard_rest(struct sim_reshard *reshard);

/* A slot that never leaves the master. */
unsigned sim_reshard_fixed_slot(int master);
/* The move of that slot; NULL: the slot is stable. */
const struct sim_move *sim_reshard_find(const struct sim_reshard *reshard, unsigned slot);
/* Whether that key of the slot has left for the slot's next master. */
bool sim_move_has_taken(const struct sim_move *move, const char *key, size_t len);

/* The master has executed a roll call in that slot. */
void sim_reshard_on_roll_call(struct sim_reshard *reshard, int master, unsigned slot,
                              bool is_recovery);
/* When the master's first or last slot, or the slot of its roll calls, last changed or was
 * migrating; 0: never. */
int64_t sim_reshard_moved_us(const struct sim_reshard *reshard, int master);
