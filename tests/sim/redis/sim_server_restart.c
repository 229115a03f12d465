/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Ends one run of the simulated Redis and begins the next: by a restart, or by a failover. In a
 * partition the replaced master keeps running for the hosts that stay with it. FLUSHALL and
 * evictions lose data within a run.
 */

#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"
#include "tests/sim/redis/sim_link.h"
#include "tests/sim/redis/sim_server.h"

enum {
    FIRST_REPLICA_US = 1000000,     /* after a restart */
    NEXT_REPLICA_US_MAX = 10000000, /* after a failover */
};

/* Resets the connections that lead to a run of Redis that has ended. */
static void sim_server_reset_stale(struct sim_server *server)
{
    struct sim_conn **at = &server->conns;
    while (*at != NULL) {
        struct sim_conn *conn = *at;
        if (conn->epoch == sim_server_epoch_of(server, conn->host)) {
            at = &conn->next;
            continue;
        }
        *at = conn->next;
        if (conn->link != NULL) {
            sim_link_break(conn->link, "connection reset by peer");
        }
    }
}

static void sim_server_reset_subscription(struct sim_server *server, int host)
{
    host_cut_subscription(&server->world->hosts[host],
                          dice_small(&server->world->dice, 1000, 2000000));
}

static void sim_server_start_run(struct sim_server *server, const struct model_data *data,
                                 int64_t up_at_us)
{
    struct model_data *now = redis_model_data(server->model);
    struct model_identity *identity = redis_model_identity(server->model);
    server->epoch++;
    server->down_until_us = up_at_us;
    sim_server_hinder(server, up_at_us);
    if (data != now) {
        server->lost_data_at_us = server->world->now_us;
    }
    redis_model_statistics(server->model)->n_evicted = 0;
    redis_model_statistics(server->model)->n_commands = SIM_OLD_COMMANDS;
    identity->run++;
    identity->history++;
    identity->was_replica = data == &server->saved;
    if (!identity->was_replica) {
        world_at(server->world, &server->first_replica, up_at_us + FIRST_REPLICA_US);
    }
    identity->started_us = clock_at_us(&server->wall, up_at_us);
    if (data == NULL) {
        now->n_entries = now->n_members = 0;
    } else if (data != now) {
        *now = server->restored = *data;
    }
    const char *const flush[] = {"SCRIPT", "FLUSH"};
    redis_model_run(server->model, 2, flush, (const size_t[]){6, 5});
    sim_server_settle(server);
    sim_server_reset_stale(server);
    for (int i = 0; i < world_count_hosts(server->world); i++) {
        if (!server->paths[i].is_with_former) {
            sim_server_reset_subscription(server, i);
        }
    }
}

void sim_server_restart(struct sim_server *server, const struct model_data *data, int64_t up_at_us)
{
    sim_server_end_former(server);
    sim_server_start_run(server, data, up_at_us);
    sim_replica_disconnect(server, up_at_us + FIRST_REPLICA_US);
}

void sim_server_flush(struct sim_server *server)
{
    redis_model_run(server->model, 1, (const char *[]){"FLUSHALL"}, (const size_t[]){8});
    server->lost_data_at_us = server->world->now_us;
    host_flushed(server->world);
    sim_server_settle(server);
}

void sim_server_evict(struct sim_server *server, struct dice *dice)
{
    static const int shares_per_mille[] = {0, 200, 500, 1000};
    struct world *world = server->world;
    struct model_data *data = redis_model_data(server->model);
    struct model_statistics *statistics = redis_model_statistics(server->model);
    int per_mille = shares_per_mille[dice_between(dice, 0, 3)];
    TRACE(world, "redis: evicts keys");
    sim_server_settle(server);
    oracle_evicted(world->oracle);
    statistics->n_evicted++;
    for (size_t i = data->n_entries; i-- > 0;) {
        struct model_entry entry = data->entries[i];
        bool may_evict = entry.expire_at_ms != -1 || world->plan.policy == POLICY_ALLKEYS;
        if (may_evict && dice_chance(dice, per_mille)) {
            TRACE(world, "redis: %.*s is evicted", (int)entry.key_len, entry.key);
            redis_model_delete(server->model, entry.key, entry.key_len);
            statistics->n_evicted++;
        }
    }
    /* Only once in a run, because a second reset soon after the first can hide an eviction. */
    if (statistics->n_commands >= SIM_OLD_COMMANDS && dice_chance(dice, 200)) {
        TRACE(world, "redis: CONFIG RESETSTAT");
        statistics->n_evicted = statistics->n_commands = 0;
    }
    sim_server_settle(server);
}

void sim_server_promote(struct sim_server *server, unsigned staying)
{
    struct world *world = server->world;
    TRACE(world, "nemesis: a replica takes over");
    oracle_promoted(world->oracle, sim_replica_was_known(server));
    sim_server_end_former(server);
    if (staying != 0) {
        struct redis_model *former = server->model;
        server->model = server->former;
        server->former = former;
        *redis_model_identity(server->model) = *redis_model_identity(former);
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        server->paths[i].is_with_former = (staying >> i & 1) != 0;
    }
    sim_server_start_run(server, &server->saved, world->now_us + 1000);
    if (world->plan.has_replica) { /* a second replica follows at once, or the old master later */
        int64_t within_us = dice_chance(&world->dice, 500) ? 1000 : NEXT_REPLICA_US_MAX;
        sim_replica_disconnect(server, world->now_us + dice_small(&world->dice, 1, within_us));
    }
}

void sim_server_end_former(struct sim_server *server)
{
    for (int i = 0; i < server->world->plan.n_hosts; i++) {
        if (server->paths[i].is_with_former) {
            TRACE(server->world, "host %d: leaves the former master", i);
            server->paths[i].is_with_former = false;
            sim_server_reset_subscription(server, i);
        }
    }
    sim_server_reset_stale(server);
}
