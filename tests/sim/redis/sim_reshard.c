/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plans reshardings, and takes each slot through the steps of a move:
 *
 *      stable ---> migrating, with none, some or all of its keys gone ---> stable at the target
 */

#include "tests/sim/redis/sim_reshard.h"

#include "daemon/redis/topology/key_names.h"
#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/host.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    RESHARD_SLOTS_EACH = SLOT_COUNT / SIM_MASTERS_MAX,
    RESHARD_FIXED_OFFSET = 5000, /* of the slot that stays, from the master's original first slot */
    RESHARD_MS_MAX = 60000,      /* the duration of a resharding, and of an abandoned move */
    RESHARD_PAUSE_MS_MAX = 20000,
};

static const char *const reshard_keys[] = {KEY_NAMES_RECOVERY, KEY_NAMES_HOSTS, KEY_NAMES_FENCES};
enum { RESHARD_N_KEYS = sizeof(reshard_keys) / sizeof(reshard_keys[0]) };

/* --- the map ---------------------------------------------------------------------------------- */

unsigned sim_slot_map_first(const struct sim_slot_map *map, int master)
{
    const uint8_t *found = memchr(map->masters, master, SLOT_COUNT);
    assert(found != NULL);
    return (unsigned)(found - map->masters);
}

unsigned sim_slot_map_last(const struct sim_slot_map *map, int master)
{
    const uint8_t *found = memrchr(map->masters, master, SLOT_COUNT);
    assert(found != NULL);
    return (unsigned)(found - map->masters);
}

unsigned sim_reshard_fixed_slot(int master)
{
    return (unsigned)master * RESHARD_SLOTS_EACH + RESHARD_FIXED_OFFSET;
}

static bool reshard_affects_roll_calls(const struct sim_reshard *reshard, int master, unsigned slot)
{
    return slot == reshard->roll_call_slots[master] ||
           slot == sim_slot_map_first(&reshard->map, master) ||
           slot == sim_slot_map_last(&reshard->map, master);
}

int64_t sim_reshard_moved_us(const struct sim_reshard *reshard, int master)
{
    for (int i = 0; i < SIM_MOVES_MAX; i++) {
        const struct sim_move *move = &reshard->moves[i];
        if (move->is_active && reshard_affects_roll_calls(reshard, master, move->slot)) {
            return reshard->world->now_us;
        }
    }
    return reshard->moved_at_us[master];
}

/* --- one move --------------------------------------------------------------------------------- */

const struct sim_move *sim_reshard_find(const struct sim_reshard *reshard, unsigned slot)
{
    for (int i = 0; i < SIM_MOVES_MAX; i++) {
        if (reshard->moves[i].is_active && reshard->moves[i].slot == slot) {
            return &reshard->moves[i];
        }
    }
    return NULL;
}

bool sim_move_has_taken(const struct sim_move *move, const char *key, size_t len)
{
    /* The mark moves together with the first key. */
    if (len > strlen(KEY_NAMES_MARK) && memcmp(key, KEY_NAMES_MARK, strlen(KEY_NAMES_MARK)) == 0) {
        return (move->gone_keys & 1) != 0;
    }
    for (int i = 0; i < RESHARD_N_KEYS; i++) {
        if (len > strlen(reshard_keys[i]) &&
            memcmp(key, reshard_keys[i], strlen(reshard_keys[i])) == 0) {
            return (move->gone_keys >> i & 1) != 0;
        }
    }
    return false;
}

static void move_note(const struct sim_move *move, int master)
{
    struct sim_reshard *reshard = move->reshard;
    if (reshard_affects_roll_calls(reshard, master, move->slot)) {
        reshard->moved_at_us[master] = reshard->world->now_us;
    }
}

static void move_complete(void *ctx)
{
    struct sim_move *move = ctx;
    struct world *world = move->reshard->world;
    if (move->slot == move->reshard->roll_call_slots[move->from]) {
        TRACE(world, "cluster: slot %u is with master %d now", move->slot, move->to);
    }
    world_cancel(world, &move->task);
    move_note(move, move->from);
    move->reshard->map.masters[move->slot] = (uint8_t)move->to;
    move_note(move, move->to);
    move->is_active = false;
    for (int i = 0; i < world->plan.n_hosts; i++) { /* they see that the epoch has grown */
        if (world->hosts[i].instance != 0) {
            sim_server_view_ask(&world->hosts[i].server);
        }
    }
}

/* Does nothing if the slot must stay or is migrating, or if too many moves are unfinished. */
static void move_begin(struct sim_reshard *reshard, unsigned slot, int to, int64_t duration_us)
{
    struct world *world = reshard->world;
    int from = reshard->map.masters[slot];
    struct sim_move *move = reshard->moves;
    while (move < reshard->moves + SIM_MOVES_MAX && move->is_active) {
        move++;
    }
    if (move == reshard->moves + SIM_MOVES_MAX || slot == sim_reshard_fixed_slot(from) ||
        sim_reshard_find(reshard, slot) != NULL) {
        return;
    }
    *move = (struct sim_move){
        .reshard = reshard,
        .is_active = true,
        .slot = slot,
        .from = from,
        .to = to,
        .gone_keys = (unsigned)dice_between(&reshard->dice, 0, (1 << RESHARD_N_KEYS) - 1),
        .task = {.run = move_complete, .ctx = move},
    };
    if (slot == reshard->roll_call_slots[from]) {
        TRACE(world, "cluster: slot %u migrates from master %d to %d for %" PRId64 " ms", slot,
              from, to, duration_us / 1000);
    }
    world_at(world, &move->task, world->now_us + duration_us);
}

/* --- reshardings ------------------------------------------------------------------------------ */

static int reshard_other_master(struct sim_reshard *reshard, int master)
{
    return (master + (int)dice_between(&reshard->dice, 1, SIM_MASTERS_MAX - 1)) % SIM_MASTERS_MAX;
}

static int64_t reshard_abandoned_us(struct sim_reshard *reshard)
{
    return dice_small(&reshard->dice, 1000, RESHARD_MS_MAX) * 1000;
}

/* Abandons a move of a master's first slot, and sometimes one of its last slot too. */
static void reshard_abandon(struct sim_reshard *reshard)
{
    move_begin(reshard, sim_slot_map_first(&reshard->map, reshard->from), reshard->to,
               reshard_abandoned_us(reshard));
    if (dice_chance(&reshard->dice, 500)) {
        move_begin(reshard, sim_slot_map_last(&reshard->map, reshard->from), reshard->to,
                   reshard_abandoned_us(reshard));
    }
}

static void reshard_plan_next(struct sim_reshard *reshard)
{
    struct dice *dice = &reshard->dice;
    int64_t n_max = reshard->world->plan.moves_per_s * RESHARD_MS_MAX / 1000;
    reshard->from = (int)dice_between(dice, 0, SIM_MASTERS_MAX - 1);
    reshard->to = reshard_other_master(reshard, reshard->from);
    reshard->n_left = dice_chance(dice, 300) ? 0 : dice_small(dice, 1, n_max);
    reshard->is_downwards = dice_chance(dice, 200);
    world_at(reshard->world, &reshard->task,
             reshard->world->now_us + dice_small(dice, 1, RESHARD_PAUSE_MS_MAX) * 1000);
}

static void reshard_on_task(void *ctx)
{
    struct sim_reshard *reshard = ctx;
    struct world *world = reshard->world;
    int64_t period_us = 1000000 / world->plan.moves_per_s;
    if (reshard->n_left == 0) {
        if (dice_chance(&reshard->dice, 500)) {
            reshard_abandon(reshard);
        }
        reshard_plan_next(reshard);
        return;
    }
    unsigned slot = reshard->is_downwards ? sim_slot_map_last(&reshard->map, reshard->from)
                                          : sim_slot_map_first(&reshard->map, reshard->from);
    move_begin(reshard, slot, reshard->to, dice_small(&reshard->dice, 1, period_us - 1));
    reshard->n_left--;
    world_at(world, &reshard->task, world->now_us + period_us);
}

/* --- roll calls ------------------------------------------------------------------------------- */

static void reshard_delete_keys(const struct sim_reshard *reshard, unsigned slot)
{
    for (int i = 0; i < RESHARD_N_KEYS; i++) {
        char name[MODEL_KEY_CAP];
        int len = snprintf(name, sizeof(name), "%s:{%" PRIu32 "}", reshard_keys[i], slot_tag(slot));
        redis_model_delete(reshard->world->server->model, name, (size_t)len);
    }
}

static bool reshard_is_in_use(const struct sim_reshard *reshard, unsigned slot)
{
    return reshard_affects_roll_calls(reshard, reshard->map.masters[slot], slot);
}

/* The model has room for few keys, so the oldest of those that roll calls left behind are
 * deleted. */
static void reshard_note_used(struct sim_reshard *reshard, unsigned slot)
{
    unsigned *used = reshard->used_slots;
    int at = 0;
    while (at < reshard->n_used_slots && used[at] != slot) {
        at++;
    }
    if (at == SIM_USED_SLOTS_MAX) {
        do {
            at--;
        } while (reshard_is_in_use(reshard, used[at]));
        reshard_delete_keys(reshard, used[at]);
    } else if (at == reshard->n_used_slots) {
        reshard->n_used_slots++;
    }
    memmove(used + 1, used, (size_t)at * sizeof(*used));
    used[0] = slot;
}

void sim_reshard_on_roll_call(struct sim_reshard *reshard, int master, unsigned slot,
                              bool is_recovery)
{
    if (reshard->world->plan.moves_per_s == 0) {
        return;
    }
    reshard->roll_call_slots[master] = slot;
    reshard_note_used(reshard, slot);
    /* This move is complete before the daemon's `restore` can arrive. */
    if (is_recovery && timer_is_set(&reshard->task.timer) && dice_chance(&reshard->dice, 30)) {
        move_begin(reshard, slot, reshard_other_master(reshard, master), 1);
    }
}

/* --- beginning and end ------------------------------------------------------------------------ */

void sim_reshard_begin(struct sim_reshard *reshard, struct world *world)
{
    *reshard = (struct sim_reshard){
        .world = world,
        .dice = {.state = world->plan.seed ^ (UINT64_MAX / 7)},
        .task = {.run = reshard_on_task, .ctx = reshard},
    };
    for (int master = 0; master < world->plan.n_masters; master++) {
        unsigned first = (unsigned)master * RESHARD_SLOTS_EACH;
        memset(reshard->map.masters + first, master, SLOT_COUNT - first);
        reshard->roll_call_slots[master] = first;
    }
    for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
        const char *name = client_key_name(key);
        reshard->map.masters[slot_of(name, strlen(name))] = SIM_MASTER_VARIES;
    }
    if (world->plan.moves_per_s > 0) {
        reshard_plan_next(reshard);
    }
}

void sim_reshard_rest(struct sim_reshard *reshard)
{
    world_cancel(reshard->world, &reshard->task);
    for (int i = 0; i < SIM_MOVES_MAX; i++) {
        if (reshard->moves[i].is_active) {
            move_complete(&reshard->moves[i]);
        }
    }
}
