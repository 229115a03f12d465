/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Clients of the daemons: processes that lock, hold, refresh, unlock, cancel, ask for status, stall
 * and die. Each has one connection to its host's daemon, and does two things at a time.
 *
 * A letter is a message on that connection: an event on its way to the daemon, or an effect on its
 * way back. Letters arrive in their order.
 */

#include "daemon/core/effect.h"
#include "daemon/core/event.h"
#include "tests/sim/world.h"

enum { CLIENTS_MAX = 5, CLIENT_SLOTS = 2, CLIENT_KEYS_MAX = 3 };

struct client;
struct host;

/* One connection of a named session. */
struct connection {
    uint64_t n_sent, n_arrived; /* letters to the daemon */
    uint64_t n_passing;         /* later letters are lost; UINT64_MAX until the connection is cut */
};

/* What the client of a named session remembers of a lock, to send its requests again. */
struct slot_lock {
    struct ev_claim claim; /* has the lock's id */
    int n_keys;            /* the slot's key and those after it */
    int64_t fences[CLIENT_SLOTS];
    uint64_t refresh_id;    /* the last refresh, until it is answered; 0: none */
    int64_t refresh_ttl_ms; /* of that refresh */
};

struct slot {
    struct client *client;
    struct task task;
    enum { SLOT_IDLE = 1, SLOT_WAITING, SLOT_HOLDING, SLOT_UNLOCKING } state;
    int key;
    uint64_t claim_id, unlock_id; /* requests */
    int64_t fence;
    /* A refresh for another ttl, until it or a later one is answered: what was said before it is no
     * reason to believe for longer. 0: none. */
    uint64_t doubt_id;
    bool will_refresh, will_cancel;
    struct slot *partner; /* WAITING: it has asked for two keys, and this one gets the other */
    struct slot_lock named;
};

struct client {
    struct world *world;
    struct host *host;
    int idx;
    uint64_t session_id; /* 0: not connected */
    uint64_t instance;   /* of the daemon that it is connected to */
    bool is_durable;     /* it has a session ... */
    bool is_away;        /* ... and waits for the next daemon */
    struct task back;    /* it tries to return */
    int64_t stalled_until_us;
    int64_t to_us, from_us; /* when the last letter arrives */
    struct slot slots[CLIENT_SLOTS];

    bool is_named; /* see client_named.h; the members below are for such clients */
    uint64_t last_lock_id;
    struct connection *connection;   /* NULL while the client is away */
    const struct connection *served; /* the connection to which the daemon writes */
    struct task cut;
};

/* The names of the keys; text that stays. */
const char *client_key_name(int key);

void client_begin(struct client *client, struct world *world, struct host *host, int idx);
void client_kill(struct client *client);
void client_stall(struct client *client, int64_t until_us);
void client_stall_all(struct host *host, int64_t until_us);
void client_vanish_all(struct host *host);         /* without a word to the daemon */
void client_leave(struct client *client);          /* closes its connection */
void client_force(struct client *client, int key); /* force_unlock */
bool client_is_stalled(const struct client *client);
bool client_is_any_holding(const struct host *host);
/* The clients of the host keep the locks that they hold now until that time. */
void client_keep_locks(struct host *host, int64_t until_us);

/* The client with that connection, or that session; NULL: it has left. */
struct client *client_find(struct host *host, uint64_t session_id);

/* The connection has ended, the session has not. */
void client_go_away(struct client *client);
void client_on_return(void *client);

/* For client_return.c and client_named.c. */
bool client_connect(struct client *client);
void client_say_hello(struct client *client);
void client_forget_all(struct client *client);
void client_send(struct client *client, const struct event *event);
struct ev_request client_request(struct client *client, int key);
struct ev_claim slot_draw_claim(struct slot *slot);
int64_t slot_draw_ttl_ms(struct slot *slot);
void slot_ask_for_both(struct slot *slot, struct ev_claim *claim);
void slot_claim(struct slot *slot);
void slot_hold(struct slot *slot, int64_t ttl_ms);
void slot_wait(struct slot *slot, int64_t low_us, int64_t high_us);
void slot_rest(struct slot *slot);

/* From the daemon: one more letter; the end of the connection. */
void client_write(struct host *host, const struct effect *effect);
void client_end_of_stream(struct host *host);
