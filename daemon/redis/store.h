/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Connects the core to Redis: effects of the core become calls of scripts, and the replies become
 * events.
 *
 * The store keeps the values of leases (lease_values.h); the core and the clients never see them.
 * It reads the clock before a command leaves, and returns that instant with the outcome.
 *
 * Every effect but FX_FORGET and FX_LEAVE is answered by exactly one event. If Redis is down, that
 * event is posted while store_carry_out() or store_flush() still runs, so posting must not call
 * back.
 */

#include "daemon/core/effect.h"
#include "daemon/core/event.h"
#include "daemon/redis/connection/resp.h"

struct lease_values;
struct server;
struct stats;
struct store;

struct store_config {
    const char *prefix;   /* put before every key; "" for none; copied */
    const char *instance; /* this run's UUID, 36 characters; copied */
    bool is_cluster;      /* its masters redirect commands; each slot has a counter of fences */
    /* where events go: main_loop_post() and the main loop */
    void (*post)(void *ctx, const struct event *event);
    void *post_ctx;
};

struct store *store_new(const struct store_config *config, struct stats *stats);
/* Call this after the server is closed. Commands that still wait for a new master get no event.
 * Accepts NULL, and returns NULL. */
struct store *store_free(struct store *store);

/* The server is borrowed. To be called before the first effect. */
void store_use_server(struct store *store, struct server *server);
/* Changes the instance. The core must have no leases (EV_CLONED). */
void store_rename(struct store *store, const char *instance);

/* Carries out one effect for Redis (FX_ACQUIRE ... FX_LEAVE). */
void store_carry_out(struct store *store, const struct effect *effect);
/* Sends the commands since the last call. Call this once in each turn of the loop. */
void store_flush(struct store *store);
/* Fails the commands that wait for a new master of a cluster (redirect.h). */
void store_fail_redirected(struct store *store);

/* All commands have been answered. */
bool store_is_idle(const struct store *store);

/* The values of all leases, which another run of the daemon needs: lease_values.h writes and reads
 * them. */
struct lease_values *store_values(struct store *store);

/* Which route a key has; for broker_use_routes(), with the store as ctx. */
uint32_t store_route_id(void *ctx, const char *key, size_t key_len, int64_t *ret_moved_at_ms);
/* Publishes a message to another daemon; `instance` need not be NUL-terminated. `on_heard` is
 * called once, perhaps before this returns, with the number of receivers. */
void store_publish(struct store *store, const char *instance, const char *text, size_t len,
                   reply_fn on_heard, void *ctx);
/* Counts the subscribers of that daemon's channel: see channel_count(). */
void store_count_subscribers(struct store *store, const char *instance, reply_fn on_counted,
                             void *ctx);
/* Whether the number of receivers is complete. A node of a cluster counts its own listeners only,
 * though it passes the message on to the other nodes. */
bool store_counts_all(const struct store *store);
/* Posts the event for a script's message to this daemon (hint.h). Ignores invalid messages. */
void store_on_message(struct store *store, const char *text, size_t len);
