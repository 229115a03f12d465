/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A real Redis Cluster on this machine: three masters with a third of the slots each, a replica of
 * the first, and an empty node.
 */

#include "tests/lib/real/redis.h"

#include <stdbool.h>

enum { NODES_MASTERS = 3, NODES_REPLICA = 3, NODES_SPARE = 4, NODES = 5, NODES_KEY_CAP = 32 };

extern struct nodes {
    struct redis_server *servers[NODES];
    struct redisContext *probes[NODES];
    int ports[NODES];
    char ids[NODES][41];
    int first_slots[NODES_MASTERS + 1]; /* of each master at the start, and the number of slots */
    char url[160]; /* names some of the nodes, and first one that does not exist */
} nodes;

/* Fixtures. */
void nodes_start(void);
void nodes_stop(void);
/* Like nodes_start(), with the first slots of the second and the third master. */
void nodes_start_with(int second_from, int third_from);
/* Another cluster: one node that has all slots and accepts only TLS. The certificate is the
 * caller's. */
struct certificate;
void nodes_start_tls(const char *authority_path, const struct certificate *certificate);

/* A service that spreads its keys over several servers behind one address: one node that has all
 * slots, and does not report that it is a cluster. */
void nodes_start_service(void);

/* A key whose slot has belonged to that master from the beginning; another `i` gives another
 * key. */
const char *nodes_key(int master, int i, char ret[NODES_KEY_CAP]);
int nodes_slot(const char *key);

/* Begins to move a slot from one node to another, and does not finish. Keys do not move by
 * themselves. */
void nodes_begin_move(int slot, int from, int to);
void nodes_move_key(const char *key, int from, int to);
void nodes_move_keys(int slot, int from, int to); /* all that are left in the slot */
/* It has arrived. */
void nodes_end_move(int slot, int from, int to);

/* Whether a command waits at the node, as it does during CLIENT PAUSE. */
bool nodes_has_blocked_client(int node);

void nodes_stop_process(int node); /* SIGSTOP; it has stopped when this returns */
void nodes_continue_process(int node);
/* Kills a node, and starts it again, without its data and with another address. */
void nodes_end_process(int node);
void nodes_return_elsewhere(int node);
/* Makes the replica the first master, even against that master's will. */
void nodes_take_over(void);
