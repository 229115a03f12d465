/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the state of the replica, and shows it to the master's INFO, ROLE and WAIT.
 */

#include "tests/sim/redis/sim_replica.h"

#include "tests/sim/redis/sim_server.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

enum { REPLICA_AGE_US_MAX = 16000000, REPLICA_NOTICED_US = 10100000, WAIT_ARG_TIMEOUT = 2 };

static bool sim_replica_is_silent(const struct sim_server *server)
{
    return server->replica.is_online && server->world->now_us < server->replica.silent_until_us;
}

static void sim_replica_set_online(struct sim_server *server, bool is_online)
{
    struct sim_replica *replica = &server->replica;
    TRACE(server->world, "redis: the replica is %s", is_online ? "online" : "offline");
    replica->is_online = is_online;
    replica->changed_at_us = server->world->now_us;
    redis_model_identity(server->model)->has_replica = is_online;
    if (replica->silent_until_us > server->world->now_us) {
        replica->silent_until_us = server->world->now_us;
    }
}

static void sim_replica_on_arrival(void *ctx)
{
    sim_replica_set_online(ctx, true);
}

static void sim_replica_on_timeout(void *ctx)
{
    struct sim_server *server = ctx;
    if (sim_replica_is_silent(server)) {
        sim_replica_disconnect(server, server->replica.silent_until_us);
    }
}

void sim_replica_begin(struct sim_server *server)
{
    server->replica = (struct sim_replica){
        .timeout = {.run = sim_replica_on_timeout, .ctx = server},
        .arrival = {.run = sim_replica_on_arrival, .ctx = server},
    };
    if (server->world->plan.has_replica) {
        sim_replica_set_online(server, true);
    }
}

void sim_replica_fall_silent(struct sim_server *server, int64_t until_us)
{
    struct sim_replica *replica = &server->replica;
    if (!replica->is_online) {
        return;
    }
    if (!sim_replica_is_silent(server)) {
        TRACE(server->world, "redis: the replica falls silent");
        sim_server_settle(server);
        server->saved = *redis_model_data(server->model);
        replica->silent_since_us = server->world->now_us;
    }
    if (replica->silent_until_us < until_us) {
        replica->silent_until_us = until_us;
    }
}

void sim_replica_time_out(struct sim_server *server, int64_t at_us)
{
    world_at(server->world, &server->replica.timeout, at_us);
}

void sim_replica_disconnect(struct sim_server *server, int64_t until_us)
{
    if (!server->world->plan.has_replica) {
        return;
    }
    sim_replica_set_online(server, false);
    world_cancel(server->world, &server->replica.timeout);
    world_at(server->world, &server->replica.arrival, until_us);
}

bool sim_replica_can_take_over(const struct sim_server *server)
{
    int64_t age_us = server->world->now_us - server->replica.silent_since_us;
    return sim_replica_is_silent(server) && age_us <= REPLICA_AGE_US_MAX;
}

bool sim_replica_was_known(const struct sim_server *server)
{
    const struct sim_replica *replica = &server->replica;
    return server->world->plan.has_replica && server->world->plan.variant != VARIANT_NO_INFO &&
           (replica->changed_at_us == 0 ||
            replica->changed_at_us + REPLICA_NOTICED_US <= replica->silent_since_us);
}

/* A replaced master has no replica, although it might still list one. */
static bool sim_replica_is_reachable(const struct sim_server *server, const struct sim_call *call)
{
    return server->replica.is_online && !server->paths[call->conn->host].is_with_former;
}

int64_t sim_replica_blocks_until_us(const struct sim_server *server, struct sim_call *wait)
{
    const struct sim_replica *replica = &server->replica;
    if (wait->deadline_us == 0) {
        char timeout_ms[24];
        assert(wait->argc > WAIT_ARG_TIMEOUT);
        snprintf(timeout_ms, sizeof(timeout_ms), "%.*s", (int)wait->argv_len[WAIT_ARG_TIMEOUT],
                 wait->argv[WAIT_ARG_TIMEOUT]);
        wait->deadline_us = server->world->now_us + strtoll(timeout_ms, NULL, 10) * 1000;
    }
    if (sim_replica_is_reachable(server, wait) && replica->silent_until_us < wait->deadline_us) {
        return replica->silent_until_us;
    }
    return wait->deadline_us;
}

int64_t sim_replica_count_confirming(const struct sim_server *server, const struct sim_call *wait)
{
    return sim_replica_is_reachable(server, wait) && !sim_replica_is_silent(server) ? 1 : 0;
}
