/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Moves slots between the simulated masters, and redirects calls. The errors are those of Redis
 * (cluster.c, getNodeByQuery): up to 6.2, a master whose slot is leaving says ASK as soon as one of
 * the keys has left, and since 7 when all have. A master's number, counted from 1, stands for its
 * port.
 */

#include "tests/sim/redis/sim_slots.h"

#include "daemon/redis/topology/slot.h"
#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"
#include "tests/sim/redis/sim_link.h"
#include "tests/sim/redis/sim_server.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SLOT_RECOVERY_MS = 2000, SLOT_ARG_KEY = 3 };

int sim_slots_key(unsigned slot)
{
    for (int key = 0; key < SIM_SLOTS_MAX; key++) {
        const char *name = client_key_name(key);
        if (slot_of(name, strlen(name)) == slot) {
            return key;
        }
    }
    return -1;
}

const char *sim_slots_fixed_tag(const struct sim_slots *slots, int master)
{
    return slots->fixed_tags[master];
}

int64_t sim_slots_roll_call_moved_us(const struct sim_slots *slots, int master)
{
    return sim_reshard_moved_us(&slots->reshard, master);
}

/* --- moving ----------------------------------------------------------------------------------- */

/* Usually this takes some milliseconds; sometimes an administrator has a long pause. */
static void sim_slot_go_on_later(struct sim_slot *slot)
{
    struct world *world = slot->world;
    int64_t in_ms = dice_small(&world->dice, 1, dice_chance(&world->dice, 100) ? 20000 : 300);
    world_disturb(world, in_ms + SLOT_RECOVERY_MS);
    world_at(world, &slot->task, world->now_us + in_ms * 1000);
}

static void sim_slot_arrive(struct sim_slot *slot)
{
    TRACE(slot->world, "cluster: %s is with master %d now", client_key_name(slot->key), slot->next);
    slot->owner = slot->next;
    slot->next = -1;
    slot->arrived_at_us = slot->world->now_us;
    oracle_routed(slot->world->oracle, slot->key);
    for (int i = 0; i < slot->world->plan.n_hosts; i++) { /* they see that the epoch has grown */
        if (slot->world->hosts[i].instance != 0) {
            sim_server_view_ask(&slot->world->hosts[i].server);
        }
    }
    slot->has_lock_gone = slot->have_others_gone = false;
}

/* An atomic migration copies the expiry time, which has passed if the target's clock is ahead. */
static void sim_slot_drop_lock(const struct sim_slot *slot)
{
    struct world *world = slot->world;
    const char *name = client_key_name(slot->key);
    if (plan_is_forgetful(&world->plan) && dice_chance(&world->dice, 300)) {
        TRACE(world, "cluster: %s expires on arrival", name);
        redis_model_delete(world->server->model, name, strlen(name));
        oracle_lost_in_move(world->oracle, slot->key);
    }
}

static void sim_slot_on_task(void *ctx)
{
    struct sim_slot *slot = ctx;
    struct world *world = slot->world;
    if (slot->next < 0) {
        slot->next = (int)(slot->owner + dice_between(&world->dice, 1, SIM_MASTERS_MAX - 1)) %
                     SIM_MASTERS_MAX;
        oracle_routed(world->oracle, slot->key);
        TRACE(world, "cluster: %s is on its way to master %d", client_key_name(slot->key),
              slot->next);
    } else if (!slot->has_lock_gone && !slot->have_others_gone) {
        slot->has_lock_gone = dice_chance(&world->dice, 700);
        slot->have_others_gone = !slot->has_lock_gone || dice_chance(&world->dice, 500);
    } else if (!slot->has_lock_gone || !slot->have_others_gone) {
        slot->has_lock_gone = slot->have_others_gone = true;
    } else {
        sim_slot_drop_lock(slot);
        sim_slot_arrive(slot);
        world_at(world, &slot->task, world->now_us + dice_small(&world->dice, 1, 20000) * 1000);
        return;
    }
    sim_slot_go_on_later(slot);
}

void sim_slots_begin(struct sim_slots *slots, struct world *world)
{
    sim_reshard_begin(&slots->reshard, world);
    for (int master = 0; master < SIM_MASTERS_MAX; master++) {
        snprintf(slots->fixed_tags[master], sizeof(slots->fixed_tags[master]), "%" PRIu32,
                 slot_tag(sim_reshard_fixed_slot(master)));
    }
    for (int key = 0; key < SIM_SLOTS_MAX; key++) {
        struct sim_slot *slot = &slots->list[key];
        *slot = (struct sim_slot){.world = world, .key = key, .next = -1};
        slot->task = (struct task){.run = sim_slot_on_task, .ctx = slot};
        if (world->plan.n_masters > 1 && key < world->plan.n_keys) {
            slot->owner = (int)dice_between(&world->dice, 0, SIM_MASTERS_MAX - 1);
            if (!world->plan.has_steady_slots) {
                world_at(world, &slot->task, dice_small(&world->dice, 1, 20000) * 1000);
            }
        }
    }
}

void sim_slots_rest(struct sim_slots *slots)
{
    sim_reshard_rest(&slots->reshard);
    for (int key = 0; key < SIM_SLOTS_MAX; key++) {
        struct sim_slot *slot = &slots->list[key];
        world_cancel(slot->world, &slot->task);
        if (slot->next >= 0) {
            sim_slot_arrive(slot);
        }
    }
}

bool sim_slots_is_unsettled(const struct sim_slots *slots, int key, const struct host *host)
{
    const struct sim_slot *slot = &slots->list[key];
    return slot->next >= 0 || (host->instance != 0 && host->server.owners[key] != slot->owner);
}

/* --- redirections ----------------------------------------------------------------------------- */

/* The keys that a call declares. */
struct call_keys {
    const char *const *names;
    const size_t *lens;
    int n;
};

/* Where a key is. */
struct key_place {
    unsigned slot;
    int owner, next; /* as in struct sim_slot */
    int holder;      /* the one of the two that has the key, if the key exists */
};

/* A master that executes a script. */
struct script_host {
    const struct sim_slots *slots;
    const struct redis_model *model;
    int master;
};

static bool sim_call_is(const struct sim_call *call, const char *command)
{
    return call->argv_len[0] == strlen(command) &&
           memcmp(call->argv[0], command, call->argv_len[0]) == 0;
}

static struct call_keys sim_call_keys(const struct sim_call *call)
{
    if (sim_call_is(call, "EVAL") || sim_call_is(call, "EVALSHA")) {
        return (struct call_keys){call->argv + SLOT_ARG_KEY, call->argv_len + SLOT_ARG_KEY,
                                  sim_call_n_keys(call)};
    }
    return (struct call_keys){call->argv + 1, call->argv_len + 1, sim_call_is(call, "ZREM")};
}

static struct key_place sim_slots_locate(const struct sim_slots *slots, const char *name,
                                         size_t len)
{
    struct key_place place = {.slot = slot_of(name, len)};
    int key = sim_slots_key(place.slot);
    bool has_gone;
    if (key >= 0) {
        const struct sim_slot *slot = &slots->list[key];
        bool is_lock = len == strlen(client_key_name(key));
        place.owner = slot->owner;
        place.next = slot->next;
        has_gone = is_lock ? slot->has_lock_gone : slot->have_others_gone;
    } else {
        const struct sim_move *move = sim_reshard_find(&slots->reshard, place.slot);
        place.owner = slots->reshard.map.masters[place.slot];
        place.next = move != NULL ? move->to : -1;
        has_gone = move != NULL && sim_move_has_taken(move, name, len);
    }
    place.holder = has_gone ? place.next : place.owner;
    return place;
}

/* How many of the keys the master has. */
static int sim_slots_count(const struct sim_slots *slots, int master, const struct call_keys *keys)
{
    const struct redis_model *model = slots->reshard.world->server->model;
    int n_there = 0;
    for (int i = 0; i < keys->n; i++) {
        n_there += sim_slots_locate(slots, keys->names[i], keys->lens[i]).holder == master &&
                   redis_model_find(model, keys->names[i], keys->lens[i]) != NULL;
    }
    return n_there;
}

const char *sim_slots_refuse(const struct sim_slots *slots, int master, bool is_asking,
                             const struct sim_call *call, char ret[SIM_REFUSAL_CAP])
{
    struct call_keys keys = sim_call_keys(call);
    if (keys.n == 0) {
        return NULL;
    }
    struct key_place place = sim_slots_locate(slots, keys.names[0], keys.lens[0]);
    bool is_new_owner = master == place.next && is_asking;
    if (master != place.owner && !is_new_owner) {
        snprintf(ret, SIM_REFUSAL_CAP, "MOVED %u 127.0.0.1:%d", place.slot, place.owner + 1);
        return ret;
    }
    int n_there = place.next >= 0 ? sim_slots_count(slots, master, &keys) : keys.n;
    if (n_there == keys.n || (is_new_owner && keys.n == 1)) {
        return NULL;
    }
    if (!is_new_owner && (n_there == 0 || slots->reshard.world->plan.asks_early)) {
        snprintf(ret, SIM_REFUSAL_CAP, "ASK %u 127.0.0.1:%d", place.slot, place.next + 1);
        return ret;
    }
    return "TRYAGAIN Multiple keys request during rehashing of slot";
}

/* --- executing -------------------------------------------------------------------------------- */

/* Redis checks each command of a script as it checks that of a client: a master serves a key of a
 * migrating slot only while it has the key. This is modeled for the keys of roll calls. */
static bool sim_slots_is_local(void *ctx, const char *name, size_t len)
{
    const struct script_host *host = ctx;
    struct key_place place = sim_slots_locate(host->slots, name, len);
    if (sim_slots_key(place.slot) >= 0) {
        return true;
    }
    bool is_missing = place.next >= 0 && redis_model_find(host->model, name, len) == NULL;
    return place.owner == host->master && place.holder == host->master && !is_missing;
}

const struct resp_value *sim_slots_run(struct sim_slots *slots, struct redis_model *model,
                                       int master, const struct sim_call *call)
{
    if (slots->reshard.world->plan.n_masters == 1) {
        return redis_model_run(model, call->argc, call->argv, call->argv_len);
    }
    struct script_host host = {slots, model, master};
    struct call_keys keys = sim_call_keys(call);
    struct model_identity *identity = redis_model_identity(model);
    uint64_t run_offset = sim_slots_run_offset(master);
    if (keys.n > 0 && sim_slots_locate(slots, keys.names[0], keys.lens[0]).holder != master) {
        redis_model_hide(model, keys.names[0], keys.lens[0]);
    }
    if (slots->reshard.world->plan.moves_per_s > 0) {
        redis_model_set_locality(model, sim_slots_is_local, &host);
    }
    identity->run += run_offset;
    const struct resp_value *reply = redis_model_run(model, call->argc, call->argv, call->argv_len);
    identity->run -= run_offset;
    redis_model_set_locality(model, NULL, NULL);
    redis_model_hide(model, NULL, 0);
    if (strcmp(call->word, "hosts") == 0 && reply->kind == RESP_LIST) {
        sim_reshard_on_roll_call(&slots->reshard, master, slot_of(keys.names[0], keys.lens[0]),
                                 reply->items[0].integer != 0);
    }
    return reply;
}
