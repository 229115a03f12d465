/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Real Redis servers for the test of failovers: a master with two replicas, and three others that
 * watch them. Those are Sentinels, or in a cluster three more masters, which only vote: the first
 * master has all slots but theirs.
 *
 * All times are a tenth of the usual ones, so that a failover takes a second.
 */

#include <stdbool.h>

enum { SERVERS = 3, SERVERS_ALL = 6, SERVERS_CONF_CAP = 256 };

/* Starts all of them in scratch_dir(). They end with this process. */
void servers_open(bool is_cluster);
/* The configuration of a daemon that uses them, from the section [redis] on. */
void servers_configure(char ret[SERVERS_CONF_CAP]);

/* The master by what a watcher says; -1: not known. */
int servers_master(void);
/* All watchers agree on the master, and it has both replicas. */
bool servers_are_ready(void);

void servers_signal(int server, int signal);
/* After it was killed: it starts again. `keeps_data`: with its last snapshot, if there is one. */
void servers_restart(int server, bool keeps_data);
/* Orders a replica to take over. False: not now. */
bool servers_order_failover(void);
/* False: it has failed. */
bool servers_tell(int server, const char *command);
