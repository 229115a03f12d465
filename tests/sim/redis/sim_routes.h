/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The routes of a simulated host, which are what the store uses of server.h: one route, or in a
 * cluster one to each master.
 */

#include "daemon/redis/topology/endpoint.h"
#include "tests/sim/redis/sim_slots.h"
#include "tests/sim/world.h"

struct host;

struct server {
    struct host *host;
    struct endpoint routes[SIM_MASTERS_MAX];
    /* The slots as the daemon knows them: those of the clients' keys, and all others. */
    int owners[SIM_SLOTS_MAX];
    struct sim_slot_map map;
    int64_t moved_at_ms[SIM_SLOTS_MAX]; /* of the clients' keys, see server_moved_at_ms() */
    struct task task;                   /* it is asking for the slots, and will tell the broker */
};

void sim_server_view_begin(struct server *server, struct host *host);
/* The daemon hears within a second which master has which slot. */
void sim_server_view_ask(struct server *server);
/* Sets heard_since_ms of each route. */
void sim_server_view_heard(struct server *server, int64_t since_ms);
