/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The connections of a simulated host to one master, as daemon/redis/topology/master.c keeps them:
 * the link for commands, and a second link on which the real replica_ack.c waits for the replica.
 */

#include "daemon/redis/topology/replica_ack.h"
#include "tests/sim/redis/sim_link.h"

struct host;

struct sim_master {
    struct replica_ack replica_ack;
    struct link second_link; /* open only if replica_ack.link points to it */
};

/* `number` selects the master, and is 0 outside a cluster. */
void sim_master_open(struct host *host, int number);
/* All open commands get NULL, and all answers that wait for the replica are released. */
void sim_master_close(struct host *host, int number);
/* Sends the commands that the host has queued. */
void sim_master_flush(struct host *host, int number);
