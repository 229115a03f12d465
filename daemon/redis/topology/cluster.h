/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Knows the masters of a Redis Cluster and which slots each of them has.
 *
 * One node is asked at a time. Each second it is asked whether the cluster is well, and for the
 * slots, because a slot can move without a new epoch. A map of hundreds of ranges is read that
 * often only after a new epoch, or when a caller doubts it. If the node does not answer, or says
 * that it is cut off from the others, the next one is asked. A master that is connected is asked at
 * the address of that connection, so that slow DNS hides no failover.
 *
 * Masters are numbered from 0. A replica that takes over from its master gets the master's number,
 * so the route of its keys and all that is known about it stay.
 */

#include "daemon/base/host_port.h"

#include <uv.h>

struct cluster;
struct link;
struct link_config;

/* These callbacks are called from the loop. */
struct cluster_sinks {
    /* Like on_master of sentinel.h, with the master's number: each new master gets the next one.
     * `host` NULL and `text` "": the master has no slots any more. */
    void (*on_master)(void *ctx, unsigned number, const char *host, int port, const char *text);
    /* Slots have moved from one master to another. */
    void (*on_slots)(void *ctx);
    void *ctx;
};

/* `hosts`: the first nodes to ask; one that answers is enough. They are copied. The configuration
 * of the link is that of the masters, except for the address. It is borrowed, as the ctx of the
 * sinks, and may change at any time. */
struct cluster *cluster_open(uv_loop_t *loop, const struct host_ports *hosts,
                             const struct link_config *config, const struct cluster_sinks *sinks);
/* All functions below accept NULL: there is no cluster. After this call, no sink is called. */
void cluster_close(struct cluster *cluster);
void cluster_free(struct cluster *cluster); /* call this after the loop has closed all handles */

/* The known slots may be wrong: asks a node for them at once, unless that was done in the last
 * second, and then each second for a while. */
void cluster_ask(struct cluster *cluster);
/* Asks a node within 100 ms instead of a second. So the loop has a turn by then, too. */
void cluster_hurry(struct cluster *cluster);
/* Reports the state of a master's link. While it is not up, the slots are read each second. */
void cluster_on_master_link(struct cluster *cluster, unsigned number, struct link *link,
                            bool is_up);

/* The number of the master with the slot; 0 if there is no cluster, or nothing is known yet. */
unsigned cluster_master(const struct cluster *cluster, unsigned slot);
/* When this daemon learnt that the slot has moved to its master; 0: it has seen no move. */
int64_t cluster_moved_at_ms(const struct cluster *cluster, unsigned slot);

/* A master has redirected a command to another node. Returns the number of that node's master.
 * `has_moved`: it has the slot from now on. Then -1 means that the master is new, and the slots
 * must be read first, since it may have taken over from another one. Otherwise this is about one
 * command, while the slot moves. */
int cluster_redirect(struct cluster *cluster, unsigned slot, const struct host_port *place,
                     bool has_moved);
