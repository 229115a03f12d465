/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Carries calls to the simulated Redis and replies back, with delays:
 *
 *      link ---- delay, block ----> run the model ---- delay, block ----> link, if it still listens
 */

#include "tests/sim/redis/sim_server.h"

#include "daemon/base/alloc.h"
#include "daemon/redis/topology/key_names.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"
#include "tests/sim/redis/sim_link.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct sim_server *sim_server_new(struct redis_model *model)
{
    struct sim_server *server = alloc_zeroed(1, sizeof(*server));
    server->model = model;
    server->former = redis_model_new();
    return server;
}

struct sim_server *sim_server_free(struct sim_server *server)
{
    redis_model_free(server->former);
    free(server);
    return NULL;
}

static void sim_server_on_expiry(void *ctx)
{
    sim_server_settle(ctx);
}

int64_t sim_server_wall_us(const struct sim_server *server)
{
    return clock_at_us(&server->wall, server->world->now_us);
}

static void sim_server_set_clock(struct sim_server *server)
{
    redis_model_set_clock(server->model, sim_server_wall_us(server));
    redis_model_set_clock(server->former, sim_server_wall_us(server));
}

/* Stores a fencing counter without a list of daemons, so that the first roll call begins no
 * recovery. In a cluster the first daemons always wait. */
static void sim_server_add_counter(struct sim_server *server)
{
    sim_server_set_clock(server);
    redis_model_run(server->model, 3, (const char *[]){"SET", KEY_NAMES_FENCES, "1"},
                    (const size_t[]){3, strlen(KEY_NAMES_FENCES), 1});
}

/* Redis has forgotten nothing, but has a new history. */
static void sim_server_on_first_replica(void *ctx)
{
    struct sim_server *server = ctx;
    TRACE(server->world, "redis: the first replica comes");
    redis_model_identity(server->model)->history++;
}

static void sim_server_reset_model(struct redis_model *model, struct audience *audience,
                                   struct world *world)
{
    enum variant variant = world->plan.variant;
    static const char *const policies[] = {[POLICY_NOEVICTION] = "noeviction",
                                           [POLICY_VOLATILE] = "volatile-lru",
                                           [POLICY_ALLKEYS] = "allkeys-random"};
    *audience = (struct audience){.world = world, .model = model};
    redis_model_reset(model);
    redis_model_set_publish(model, host_publish, audience);
    redis_model_set_channels(model, host_channel);
    *redis_model_statistics(model) = (struct model_statistics){
        .policy = policies[world->plan.policy], .n_commands = SIM_OLD_COMMANDS};
    *redis_model_quirks(model) = (struct model_quirks){
        .needs_declared_keys = variant == VARIANT_DECLARED_KEYS,
        .hides_info = variant == VARIANT_NO_INFO,
        .has_constant_replid = variant == VARIANT_CONSTANT_REPLID,
        .is_replica_writable = world->plan.is_replica_writable,
        .is_sharded = variant == VARIANT_SHARDED,
        .has_pattern_subscriber = world->plan.has_pattern_subscriber,
    };
}

void sim_server_begin(struct sim_server *server, struct world *world)
{
    struct redis_model *model = server->model, *former = server->former;
    *server = (struct sim_server){.world = world, .model = model, .former = former};
    sim_server_reset_model(model, &server->audiences[0], world);
    sim_server_reset_model(former, &server->audiences[1], world);
    server->expiry = (struct task){.run = sim_server_on_expiry, .ctx = server};
    server->first_replica = (struct task){.run = sim_server_on_first_replica, .ctx = server};
    /* A time in 2026. The clock runs within the margin, except in worlds that test the opposite. */
    server->wall.offset_us = INT64_C(1770000000000000) + dice_between(&world->dice, 0, 100000000);
    server->wall.rate_ppm = dice_between(&world->dice, -4400, 4400);
    if (world->plan.trouble == TROUBLE_FAST_CLOCK) {
        server->wall.rate_ppm = dice_between(&world->dice, 20000, 60000);
    }
    /* Redis has been running for long, and all daemons have joined before the faults begin. */
    *redis_model_identity(model) = (struct model_identity){.run = world->plan.seed,
                                                           .history = ~world->plan.seed,
                                                           .port = 6379,
                                                           .is_node = world->plan.n_masters > 1};
    sim_replica_begin(server);
    sim_slots_begin(&server->slots, world);
    sim_server_add_counter(server);
}

void sim_server_settle(struct sim_server *server)
{
    const struct model_entry *entry;
    sim_server_set_clock(server);
    while ((entry = redis_model_find_expired(server->model)) != NULL) {
        struct model_entry copy = *entry;
        TRACE(server->world, "redis: %.*s has run out", (int)copy.key_len, copy.key);
        redis_model_delete(server->model, copy.key, copy.key_len);
        oracle_ran_out(server->world->oracle, copy.key, copy.key_len);
    }
    int64_t next_ms = redis_model_next_expiry_ms(server->model);
    if (next_ms == INT64_MAX) {
        world_cancel(server->world, &server->expiry);
    } else {
        world_at(server->world, &server->expiry, clock_when_us(&server->wall, next_ms));
    }
}

/* --- the network ------------------------------------------------------------------------------ */

struct redis_model *sim_server_model_of(const struct sim_server *server, int host)
{
    return server->paths[host].is_with_former ? server->former : server->model;
}

uint64_t sim_server_epoch_of(const struct sim_server *server, int host)
{
    return server->paths[host].is_with_former ? server->epoch - 1 : server->epoch;
}

int64_t sim_server_blocked_until_us(const struct sim_server *server, int host)
{
    const struct sim_path *path = &server->paths[host];
    return path->blocked_until_us > path->cut_off_until_us ? path->blocked_until_us
                                                           : path->cut_off_until_us;
}

void sim_server_cut_off(struct sim_server *server, int host, int64_t until_us)
{
    if (until_us <= server->paths[host].cut_off_until_us) {
        return;
    }
    TRACE(server->world, "host %d: cut off for %" PRId64 " ms", host,
          (until_us - server->world->now_us) / 1000);
    server->paths[host].cut_off_until_us = until_us;
    sim_server_hinder_path(server, host, until_us);
    oracle_unheard(server->world->oracle, until_us);
}

void sim_server_hinder(struct sim_server *server, int64_t until_us)
{
    if (server->hindered_until_us < until_us) {
        server->hindered_until_us = until_us;
    }
}

void sim_server_hinder_path(struct sim_server *server, int host, int64_t until_us)
{
    if (server->paths[host].hindered_until_us < until_us) {
        server->paths[host].hindered_until_us = until_us;
    }
}

int64_t sim_server_delay_us(struct sim_server *server, int host)
{
    struct world *world = server->world;
    if (server->paths[host].slow_until_us > world->now_us) {
        return dice_small(&world->dice, 500, world->plan.redis_timeout_ms * 1500);
    }
    return dice_small(&world->dice, 30, 600);
}

/* The latest of three instants. Arrivals are even and pauses end at odd microseconds, so that what
 * comes after a pause does not overtake what waited for its end. */
static int64_t sim_server_later(int64_t a_us, int64_t b_us, int64_t c_us)
{
    int64_t later_us = a_us > b_us ? a_us : b_us;
    return ((later_us > c_us ? later_us : c_us) + 1) & ~INT64_C(1);
}

int sim_call_n_keys(const struct sim_call *call)
{
    int n_keys = 0;
    for (size_t i = 0; i < call->argv_len[2]; i++) {
        n_keys = n_keys * 10 + call->argv[2][i] - '0';
    }
    return n_keys;
}

struct sim_call *sim_server_new_call(struct sim_server *server, struct sim_conn *conn)
{
    struct sim_call *call = server->free_calls;
    if (call != NULL) {
        server->free_calls = call->next;
    } else {
        call = world_alloc(server->world, sizeof(*call));
    }
    call->conn = conn;
    call->is_back = call->is_orphan = false;
    call->deadline_us = 0;
    call->bytes_len = 0;
    call->next = NULL;
    return call;
}

void sim_server_free_call(struct sim_server *server, struct sim_call *call)
{
    assert(!timer_is_set(&call->task.timer));
    call->next = server->free_calls;
    server->free_calls = call;
}

/* Copies the reply into the call, because the model's own is valid only for a moment. */
static void sim_server_keep_reply(struct sim_call *call, const struct resp_value *reply)
{
    call->reply = *reply;
    if (reply->text != NULL) {
        size_t len = reply->len < CALL_TEXT_CAP - 1 ? reply->len : CALL_TEXT_CAP - 1;
        memcpy(call->text, reply->text, len);
        call->text[len] = '\0';
        call->reply.text = call->text;
        call->reply.len = len;
    }
    if (reply->kind == RESP_LIST) {
        assert(reply->n_items <= CALL_ITEMS_MAX);
        memcpy(call->items, reply->items, reply->n_items * sizeof(*reply->items));
        call->reply.items = call->items;
        size_t used = 0;
        for (size_t i = 0; i < reply->n_items; i++) {
            struct resp_value *item = &call->items[i];
            if (item->text != NULL) {
                assert(used + item->len < sizeof(call->text));
                item->text = memcpy(call->text + used, item->text, item->len + 1);
                used += item->len + 1;
            }
        }
    }
}

/* Prints each line of a script's reply after the name of its lock. */
static void sim_server_print_lines(const struct sim_call *call, char *ret, size_t cap)
{
    size_t len = 0;
    for (size_t i = 0; i < call->reply.n_items && len < cap; i++) {
        char line[64];
        if (call->items[i].kind == RESP_INTEGER) {
            snprintf(line, sizeof(line), "ours fence=%lld", (long long)call->items[i].integer);
        } else {
            snprintf(line, sizeof(line), "%s", call->items[i].text);
        }
        len += (size_t)snprintf(ret + len, cap - len, "%s%.*s %s", i > 0 ? ", " : "",
                                (int)call->argv_len[3 + i], call->argv[3 + i], line);
    }
}

static void sim_server_trace_call(const struct sim_server *server, const struct sim_call *call)
{
    const struct resp_value *reply = &call->reply;
    char said[256];
    if (!server->world->is_traced) {
        return;
    }
    if (reply->kind == RESP_LIST && strcmp(call->word, "ROLE") == 0) {
        snprintf(said, sizeof(said), "%zu replicas", reply->items[2].n_items);
    } else if (reply->kind == RESP_LIST && strcmp(call->word, "hosts") == 0) {
        snprintf(said, sizeof(said), "%" PRId64 ", %" PRId64 ", mark \"%s\"",
                 reply->items[0].integer, reply->items[1].integer,
                 reply->items[reply->n_items - 1].text);
    } else if (reply->kind == RESP_LIST && reply->items[reply->n_items - 1].kind == RESP_TEXT) {
        sim_server_print_lines(call, said, sizeof(said));
    } else if (reply->kind == RESP_LIST) {
        snprintf(said, sizeof(said), "%" PRId64 ", %" PRId64, reply->items[0].integer,
                 reply->items[1].integer);
    } else if (reply->kind == RESP_INTEGER) {
        snprintf(said, sizeof(said), "%" PRId64, reply->integer);
    } else {
        snprintf(said, sizeof(said), "%.60s", reply->text);
    }
    world_print(server->world, "%s: host %d%s, %s: %s",
                server->paths[call->conn->host].is_with_former ? "former redis" : "redis",
                call->conn->host, call->is_orphan ? " (that has closed the connection)" : "",
                call->word, said);
}

/* The error with which a node of a cluster refuses the call; NULL: it executes it. */
static const char *sim_server_redirect(const struct sim_server *server, struct sim_call *call,
                                       char ret[SIM_REFUSAL_CAP])
{
    struct sim_conn *conn = call->conn;
    bool was_asking = conn->is_asking;
    conn->is_asking = strcmp(call->word, "ASKING") == 0;
    return server->world->plan.n_masters > 1
               ? sim_slots_refuse(&server->slots, conn->master, was_asking, call, ret)
               : NULL;
}

static void sim_server_say(struct sim_call *call, enum resp_kind kind, const char *text)
{
    struct resp_value reply = {.kind = kind, .text = text, .len = strlen(text)};
    sim_server_keep_reply(call, &reply);
}

static void sim_server_execute(struct sim_server *server, struct sim_call *call)
{
    char redirect[SIM_REFUSAL_CAP];
    const char *text = sim_server_redirect(server, call, redirect);
    struct world *world = server->world;
    struct redis_model *model = sim_server_model_of(server, call->conn->host);
    sim_server_set_clock(server);
    if (server->refuses_until_us > world->now_us &&
        dice_chance(&world->dice, server->refuses_per_mille)) {
        sim_server_say(call, RESP_ERROR, server->refusal);
    } else if (text != NULL) {
        sim_server_say(call, RESP_ERROR, text);
    } else if (call->conn->is_asking) {
        sim_server_say(call, RESP_STATUS, "OK");
    } else if (strcmp(call->word, "WAIT") == 0) {
        call->reply = (struct resp_value){.kind = RESP_INTEGER,
                                          .integer = sim_replica_count_confirming(server, call)};
    } else {
        if (model == server->model) {
            oracle_before_call(world->oracle, call->conn->master);
        }
        redis_model_set_replica(model, server->readonly_until_us > world->now_us);
        sim_server_keep_reply(call, sim_slots_run(&server->slots, model, call->conn->master, call));
    }
    if (strcmp(call->word, "hosts") == 0 && call->reply.kind == RESP_LIST &&
        call->reply.items[0].integer != 0) {
        world_disturb(world, SIM_DOUBT_MS); /* nothing new is granted until after the next call */
    }
    sim_server_trace_call(server, call);
    if (!world->hosts[call->conn->host].is_hidden) {
        if (model == server->model) {
            oracle_executed(world->oracle, call);
        } else {
            oracle_executed_by_former(world->oracle, call);
        }
    }
    sim_server_settle(server);
}

static void sim_server_send_back(struct sim_server *server, struct sim_call *call)
{
    struct sim_conn *conn = call->conn;
    int64_t at_us = server->world->now_us + sim_server_delay_us(server, conn->host);
    call->is_back = true;
    conn->out_us = sim_server_later(at_us, conn->out_us, conn->out_blocked_until_us);
    world_at(server->world, &call->task, conn->out_us);
}

/* All calls of a path wait for the same instant, so they keep their order if its cut is
 * prolonged. */
static void sim_server_retransmit(struct sim_server *server, struct sim_call *call)
{
    struct sim_path *path = &server->paths[call->conn->host];
    if (path->retransmit_at_us <= server->world->now_us) {
        path->retransmit_at_us = path->cut_off_until_us;
    }
    world_at(server->world, &call->task, path->retransmit_at_us);
}

static void sim_server_on_call(void *ctx)
{
    struct sim_call *call = ctx;
    struct sim_conn *conn = call->conn;
    struct sim_server *server = conn->server;
    bool is_reset = conn->is_process_dead || conn->epoch != sim_server_epoch_of(server, conn->host);
    bool is_discarded = call->is_dropped && call->is_orphan && !server->world->plan.has_proxy;
    bool is_lost = call->is_back ? conn->link == NULL : is_reset || is_discarded;
    if (is_lost) {
        if (call->is_orphan) {
            sim_server_free_call(server, call);
        }
        return; /* the end of the connection tells the host */
    }
    call->is_dropped = server->paths[conn->host].cut_off_until_us > server->world->now_us;
    if (call->is_dropped) {
        sim_server_retransmit(server, call);
        return;
    }
    if (call->is_back) {
        struct host *host = &server->world->hosts[conn->host];
        if (host_is_running(host)) {
            sim_link_take(conn->link, call);
        } else {
            world_at(server->world, &call->task, host->paused_until_us);
        }
        return;
    }
    if (server->paused_until_us > server->world->now_us) {
        world_at(server->world, &call->task, server->paused_until_us);
        return;
    }
    if (strcmp(call->word, "WAIT") == 0 &&
        sim_replica_blocks_until_us(server, call) > server->world->now_us) {
        world_at(server->world, &call->task, sim_replica_blocks_until_us(server, call));
        return;
    }
    sim_server_execute(server, call);
    if (call->is_orphan) {
        sim_server_free_call(server, call);
    } else {
        sim_server_send_back(server, call);
    }
}

void sim_server_take(struct sim_server *server, struct sim_call *call)
{
    struct sim_conn *conn = call->conn;
    int64_t at_us = server->world->now_us + sim_server_delay_us(server, conn->host);
    call->task.run = sim_server_on_call;
    call->task.ctx = call;
    call->is_dropped = conn->in_blocked_until_us > server->world->now_us;
    conn->in_us = sim_server_later(at_us, conn->in_us, conn->in_blocked_until_us);
    world_at(server->world, &call->task, conn->in_us);
}

/* --- connections ------------------------------------------------------------------------------ */

struct sim_conn *sim_server_connect(struct sim_server *server, int host, int master,
                                    struct link *link)
{
    struct sim_conn *conn = world_alloc(server->world, sizeof(*conn));
    conn->server = server;
    conn->host = host;
    conn->master = master;
    conn->link = link;
    conn->is_second = link->is_second;
    conn->epoch = sim_server_epoch_of(server, host);
    conn->next = server->conns;
    server->conns = conn;
    return conn;
}

void sim_server_kill_former(struct sim_server *server, const struct sim_conn *conn)
{
    for (struct sim_conn *other = server->conns; other != NULL; other = other->next) {
        if (other != conn && other->host == conn->host && other->master == conn->master &&
            other->is_second == conn->is_second) {
            other->is_process_dead = true;
        }
    }
}

void sim_server_cut(struct sim_server *server, struct sim_conn *conn)
{
    sim_server_hinder_path(server, conn->host, server->world->now_us);
    if (dice_chance(&server->world->dice, 500)) {
        conn->is_process_dead = true;
    }
    if (conn->link != NULL) {
        sim_link_break(conn->link, "connection reset by peer");
    }
}
