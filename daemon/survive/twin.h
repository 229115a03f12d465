/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Detects a twin: another running daemon with the same instance, on a clone of this machine or with
 * a copy of its journal. Twins have the same lease values, so Redis cannot tell them apart, and a
 * recovery would take the report of one for the report of both.
 *
 * Twins also share a channel. Each time that a daemon connects, it publishes a probe with a nonce
 * there. The daemon that is answered gives up the name:
 *
 *      newcomer --- probe NONCE ---> channel ---> twin
 *      newcomer <-- taken NONCE ---- channel <--- twin
 *
 * If both have probed within a second, the daemon that has run longer keeps the name. That is
 * usually the original, which has to reconnect because the clone's handshake closes its connection.
 * If their ages differ by less than the delay of a message, both might yield, which is safe.
 *
 * A daemon yields only to an answer to its current nonce, and never answers that nonce itself. So
 * neither a stale subscription nor a late probe of an earlier connection or run can cost it its
 * name. The probe has the form of a question (daemon_messages.h).
 *
 * The core must not use a new connection until the probe has had its chance, or a clone would
 * release the original's locks:
 *
 *                link up               subscribed                one subscriber
 *      DOWN -------------> UNSUBSCRIBED ---------> PROBING --------------------------> CLEAR
 *                               |                     |                                  ^
 *                               '---------------------'---- after TWIN_WAIT_MS in each --'
 *
 * This file does no I/O and reads no clock. twin_watch.h connects it to Redis.
 */

#include <stddef.h>
#include <stdint.h>

enum {
    TWIN_WAIT_MS = 250,
    TWIN_SAME_MOMENT_MS = 1000,
    TWIN_NONCE_LEN = 32,
    TWIN_ANY_ROUTE = 0,
};

struct twin_sinks {
    /* Draws the bits of a nonce. They must differ between two copies of one memory image. */
    void (*draw)(void *ctx, uint64_t ret[2]);
    /* Publishes on the daemon's own channel. Unless the route is TWIN_ANY_ROUTE, the owner uses
     * that route's link, and later calls twin_on_count(). */
    void (*publish)(void *ctx, uint32_t route_id, const char *text, size_t len);
    /* The core can use the route's link from now on. */
    void (*on_clear)(void *ctx, uint32_t route_id);
    /* A twin keeps the name. No sink is called again before twin_on_renamed(). */
    void (*on_taken)(void *ctx);
    void *ctx;
};

enum twin_route_state { TWIN_DOWN, TWIN_UNSUBSCRIBED, TWIN_PROBING, TWIN_CLEAR };

struct twin_route {
    enum twin_route_state state;
    int64_t until_ms; /* UNSUBSCRIBED, PROBING: when the route becomes clear at the latest */
    bool has_probed;  /* a probe was sent over the present connection */
};

/* Embedded in its owner. */
struct twin {
    struct twin_sinks sinks;
    const char *instance; /* borrowed */
    int64_t started_at_ms;
    struct twin_route *routes; /* by route id - 1 */
    size_t n_routes;

    char nonce[TWIN_NONCE_LEN + 1]; /* "" before the first probe */
    bool needs_nonce; /* a connection has broken, so the machine might have been cloned */
    int64_t probed_at_ms;
    char handled[TWIN_NONCE_LEN + 1]; /* the last foreign nonce; a cluster delivers many copies */
    bool is_taken;
};

void twin_init(struct twin *twin, const char *instance, const struct twin_sinks *sinks,
               int64_t now_ms);
void twin_deinit(struct twin *twin);

/* Reports the state of a route's link for commands, and of its subscription. The same state can be
 * reported again: on_clear is then repeated for a route that is clear. */
void twin_on_link(struct twin *twin, uint32_t route_id, bool is_up, bool is_subscribed,
                  int64_t now_ms);
void twin_on_subscribed(struct twin *twin, uint32_t route_id, int64_t now_ms);
/* Reports how many connections subscribe to the channel; 0 if Redis has refused the probe. */
void twin_on_count(struct twin *twin, uint32_t route_id, int64_t n_subscribers);
/* Returns false if the message is not about twins. `text` is NUL-terminated after `len` bytes. */
bool twin_on_message(struct twin *twin, const char *text, size_t len, int64_t now_ms);
/* The daemon has a new instance, and has closed all connections. */
void twin_on_renamed(struct twin *twin);

/* When twin_tick() is due; INT64_MAX: never. */
int64_t twin_deadline(const struct twin *twin);
void twin_tick(struct twin *twin, int64_t now_ms);
