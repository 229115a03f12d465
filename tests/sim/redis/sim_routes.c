/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Implements daemon/redis/topology/server.h for a simulated host: its routes, and its view of which
 * master has which slot.
 */

#include "tests/sim/redis/sim_routes.h"

#include "daemon/redis/store.h"
#include "daemon/redis/topology/server.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"
#include "tests/sim/world.h"

#include <assert.h>

static bool server_has_masters(const struct server *server)
{
    return server->host->world->plan.n_masters > 1;
}

struct endpoint *server_endpoint(struct server *server, unsigned slot)
{
    if (!server_has_masters(server)) {
        return &server->routes[0];
    }
    int key = sim_slots_key(slot);
    return &server->routes[key >= 0 ? server->owners[key] : server->map.masters[slot]];
}

struct endpoint *server_route(struct server *server, uint32_t route_id)
{
    return &server->routes[route_id - ROUTE_ID_MIN];
}

/* Roll calls never use the slot of a client's key here. */
bool server_has_slot(const struct server *server, const struct endpoint *endpoint, unsigned slot)
{
    return server->map.masters[slot] == endpoint->id - ROUTE_ID_MIN;
}

int64_t server_moved_at_ms(const struct server *server, unsigned slot)
{
    int key = sim_slots_key(slot);
    return key >= 0 ? server->moved_at_ms[key] : 0;
}

static void server_set_owner(struct server *server, int key, int master)
{
    oracle_routed(server->host->world->oracle, key);
    if (server->owners[key] != master) {
        server->owners[key] = master;
        server->moved_at_ms[key] = host_now_ms(server->host);
    }
}

/* Within a second, everything is as it was reported by then. */
static void server_on_task(void *ctx)
{
    struct server *server = ctx;
    struct host *host = server->host;
    if (host->instance == 0) {
        return;
    }
    if (!host_is_running(host)) {
        world_at(host->world, &server->task, host->paused_until_us);
        return;
    }
    for (int key = 0; key < SIM_SLOTS_MAX; key++) {
        server_set_owner(server, key, host->world->server->slots.list[key].owner);
    }
    server->map = host->world->server->slots.reshard.map;
    host_post(host, &(struct event){.kind = EV_ROUTED});
    host_drain(host);
}

void sim_server_view_ask(struct server *server)
{
    struct world *world = server->host->world;
    if (!timer_is_set(&server->task.timer)) {
        world_at(world, &server->task, world->now_us + dice_small(&world->dice, 100, 1000000));
    }
}

void sim_server_view_heard(struct server *server, int64_t since_ms)
{
    for (int i = 0; i < SIM_MASTERS_MAX; i++) {
        server->routes[i].heard_since_ms = since_ms;
    }
}

/* A daemon knows the slots from the beginning: the real one learns of the masters and their slots
 * by the same reply, so it cannot report to a master before it knows which keys are there. */
void sim_server_view_begin(struct server *server, struct host *host)
{
    *server = (struct server){.host = host, .map = host->world->server->slots.reshard.map};
    for (int key = 0; key < SIM_SLOTS_MAX; key++) {
        server->owners[key] = host->world->server->slots.list[key].owner;
    }
    server->task = (struct task){.run = server_on_task, .ctx = server};
    for (int i = 0; i < host->world->plan.n_masters; i++) {
        server->routes[i] = (struct endpoint){
            .id = (uint32_t)i + ROUTE_ID_MIN, .link = &host->links[i], .scripts = host->scripts};
    }
    sim_server_view_heard(server, INT64_MAX);
    if (server_has_masters(server)) {
        sim_server_view_ask(server);
    }
}

void server_flush(struct server *server)
{
    for (int i = 0; i < server->host->world->plan.n_masters; i++) {
        sim_master_flush(server->host, i);
    }
}

struct link *server_any_link(const struct server *server)
{
    return server->routes[0].link;
}

/* Sometimes the daemon does not know this master yet, and so cannot reach it. */
struct endpoint *server_redirect(struct server *server, const struct endpoint *from, unsigned slot,
                                 const struct host_port *to, bool is_moved)
{
    struct world *world = server->host->world;
    int master = to->port - 1, key = sim_slots_key(slot);
    (void)from;
    assert(master >= 0 && master < SIM_MASTERS_MAX);
    if (is_moved) {
        sim_server_view_ask(server);
    }
    if (is_moved && world->now_us < world->disturbed_until_us && dice_chance(&world->dice, 200)) {
        sim_server_hinder_path(world->server, server->host->idx, world->now_us);
        oracle_misrouted(world->oracle, server->host);
        return NULL;
    }
    if (is_moved && key >= 0) {
        server_set_owner(server, key, master);
    } else if (is_moved) {
        server->map.masters[slot] = (uint8_t)master;
    }
    if (is_moved && !sim_link_is_up(&server->host->links[master])) {
        host_post(server->host, &(struct event){.kind = EV_ROUTED});
    }
    return &server->routes[master];
}

void server_set_moving(struct server *server, unsigned slot)
{
    (void)server, (void)slot;
}

void server_hurry(struct server *server)
{
    sim_server_view_ask(server);
}

int64_t server_timeout_ms(const struct server *server)
{
    return server->host->world->plan.redis_timeout_ms;
}

void server_check_masters(struct server *server)
{
    if (server->host->world->plan.moves_per_s > 0) {
        sim_server_view_ask(server);
    }
}
