/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays the clients of the daemons. Each slot of a client goes through these states:
 *
 *     IDLE ---lock---> WAITING ---granted---> HOLDING ---unlock---> UNLOCKING ---answer---> IDLE
 *                         |                      |
 *                         +--- refused: IDLE     +--- lost: IDLE, or an unlock all the same
 *
 * Some clients want no answer to their unlock, and some ask for the same key again at once.
 * client_named.c has the requests of named sessions, whose slots have the same states.
 */

#include "tests/sim/hosts/client.h"

#include "daemon/base/buf.h"
#include "daemon/base/record.h"
#include "tests/sim/hosts/client_named.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"

#include <assert.h>
#include <string.h>

enum { REST_US = 100000 }; /* between requests whose answer nobody waits for */

struct letter {
    struct task task;
    struct client *client;
    uint64_t session_id, instance;        /* from whom or to whom, and by which connection */
    struct connection *connection;        /* of a named session; NULL: no cut affects it */
    uint64_t number;                      /* among that connection's letters to the daemon */
    bool is_end;                          /* of the connection */
    int key;                              /* of a notice */
    struct fx_grant grants[CLIENT_SLOTS]; /* of a reply, where there are two */
    union {
        struct event event;
        struct effect effect;
    };
};

const char *client_key_name(int key)
{
    static const char *const names[CLIENT_KEYS_MAX] = {"a", "b", "c"};
    return names[key];
}

bool client_is_stalled(const struct client *client)
{
    return client->stalled_until_us > client->world->now_us;
}

/* --- letters to the daemon -------------------------------------------------------------------- */

static int64_t client_delay_us(struct client *client)
{
    return dice_small(&client->world->dice, 10, 300);
}

/* The next arrival, in order; even, as in server.c. */
static int64_t client_arrival(struct client *client, int64_t *last_us)
{
    int64_t at_us = client->world->now_us + client_delay_us(client);
    if (at_us < *last_us) {
        at_us = *last_us;
    }
    return *last_us = (at_us + 1) & ~INT64_C(1);
}

static void letter_arrives_at_daemon(void *ctx)
{
    struct letter *letter = ctx;
    struct client *client = letter->client;
    struct host *host = client->host;
    /* After a restart there is nobody who knows the peer; or its session, but not this letter. */
    if (host->instance == 0 || host->instance != letter->instance ||
        !oracle_knows_peer(client->world->oracle, letter->session_id)) {
        return;
    }
    if (!host_is_running(host)) {
        world_at(client->world, &letter->task, host->paused_until_us);
        return;
    }
    if (letter->connection != NULL) {
        if (letter->number > letter->connection->n_passing) {
            return;
        }
        letter->connection->n_arrived = letter->number;
        client->served = letter->connection;
    }
    host_post(host, &letter->event);
    host_drain(host);
}

static struct letter *letter_new(struct client *client, void (*run)(void *ctx))
{
    struct letter *letter = world_alloc(client->world, sizeof(*letter));
    letter->task = (struct task){.run = run, .ctx = letter};
    letter->client = client;
    letter->session_id = client->session_id;
    letter->instance = client->instance;
    letter->connection = client->connection;
    return letter;
}

void client_send(struct client *client, const struct event *event)
{
    struct letter *letter = letter_new(client, letter_arrives_at_daemon);
    letter->event = *event;
    world_at(client->world, &letter->task, client_arrival(client, &client->to_us));
    if (client->connection != NULL) {
        letter->number = ++client->connection->n_sent;
        client_named_risk_cut(client);
    }
}

struct ev_request client_request(struct client *client, int key)
{
    assert(client->session_id != 0);
    return (struct ev_request){
        .user_id = (uint32_t)(1000 + client->idx % 2),
        .session_id = client->session_id,
        .request_id = ++client->world->last_request_id,
        .key = client_key_name(key),
        .key_len = strlen(client_key_name(key)),
    };
}

/* --- what a slot does ------------------------------------------------------------------------- */

void slot_wait(struct slot *slot, int64_t low_us, int64_t high_us)
{
    struct world *world = slot->client->world;
    world_at(world, &slot->task, world->now_us + dice_small(&world->dice, low_us, high_us));
}

void slot_rest(struct slot *slot)
{
    slot->state = SLOT_IDLE;
    slot_wait(slot, 0, slot->client->world->plan.think_ms_max * 1000);
}

static bool slot_has_long_jobs(const struct slot *slot)
{
    return slot->client->host->long_jobs_until_us > slot->client->world->now_us;
}

/* Long and short ones, for a lease must bear the change. */
static int64_t slot_draw_any_ttl_ms(struct slot *slot)
{
    struct dice *dice = &slot->client->world->dice;
    const struct plan *plan = &slot->client->world->plan;
    int64_t usual_ms_max = plan->usual_ttl_ms_max;
    int rare_per_mille = slot_has_long_jobs(slot) ? 500 : plan->rare_per_mille;
    if (rare_per_mille > 0 && dice_chance(dice, rare_per_mille)) {
        return dice_between(dice, usual_ms_max, plan->ttl_ms_max);
    }
    bool is_short = dice_chance(dice, 500) && usual_ms_max > plan->ttl_ms_min * 2;
    return dice_between(dice, plan->ttl_ms_min, is_short ? plan->ttl_ms_min * 2 : usual_ms_max);
}

int64_t slot_draw_ttl_ms(struct slot *slot)
{
    const int64_t burst_ms = 3000;
    struct world *world = slot->client->world;
    const struct plan *plan = &world->plan;
    int64_t ttl_ms = slot_draw_any_ttl_ms(slot);
    if (plan->widening_every_ms == 0 || ttl_ms > plan->long_ttl_ms) {
        return ttl_ms;
    }
    if (host_now_ms(slot->client->host) % plan->widening_every_ms < burst_ms) {
        return dice_between(&world->dice, plan->ttl_ms_min, plan->long_ttl_ms);
    }
    return ttl_ms < plan->lease_ttl_ms ? ttl_ms : plan->lease_ttl_ms;
}

/* For how long the key stays locked at least, even if it is released earlier. */
static int64_t slot_draw_rest_ms(struct slot *slot)
{
    struct world *world = slot->client->world;
    if (world->n_long_rests < world->plan.n_long_rests && dice_chance(&world->dice, 200)) {
        world->n_long_rests++;
        return dice_between(&world->dice, 1, world->plan.long_rest_ms_max);
    }
    return dice_small(&world->dice, 1, world->plan.hold_ms_max * 2);
}

/* A rare ttl often belongs to a long job, which ends with the faults at the latest. So does a
 * scheduled job, which can overrun its period. */
static int64_t slot_draw_hold_us_max(struct slot *slot, int64_t ttl_ms)
{
    struct world *world = slot->client->world;
    int64_t hold_us_max = world->plan.hold_ms_max * 1000;
    int64_t left_us = world->plan.run_ms * 1000 - world->now_us;
    int64_t overrun_us = slot->named.claim.terms.at_least_ms * 2000;
    if (slot->named.claim.terms.once_per_ms != 0 && overrun_us > 0 && left_us > 0) {
        return overrun_us < left_us ? overrun_us : left_us;
    }
    if (ttl_ms > world->plan.usual_ttl_ms_max && left_us > hold_us_max &&
        (slot_has_long_jobs(slot) || dice_chance(&world->dice, 300))) {
        return left_us;
    }
    return hold_us_max;
}

/* How many may hold the key at once. */
static int64_t slot_draw_limit(struct slot *slot)
{
    const struct plan *plan = &slot->client->world->plan;
    if (!plan_has_kinds(plan)) {
        return 0;
    }
    int64_t kinds[4], n_kinds = 0;
    if (plan->has_writers) {
        kinds[n_kinds++] = 0;
    }
    if (plan->limit != 0) {
        kinds[n_kinds++] = plan->limit;
    }
    if (plan->has_two_limits) {
        kinds[n_kinds++] = plan->limit + 2;
    }
    if (plan->has_readers) {
        kinds[n_kinds++] = FOREVER;
    }
    return kinds[dice_between(&slot->client->world->dice, 0, n_kinds - 1)];
}

/* The details of a request: mostly the usual ones. One draw in each statement, so that their order
 * is the same for every compiler. */
struct ev_claim slot_draw_claim(struct slot *slot)
{
    struct client *client = slot->client;
    struct dice *dice = &client->world->dice;
    const struct plan *plan = &client->world->plan;
    struct ev_claim claim = {
        .from = client_request(client, slot->key),
        .terms =
            {
                .wait_ms = FOREVER,
                .retry_max = FOREVER,
                .attempt_timeout_ms = plan->redis_timeout_ms,
                .max_hold_ms = FOREVER,
            },
    };
    claim.terms.ttl_ms = slot_draw_ttl_ms(slot);
    claim.terms.retry_interval_ms = dice_between(dice, 10, plan->retry_ms_max);
    claim.terms.fail_fast = dice_chance(dice, 50);
    claim.terms.auto_refresh = !dice_chance(dice, plan->is_restless ? 400 : 80);
    if (dice_chance(dice, 100)) {
        claim.terms.wait_ms = 0;
    } else if (dice_chance(dice, 300)) {
        claim.terms.wait_ms = dice_small(dice, 1, plan->usual_ttl_ms_max * 2);
    }
    if (dice_chance(dice, 50)) {
        claim.terms.retry_max = dice_between(dice, 0, 5);
    }
    if (dice_chance(dice, 200)) {
        claim.terms.attempt_timeout_ms = dice_small(dice, 1, plan->redis_timeout_ms * 2);
    }
    if (dice_chance(dice, 80)) {
        claim.terms.max_hold_ms = dice_small(dice, 1, plan->hold_ms_max);
    }
    claim.terms.limit = slot_draw_limit(slot);
    if (plan->takes_several && claim.terms.limit > 0 && dice_chance(dice, 500)) {
        claim.terms.permits = dice_between(dice, 1, claim.terms.limit);
    }
    if (plan_has_kinds(plan) && claim.terms.limit == 0 &&
        dice_chance(dice, plan->rests_per_mille)) {
        claim.terms.at_least_ms = slot_draw_rest_ms(slot);
    }
    claim.terms.tells_wanted = claim.from.request_id % 2 == 0;
    /* The method `job` can declare any lock to be the run of a job. */
    claim.needs_consent = plan->has_consent && dice_chance(dice, 300);
    return claim;
}

/* The record of both keys, in their order. */
void slot_ask_for_both(struct slot *slot, struct ev_claim *claim)
{
    static struct buf records[CLIENT_KEYS_MAX];
    struct buf *record = &records[slot->key];
    for (int key = slot->key; record->len == 0 || key == slot->key + 1; key++) {
        record_write_bytes(record, client_key_name(key), 1);
        record_write_int(record, 0); /* against no quota */
        record_write_int(record, 0);
    }
    claim->n_keys = 2;
    claim->from.key = buf_bytes(record);
    claim->from.key_len = record->len;
}

void slot_claim(struct slot *slot)
{
    struct client *client = slot->client;
    struct dice *dice = &client->world->dice;
    struct ev_claim claim = slot_draw_claim(slot);
    if (slot->partner != NULL) {
        slot_ask_for_both(slot, &claim);
        slot->partner->state = SLOT_WAITING;
        slot->partner->claim_id = claim.from.request_id;
    }
    slot->state = SLOT_WAITING;
    slot->claim_id = claim.from.request_id;
    slot->unlock_id = 0;
    slot->will_cancel = dice_chance(dice, 100);
    client_send(client, &(struct event){.kind = EV_CLAIM, .claim = claim});
    if (slot->will_cancel) {
        slot_wait(slot, 0, client->world->plan.hold_ms_max * 1000);
    }
}

/* Now and then both slots want a key, and ask for both at once. */
static void slot_find_partner(struct slot *slot)
{
    struct client *client = slot->client;
    const struct plan *plan = &client->world->plan;
    struct slot *other = slot == &client->slots[0] ? &client->slots[1] : &client->slots[0];
    if (plan_has_kinds(plan) && other->state == SLOT_IDLE && slot->key + 1 < plan->n_keys &&
        dice_chance(&client->world->dice, 250)) {
        slot->partner = other;
        other->key = slot->key + 1;
        other->partner = NULL;
        other->will_cancel = false;
    }
}

static void slot_lock(struct slot *slot)
{
    struct client *client = slot->client;
    slot->key = (int)dice_between(&client->world->dice, 0, client->world->plan.n_keys - 1);
    for (int i = 0; i < CLIENT_SLOTS; i++) {
        const struct slot *other = &client->slots[i];
        if (other != slot && other->state != SLOT_IDLE && other->key == slot->key) {
            slot_rest(slot); /* who has a lock already does not ask for it */
            return;
        }
    }
    slot->partner = NULL;
    slot_find_partner(slot);
    slot_claim(slot);
}

/* Requests that hold nothing; each must be answered all the same. */
static void slot_ask_this_and_that(struct slot *slot)
{
    struct client *client = slot->client;
    struct dice *dice = &client->world->dice;
    struct ev_request from =
        client_request(client, (int)dice_between(dice, 0, client->world->plan.n_keys - 1));
    if (dice_chance(dice, 500)) {
        client_send(client, &(struct event){.kind = EV_INSPECT, .inspect = from});
    } else {
        client_send(client, &(struct event){.kind = EV_ECHO, .echo = from});
    }
    slot->state = SLOT_IDLE;
    slot_wait(slot, REST_US, REST_US + client->world->plan.think_ms_max * 1000);
}

static void slot_unlock(struct slot *slot)
{
    struct client *client = slot->client;
    struct dice *dice = &client->world->dice;
    struct ev_unlock unlock = {.from = client_request(client, slot->key)};
    if (dice_chance(dice, 300)) {
        unlock.fence = slot->fence;
    }
    bool is_silent = dice_chance(dice, 100);
    if (is_silent) {
        unlock.from.request_id = 0;
    }
    slot->state = SLOT_UNLOCKING;
    slot->unlock_id = unlock.from.request_id;
    oracle_believes_no_more(client->world->oracle, client->session_id, slot->key, slot->fence);
    client_send(client, &(struct event){.kind = EV_UNLOCK, .unlock = unlock});
    if (!client->world->is_calm && dice_chance(dice, 100)) {
        slot_claim(slot);
    } else if (is_silent) {
        slot_rest(slot);
    }
}

static void slot_refresh(struct slot *slot)
{
    struct client *client = slot->client;
    struct dice *dice = &client->world->dice;
    const struct plan *plan = &client->world->plan;
    struct ev_refresh refresh = {.from = client_request(client, slot->key), .fence = slot->fence};
    if (dice_chance(dice, plan->is_restless ? 1000 : 300)) {
        refresh.ttl_ms = slot_draw_ttl_ms(slot);
        int64_t until_ms = host_now_ms(client->host) + refresh.ttl_ms * 95 / 100;
        oracle_doubts(client->world->oracle, client->session_id, slot->key, slot->fence, until_ms);
        slot->doubt_id = refresh.from.request_id;
    }
    if (dice_chance(dice, 200)) {
        refresh.from.request_id = 0;
    }
    client_send(client, &(struct event){.kind = EV_REFRESH, .refresh = refresh});
    slot->will_refresh = dice_chance(dice, plan->is_restless ? 850 : 500);
    slot_wait(slot, 0, plan->hold_ms_max * 1000);
}

static void slot_cancel(struct slot *slot)
{
    struct client *client = slot->client;
    struct ev_cancel cancel = {.from = client_request(client, slot->key),
                               .target_request_id = slot->claim_id};
    if (dice_chance(&client->world->dice, 200)) {
        cancel.from.request_id = 0;
    }
    slot->will_cancel = false;
    client_send(client, &(struct event){.kind = EV_CANCEL, .cancel = cancel});
}

void client_say_hello(struct client *client)
{
    if (client->is_named) {
        client->connection = world_alloc(client->world, sizeof(*client->connection));
        client->connection->n_passing = UINT64_MAX;
    }
    if (client->is_durable) {
        client_send(client, &(struct event){.kind = EV_SESSION_DURABLE,
                                            .durable_session_id = client->session_id});
    }
}

bool client_connect(struct client *client)
{
    struct world *world = client->world;
    if (client->session_id != 0) {
        return true;
    }
    if (client->host->instance == 0 || client->host->is_stopping || client->host->is_hidden) {
        return false;
    }
    client->session_id = ++world->last_session_id;
    client->instance = client->host->instance;
    oracle_connected(world->oracle, client->host, client->session_id, client);
    client_say_hello(client);
    return true;
}

static void slot_on_task(void *ctx)
{
    struct slot *slot = ctx;
    struct client *client = slot->client;
    struct world *world = client->world;
    if (client_is_stalled(client)) {
        world_at(world, &slot->task, client->stalled_until_us);
        return;
    }
    if (client->is_away) {
        slot_wait(slot, 1000, 50000);
        return;
    }
    if (client->is_named && slot->state != SLOT_IDLE) {
        client_named_go_on(slot);
        return;
    }
    switch (slot->state) {
    case SLOT_IDLE:
        if (world->is_calm) {
            return;
        }
        if (!client_connect(client)) {
            slot_wait(slot, 1000, 500000);
        } else if (dice_chance(&world->dice, 50)) {
            slot_ask_this_and_that(slot);
        } else if (client->is_named) {
            client_named_lock(slot);
        } else {
            slot_lock(slot);
        }
        return;
    case SLOT_WAITING:
        if (slot->will_cancel) {
            slot_cancel(slot);
        }
        return;
    case SLOT_HOLDING:
        if (slot->will_refresh && !world->is_calm) {
            slot_refresh(slot);
        } else {
            slot_unlock(slot);
        }
        return;
    case SLOT_UNLOCKING:
        return;
    }
}

/* --- letters from the daemon ------------------------------------------------------------------ */

void slot_hold(struct slot *slot, int64_t ttl_ms)
{
    struct world *world = slot->client->world;
    slot->state = SLOT_HOLDING;
    slot->doubt_id = 0;
    slot->will_refresh = dice_chance(&world->dice, world->plan.is_restless ? 500 : 150);
    slot_wait(slot, 0, slot_draw_hold_us_max(slot, ttl_ms));
}

static void slot_granted(struct slot *slot, const struct fx_reply *reply)
{
    struct world *world = slot->client->world;
    struct fx_reply mine = *reply;
    for (size_t i = 0; i < reply->n_grants; i++) {
        if (reply->grants[i].key[0] == client_key_name(slot->key)[0]) {
            mine.fence = reply->grants[i].fence;
            mine.valid_until_ms = reply->grants[i].valid_until_ms;
        }
    }
    reply = &mine;
    slot->partner = NULL;
    slot->fence = reply->fence;
    oracle_believes(world->oracle, reply->session_id, slot->key, reply->fence,
                    reply->valid_until_ms);
    slot_hold(slot, reply->ttl_ms);
}

static void client_read_reply(struct client *client, enum effect_kind kind,
                              const struct fx_reply *reply)
{
    for (int i = 0; i < CLIENT_SLOTS; i++) {
        struct slot *slot = &client->slots[i];
        if (slot->state == SLOT_WAITING && slot->claim_id == reply->request_id) {
            if (kind == FX_GRANTED) {
                slot_granted(slot, reply);
            } else {
                slot_rest(slot);
            }
        } else if (slot->state == SLOT_UNLOCKING && slot->unlock_id == reply->request_id) {
            slot_rest(slot);
        } else if (kind == FX_REFRESHED && slot->state == SLOT_HOLDING &&
                   reply->key[0] == client_key_name(slot->key)[0] && /* masters count apart */
                   slot->fence == reply->fence && slot->doubt_id <= reply->request_id) {
            slot->doubt_id = 0;
            oracle_hears(client->world->oracle, client->session_id, slot->key, reply->fence,
                         reply->valid_until_ms);
        }
    }
}

static void client_read_notice(struct client *client, int key, enum effect_kind kind,
                               const struct fx_notice *notice)
{
    struct world *world = client->world;
    for (int i = 0; i < CLIENT_SLOTS; i++) {
        struct slot *slot = &client->slots[i];
        if (slot->state != SLOT_HOLDING || slot->key != key || slot->fence != notice->fence) {
            continue;
        }
        if (kind == FX_SAFE && slot->doubt_id == 0) {
            oracle_hears(world->oracle, client->session_id, slot->key, notice->fence,
                         notice->valid_until_ms);
        }
        if (kind == FX_AT_RISK && world->plan.is_restless) {
            slot_refresh(slot);
        }
        if (kind != FX_LOST) {
            continue;
        }
        oracle_believes_no_more(world->oracle, client->session_id, slot->key, slot->fence);
        if (dice_chance(&world->dice, 500)) {
            slot_unlock(slot);
        } else {
            slot_rest(slot);
        }
    }
}

/* The connection is over, from either end. */
void client_forget_all(struct client *client)
{
    oracle_peer_left(client->world->oracle, client->session_id);
    client->session_id = 0;
    client->is_away = false;
    client->connection = NULL;
    for (int i = 0; i < CLIENT_SLOTS; i++) {
        slot_rest(&client->slots[i]);
    }
}

static void letter_arrives_at_client(void *ctx)
{
    struct letter *letter = ctx;
    struct client *client = letter->client;
    if (client->session_id != letter->session_id || client->instance != letter->instance) {
        return; /* it has died, and was born again; or has come back by another connection */
    }
    if (client_is_stalled(client)) {
        world_at(client->world, &letter->task, client->stalled_until_us);
        return;
    }
    if (client->is_away && !letter->is_end) {
        return; /* it will see for itself what has become of its locks */
    }
    if (letter->connection != client->connection) {
        return; /* it was lost in a cut */
    }
    if (letter->effect.kind < FX_AT_RISK) {
        letter->effect.reply.grants = letter->grants;
    }
    if (client->is_named && !letter->is_end) {
        client_named_read(client, letter->key, &letter->effect);
    } else if (letter->is_end && (client->is_durable || client->is_named)) {
        client_go_away(client);
    } else if (letter->is_end) {
        client_forget_all(client);
    } else if (letter->effect.kind >= FX_AT_RISK) {
        client_read_notice(client, letter->key, letter->effect.kind, &letter->effect.notice);
    } else {
        client_read_reply(client, letter->effect.kind, &letter->effect.reply);
    }
}

struct client *client_find(struct host *host, uint64_t session_id)
{
    struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        struct client *client = &world->clients[host->idx * world->plan.n_clients + i];
        if (client->session_id == session_id) {
            return client;
        }
    }
    return NULL;
}

void client_write(struct host *host, const struct effect *effect)
{
    uint64_t session_id =
        effect->kind >= FX_AT_RISK ? effect->notice.session_id : effect->reply.session_id;
    struct client *client = client_find(host, session_id);
    if (client == NULL || (client->is_named && client->served != client->connection)) {
        return;
    }
    struct letter *letter = letter_new(client, letter_arrives_at_client);
    letter->effect = *effect; /* whose text is lent for a moment only */
    if (effect->kind >= FX_AT_RISK) {
        letter->key = effect->notice.key[0] - client_key_name(0)[0];
    }
    if (effect->kind == FX_REFRESHED) {
        letter->effect.reply.key = client_key_name(effect->reply.key[0] - 'a');
    }
    bool is_grant = effect->kind == FX_GRANTED || effect->kind == FX_REPEATED;
    for (size_t i = 0; is_grant && i < effect->reply.n_grants; i++) {
        letter->grants[i] = effect->reply.grants[i];
        letter->grants[i].key = client_key_name(effect->reply.grants[i].key[0] - 'a');
    }
    world_at(client->world, &letter->task, client_arrival(client, &client->from_us));
    if (client->connection != NULL) {
        client_named_risk_cut(client);
    }
}

void client_end_of_stream(struct host *host)
{
    struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        struct client *client = &world->clients[host->idx * world->plan.n_clients + i];
        if (client->session_id == 0) {
            continue;
        }
        struct letter *letter = letter_new(client, letter_arrives_at_client);
        letter->is_end = true;
        world_at(world, &letter->task, client_arrival(client, &client->from_us));
    }
}

/* --- life ------------------------------------------------------------------------------------- */

void client_leave(struct client *client)
{
    if (client->session_id == 0) {
        return;
    }
    client->instance = client->host->instance; /* whom it has a session with, if with any */
    client_send(client,
                &(struct event){.kind = EV_SESSION_GONE, .gone.session_id = client->session_id});
    client_forget_all(client);
}

void client_kill(struct client *client)
{
    TRACE(client->world, "host %d: client %d (peer %llu) dies", client->host->idx, client->idx,
          (unsigned long long)client->session_id);
    client->stalled_until_us = 0;
    client_leave(client);
}

bool client_is_any_holding(const struct host *host)
{
    const struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        const struct client *client = &world->clients[host->idx * world->plan.n_clients + i];
        for (int j = 0; j < CLIENT_SLOTS; j++) {
            if (client->slots[j].state == SLOT_HOLDING) {
                return true;
            }
        }
    }
    return false;
}

void client_keep_locks(struct host *host, int64_t until_us)
{
    struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        struct client *client = &world->clients[host->idx * world->plan.n_clients + i];
        for (int j = 0; j < CLIENT_SLOTS; j++) {
            if (client->slots[j].state == SLOT_HOLDING) {
                world_at(world, &client->slots[j].task, until_us);
            }
        }
    }
}

void client_vanish_all(struct host *host)
{
    struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        struct client *client = &world->clients[host->idx * world->plan.n_clients + i];
        client->stalled_until_us = 0;
        if (client->session_id != 0) {
            client_forget_all(client);
        }
    }
}

void client_stall(struct client *client, int64_t until_us)
{
    if (client_is_stalled(client)) {
        return;
    }
    TRACE(client->world, "host %d: client %d stalls", client->host->idx, client->idx);
    client->stalled_until_us = until_us | 1;
}

void client_stall_all(struct host *host, int64_t until_us)
{
    struct world *world = host->world;
    for (int i = 0; i < world->plan.n_clients; i++) {
        client_stall(&world->clients[host->idx * world->plan.n_clients + i], until_us);
    }
}

void client_force(struct client *client, int key)
{
    bool is_gentle = client->world->plan.is_gentle;
    if (client->is_named && client->is_away) {
        return;
    }
    if (client->session_id != 0) {
        client_send(client, &(struct event){
                                .kind = EV_FORCE,
                                .force = {.from = client_request(client, key), .now = !is_gentle}});
    }
}

void client_begin(struct client *client, struct world *world, struct host *host, int idx)
{
    *client = (struct client){.world = world, .host = host, .idx = idx};
    client->is_durable = world->plan.is_durable && idx % 4 != 3;
    client->back = (struct task){.run = client_on_return, .ctx = client};
    client->is_named = world->plan.named_every != 0 && idx % world->plan.named_every == 0;
    client->cut = (struct task){.run = client_named_on_cut, .ctx = client};
    for (int i = 0; i < CLIENT_SLOTS; i++) {
        struct slot *slot = &client->slots[i];
        slot->client = client;
        slot->task = (struct task){.run = slot_on_task, .ctx = slot};
        slot_rest(slot);
    }
}
