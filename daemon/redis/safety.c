/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/redis/safety.h"

#include "daemon/base/clock.h"
#include "daemon/core/event.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/replica_ack.h"
#include "daemon/redis/topology/server.h"

#include <string.h>

enum { SAFETY_PAUSE_MS = 5000 }; /* frequent roll calls cause no frequent questions */

/* --- replies ---------------------------------------------------------------------------------- */

static void safety_on_memory(void *ctx, const struct resp_value *value, const char *text)
{
    struct endpoint *endpoint = ctx;
    char policy[HANDSHAKE_POLICY_CAP] = "";
    (void)text;
    if (value == NULL || value->kind != RESP_TEXT) {
        return;
    }
    handshake_read_policy(value, policy);
    if (policy[0] != '\0') {
        endpoint->safety.evicts = true;
    } else if (endpoint->safety.evicts) {
        /* Locks might be missing. If scripts cannot call INFO, a new connection begins a
         * recovery. */
        link_break(endpoint->link, "Redis no longer evicts keys");
    }
}

static void safety_on_wait(void *ctx, const struct resp_value *value, const char *text)
{
    struct endpoint *endpoint = ctx;
    (void)text;
    if (value != NULL) {
        endpoint->safety.refuses_wait = value->kind == RESP_ERROR;
    }
}

static void safety_on_replication(void *ctx, const struct resp_value *value, const char *text)
{
    struct endpoint *endpoint = ctx;
    (void)text;
    if (value != NULL) {
        endpoint->safety.hides_replicas = replica_ack_count_info(value) == REPLICAS_UNKNOWN;
    }
}

static bool safety_needs_all_replicas(const struct endpoint *endpoint)
{
    return endpoint->replica_ack != NULL && endpoint->replica_ack->n_replicas == REPLICAS_ALL;
}

static void safety_on_role(void *ctx, const struct resp_value *value, const char *text)
{
    struct endpoint *endpoint = ctx;
    const char *replication[] = {"INFO", "replication", NULL};
    (void)text;
    if (value == NULL) {
        return;
    }
    bool has_role =
        value->kind == RESP_LIST && value->n_items > 0 && value->items[0].kind == RESP_TEXT;
    if (has_role && strcmp(value->items[0].text, "master") != 0) {
        link_break(endpoint->link, "Redis has become a replica");
    } else if (replica_ack_count_role(value) != REPLICAS_UNKNOWN) {
        endpoint->safety.hides_replicas = false;
    } else if (safety_needs_all_replicas(endpoint)) {
        (void)link_probe(endpoint->link, replication, safety_on_replication, endpoint);
    }
}

/* --- questions -------------------------------------------------------------------------------- */

void safety_on_roll_call(struct server *server, const struct ev_roll_call *answer)
{
    struct endpoint *endpoint = server_route(server, answer->route_id);
    const char *memory[] = {"INFO", "memory", NULL};
    const char *wait[] = {"WAIT", "0", "1", NULL}; /* for no replica, so it delays no command */
    const char *role[] = {"ROLE", NULL};
    int64_t now_ms = clock_now_ms();
    if (answer->answer != ANSWER_OURS) {
        return;
    }
    /* A recovery has Redis to itself. */
    bool is_due = !answer->is_recovering && now_ms >= endpoint->safety.next_check_ms;
    /* Without INFO, no roll call can recognize a replica that accepts writes. */
    if (endpoint->hides_info || (is_due && safety_needs_all_replicas(endpoint))) {
        (void)link_probe(endpoint->link, role, safety_on_role, endpoint);
    }
    if (!is_due) {
        return;
    }
    endpoint->safety.next_check_ms = now_ms + SAFETY_PAUSE_MS;
    if (endpoint->hides_evictions) {
        (void)link_probe(endpoint->link, memory, safety_on_memory, endpoint);
    }
    if (endpoint->has_replica) {
        (void)link_probe(endpoint->link, wait, safety_on_wait, endpoint);
    }
}

void safety_count(const struct server *server, uint64_t ret[STATS_PARTS_MAX])
{
    const struct endpoint *endpoint;
    memset(ret, 0, STATS_PARTS_MAX * sizeof(*ret));
    for (size_t i = 0; (endpoint = server_endpoint_at(server, i)) != NULL; i++) {
        if (!endpoint->has_called) {
            continue;
        }
        ret[STATS_HAZARD_EVICTION] += endpoint->hides_evictions && endpoint->safety.evicts;
        ret[STATS_HAZARD_NO_INFO] += endpoint->hides_info;
        ret[STATS_HAZARD_SHARDED_ADDRESS] += endpoint->is_sharded;
        ret[STATS_HAZARD_NO_WAIT] += endpoint->has_replica && endpoint->safety.refuses_wait;
        ret[STATS_HAZARD_REPLICAS_UNCOUNTED] +=
            safety_needs_all_replicas(endpoint) && endpoint->safety.hides_replicas;
    }
    if (server_sentinel(server) != NULL) {
        ret[STATS_HAZARD_SENTINELS_MISSING] = sentinel_count(server_sentinel(server)).hides_quorum;
    }
    ret[STATS_HAZARD_SEVERAL_MASTERS] = server_has_several_masters(server);
}
