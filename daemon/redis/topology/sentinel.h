/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the master of Redis with the help of its Sentinels: the address that a majority of the
 * configured ones names. A minority is never believed, because it may be cut off together with an
 * old master. For the same reason, a Sentinel does not count while it is cut off from most others,
 * unless the configuration names them all.
 *
 * All are asked each second, and at once when one of them reports a failover. After some seconds
 * without a majority there is no master either: it may have been replaced unnoticed.
 */

#include "daemon/base/host_port.h"

#include <stddef.h>
#include <uv.h>

struct sentinel;
struct vote;

/* The daemon leaves the master after this time without a majority. That is less than Sentinels take
 * to notice a failed master, so a daemon that is cut off with the old master usually stops renewing
 * there before another master takes over. */
enum { SENTINEL_DOUBT_MS = 5000 };

struct sentinel_config {
    struct host_ports hosts;
    const char *master;                              /* the Sentinels' name for it */
    const char *username, *password, *password_file; /* the user for the Sentinels; NULL: none */
    /* also for the Sentinels, as in link_config.h */
    struct ssl_ctx_st *tls;
    const char *tls_name;
};

struct sentinel_sinks {
    /* The master has this address from now on. `host` NULL: there is none, and `text` says why,
     * printable and short. Called from the loop, whenever this changes. `number` is 0: there is one
     * master. */
    void (*on_master)(void *ctx, unsigned number, const char *host, int port, const char *text);
    void *ctx;
};

/* The configuration is copied; the ctx of the sinks is borrowed. */
struct sentinel *sentinel_open(uv_loop_t *loop, const struct sentinel_config *config,
                               const struct sentinel_sinks *sinks);
/* New certificates are used for the next connections; the rest cannot change. Accepts NULL. */
void sentinel_reconfigure(struct sentinel *sentinel, const struct sentinel_config *config);
/* After this, no sink is called. The memory is freed when the loop has closed the handles. Accepts
 * NULL. */
void sentinel_close(struct sentinel *sentinel);

/* How many Sentinels there are. A majority of the named ones is not necessarily a majority of all,
 * so a daemon whose url omits some needs SENTINEL CKQUORUM to leave a replaced master. */
struct sentinel_census {
    size_t n_named;    /* by the url */
    size_t n_watching; /* the largest number that one of them reports; 0: none has reported */
    bool is_refused;   /* a Sentinel does not allow the question */
    bool hides_quorum; /* a Sentinel knows more than the url names, and denies CKQUORUM */
};
struct sentinel_census sentinel_count(const struct sentinel *sentinel);
/* One of the `n_named` Sentinels of the url; see sentinel_vote.h. */
const struct vote *sentinel_at(const struct sentinel *sentinel, size_t index);

/* The master may have changed: asks at once. Accepts NULL. */
void sentinel_ask(struct sentinel *sentinel);
