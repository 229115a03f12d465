/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The link of a simulated host, to the simulated Redis: those functions of
 * daemon/redis/connection/link.h that the store uses, with the states, timeouts and pauses of the
 * real one.
 */

#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/script.h"
#include "tests/sim/redis/sim_server.h"

struct host;

struct link {
    struct host *host;
    int number;     /* of the master */
    bool is_second; /* it waits for the replica, and loads no scripts */
    struct sim_server *server;
    struct link_sinks sinks;
    struct script *scripts;
    int64_t timeout_ms;
    enum { SIM_LINK_PAUSE = 1, SIM_LINK_TRY, SIM_LINK_READY, SIM_LINK_END } phase;
    bool is_unwatched, is_down, has_looked_twice;
    const char *reason;
    int64_t pause_ms;   /* the pause before the next attempt; 0: the first one after a break */
    uint64_t try_epoch; /* the server's number of starts when the attempt began */
    bool try_is_vain;
    struct task task;
    struct sim_conn *conn;
    struct sim_call *first, **end; /* commands that were sent or queued, without a reply */
    struct sim_call *unsent;       /* the first command that waits for link_flush() */
};

/* `number`: the master; the ctx of the sinks is the link. */
void sim_link_open(struct link *link, struct host *host, int number,
                   void (*on_state)(void *link, int link_state, const char *text));
bool sim_link_is_up(const struct link *link);
/* All open commands get NULL; on_state is not called. */
void sim_link_close(struct link *link);

/* The network calls these: for a reply, and for the end of the connection. */
void sim_link_take(struct link *link, struct sim_call *call);
void sim_link_break(struct link *link, const char *reason);
