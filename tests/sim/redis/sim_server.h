/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The network between the hosts and the simulated Redis: connections, calls on their way there and
 * back, and their faults. A call that was sent arrives, even if its sender has died, unless its
 * connection was killed or Redis went down before. But without a proxy, a call whose packets are
 * dropped ends with its connection.
 */

#include "daemon/redis/connection/resp.h"
#include "tests/sim/redis/redis_model.h"
#include "tests/sim/redis/sim_replica.h"
#include "tests/sim/redis/sim_slots.h"
#include "tests/sim/world.h"

enum {
    HOSTS_MAX = 4,
    CALL_ARGS_MAX = 96,
    CALL_BYTES_CAP = 8192,
    /* room for a long list of daemons: each start without a journal adds one */
    CALL_TEXT_CAP = 16384,
    CALL_ITEMS_MAX = 10,
    SIM_DOUBT_MS = 1000,
    SIM_OLD_COMMANDS = 1000000000, /* that a run of Redis has processed when the hosts meet it */
};

struct sim_call;

/* A connection from a host. It may last longer than the host's end of it. */
struct sim_conn {
    struct sim_server *server;
    int host, master;     /* the master, in a cluster; otherwise 0 */
    struct link *link;    /* NULL: the host's end is closed */
    bool is_second;       /* the daemon waits for the replica on it */
    bool is_asking;       /* ASKING was its last command */
    bool is_process_dead; /* killed or reset: no more commands of it are executed */
    uint64_t epoch;
    int64_t in_us, out_us; /* when the last data arrives: later data arrives later */
    int64_t in_blocked_until_us, out_blocked_until_us;
    struct sim_conn *next;
};

/* One command and its reply. */
struct sim_call {
    struct task task;
    struct sim_conn *conn;
    bool is_back, is_orphan; /* the reply is on its way; nobody may wait for it */
    bool is_dropped;         /* only a retransmission can deliver it */
    int64_t sent_at_ms;
    int64_t deadline_us; /* of a WAIT that has arrived; otherwise 0 */
    reply_fn on_reply;
    void *on_reply_ctx;
    const char *word; /* for the trace */
    int argc;
    const char *argv[CALL_ARGS_MAX];
    size_t argv_len[CALL_ARGS_MAX];
    size_t bytes_len;
    char bytes[CALL_BYTES_CAP];
    struct resp_value reply, items[CALL_ITEMS_MAX];
    char text[CALL_TEXT_CAP];
    struct sim_call *next; /* the next call in the link's queue, or in the list of free ones */
};

/* The current state of the network between one host and Redis. */
struct sim_path {
    int64_t blocked_until_us, slow_until_us;
    int64_t cut_off_until_us;  /* like blocked_until_us, but no subscription opens either */
    int64_t retransmit_at_us;  /* when the calls that a cut has dropped are sent again */
    int64_t hindered_until_us; /* the latest end of any fault of this path or its connections */
    bool is_with_former;       /* in a partition: the path leads to a master that was replaced */
};

/* The subscribers of one master: the hosts whose paths lead to it. */
struct audience {
    struct world *world;
    const struct redis_model *model;
};

struct sim_server {
    struct world *world;
    struct redis_model *model;  /* the current master */
    struct redis_model *former; /* the replaced master, while a partition keeps hosts with it */
    struct audience audiences[2];
    struct sim_replica replica;
    struct rate_clock wall;
    uint64_t epoch; /* counts restarts: connections of an earlier one are gone */
    int64_t paused_until_us, down_until_us, readonly_until_us, refuses_until_us;
    int64_t hindered_until_us; /* the latest end of any of these faults */
    int64_t lost_data_at_us;   /* when the master last lost data, or 0 */
    const char *refusal;
    int refuses_per_mille;
    struct sim_path paths[HOSTS_MAX];
    struct sim_slots slots; /* of a cluster */
    struct task expiry, first_replica;
    struct model_data saved;    /* what a replica has got */
    struct model_data snapshot; /* on disk */
    struct model_data restored; /* the older data with which it has last started */
    struct sim_conn *conns;
    struct sim_call *free_calls;
};

struct sim_server *sim_server_new(struct redis_model *model);
struct sim_server *sim_server_free(struct sim_server *server);
void sim_server_begin(struct sim_server *server, struct world *world);

/* The master that executes the host's commands now. */
struct redis_model *sim_server_model_of(const struct sim_server *server, int host);
/* Identifies the run of that master. */
uint64_t sim_server_epoch_of(const struct sim_server *server, int host);
/* Until when nothing passes between the host and Redis. */
int64_t sim_server_blocked_until_us(const struct sim_server *server, int host);
/* Nothing passes between the host and Redis until that time, on any connection. */
void sim_server_cut_off(struct sim_server *server, int host, int64_t until_us);
/* Records that a fault keeps all hosts, or one host, from the master until that time. */
void sim_server_hinder(struct sim_server *server, int64_t until_us);
void sim_server_hinder_path(struct sim_server *server, int host, int64_t until_us);

int64_t sim_server_wall_us(const struct sim_server *server);
int64_t sim_server_delay_us(struct sim_server *server, int host);
/* Lets keys expire; call this after the clock or the data were changed from outside. */
void sim_server_settle(struct sim_server *server);

struct sim_conn *sim_server_connect(struct sim_server *server, int host, int master,
                                    struct link *link);
/* CLIENT KILL for all earlier connections of the host to that master. */
void sim_server_kill_former(struct sim_server *server, const struct sim_conn *conn);
/* Resets the connection. Commands that were sent are executed, or not. */
void sim_server_cut(struct sim_server *server, struct sim_conn *conn);

/* sim_server_restart.c: the end of a run of Redis, or of its data. */
/* All connections end; `data` NULL: the data is lost. Redis accepts connections again at
 * up_at_us. */
void sim_server_restart(struct sim_server *server, const struct model_data *data, int64_t up_at_us);
/* FLUSHALL: the data is lost, and the connections stay. */
void sim_server_flush(struct sim_server *server);
/* Evicts some keys that the policy allows, or only those of another program. */
void sim_server_evict(struct sim_server *server, struct dice *dice);
/* The replica takes over with the data in `saved`. The hosts in `staying`, a bit for each, keep
 * their connections to the former master until sim_server_end_former(). */
void sim_server_promote(struct sim_server *server, unsigned staying);
/* The former master ends, and with it the connections of the hosts that have stayed. */
void sim_server_end_former(struct sim_server *server);

/* How many keys a call of a script declares. */
int sim_call_n_keys(const struct sim_call *call);

struct sim_call *sim_server_new_call(struct sim_server *server, struct sim_conn *conn);
void sim_server_free_call(struct sim_server *server, struct sim_call *call);
void sim_server_take(struct sim_server *server, struct sim_call *call);
