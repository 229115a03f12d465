/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The replica of the simulated Redis, in worlds that have one:
 *
 *                  falls silent            repl-timeout
 *     RESPONDING --------------> SILENT ----------------> OFFLINE
 *         ^  ^                    |  |                      |
 *         |  '--------------------'  '--> promoted          |
 *         '-------------------------------------------------'
 *
 * A responding replica has all of the master's data, and confirms each WAIT at once. A silent
 * replica keeps the data that it had when it fell silent, so it has at least what it has confirmed.
 * The master lists it as online, and WAIT blocks. A short silence models a replica that lags.
 */

#include "tests/sim/world.h"

#include <stdbool.h>
#include <stdint.h>

struct sim_call;
struct sim_server;

struct sim_replica {
    bool is_online;        /* the master lists it, whether it responds or not */
    int64_t changed_at_us; /* when it last came online or went offline */
    /* the last period in which it received and confirmed nothing */
    int64_t silent_since_us, silent_until_us;
    struct task timeout; /* the master drops the silent replica */
    struct task arrival; /* a replica has finished its synchronization */
};

void sim_replica_begin(struct sim_server *server);

/* The replica receives nothing until that time. Does nothing if it is offline. */
void sim_replica_fall_silent(struct sim_server *server, int64_t until_us);
/* The master drops the replica at that time if it is still silent. */
void sim_replica_time_out(struct sim_server *server, int64_t at_us);
/* The replica loses its connection, and is online again at that time. */
void sim_replica_disconnect(struct sim_server *server, int64_t until_us);
/* Whether the replica is silent, and recent enough for a failover to choose it. */
bool sim_replica_can_take_over(const struct sim_server *server);
/* Whether the daemons' roll calls had shown them the replica when it fell silent. */
bool sim_replica_was_known(const struct sim_server *server);

/* For a call of WAIT: until when it blocks, and then how many replicas have confirmed. */
int64_t sim_replica_blocks_until_us(const struct sim_server *server, struct sim_call *wait);
int64_t sim_replica_count_confirming(const struct sim_server *server, const struct sim_call *wait);
