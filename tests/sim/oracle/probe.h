/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The probes: each host regularly requests an unused key at each master, and releases it at once.
 * The oracle judges how long a probe goes without a grant.
 *
 * Probes make daemons notice a data loss sooner, which could hide a mistake. So only some worlds
 * have them.
 */

#include "daemon/core/effect.h"
#include "tests/sim/redis/sim_server.h"

enum { PROBE_KEY_CAP = 24 };

struct probe {
    struct task task;
    struct host *host;
    int master;
    uint64_t instance;   /* of the daemon that has the request; 0: no request is pending */
    uint64_t session_id; /* each request has a session of its own, and a key of its own */
    uint64_t n_requests;
    char key[PROBE_KEY_CAP];
    int64_t granted_at_us; /* the last grant */
    int64_t asked_at_us;   /* the first request since the last grant; 0: there was none */
};

struct probes {
    struct probe list[HOSTS_MAX][SIM_MASTERS_MAX];
};

void probes_begin(struct probes *probes, struct world *world);
/* Whether the session is a probe's, and not a client's. */
bool probe_owns(uint64_t session_id);
/* A daemon writes a reply to a probe. */
void probes_read(struct probes *probes, const struct host *host, const struct effect *effect);
