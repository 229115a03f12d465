/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays the probes. They are no clients of client.h: they post to the daemon directly, never stall
 * or die, and hold a lock for less than one turn of the daemon.
 */

#include "tests/sim/oracle/probe.h"

#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    PROBE_EVERY_MS = 1500,
    /* A request then gives way to one for another key. So a lease that a lost reply has left in
     * Redis is not mistaken for a stall. */
    PROBE_WAIT_MS = 1000,
    PROBE_RETRY_MS = 100,
    PROBE_USER_ID = 2000,
};

/* The ids of the clients' sessions and requests stay below this. */
static const uint64_t PROBE_IDS_FROM = UINT64_C(1) << 40;
/* Worlds below this seed have no probes, and stay as they were. */
static const uint64_t PROBE_SEEDS_FROM = UINT64_C(2000000000000000);

bool probe_owns(uint64_t session_id)
{
    return session_id >= PROBE_IDS_FROM;
}

static struct ev_request probe_request(const struct probe *probe)
{
    return (struct ev_request){
        .user_id = PROBE_USER_ID + (uint32_t)probe->master,
        .session_id = probe->session_id,
        .request_id = probe->session_id,
        .key = probe->key,
        .key_len = strlen(probe->key),
    };
}

static void probe_ask(struct probe *probe)
{
    struct host *host = probe->host;
    const struct world *world = host->world;
    uint64_t number = ++probe->n_requests * HOSTS_MAX * SIM_MASTERS_MAX +
                      (uint64_t)(host->idx * SIM_MASTERS_MAX + probe->master);
    probe->session_id = PROBE_IDS_FROM + number;
    probe->instance = host->instance;
    (void)snprintf(probe->key, sizeof(probe->key), "p%" PRIu64 "{%s}", number,
                   sim_slots_fixed_tag(&world->server->slots, probe->master));
    if (probe->asked_at_us == 0) {
        probe->asked_at_us = world->now_us;
    }
    struct terms terms = {
        /* This ttl does not widen the window. */
        .ttl_ms =
            world->plan.lease_ttl_ms < PROBE_WAIT_MS ? world->plan.lease_ttl_ms : PROBE_WAIT_MS,
        .wait_ms = PROBE_WAIT_MS,
        .retry_max = FOREVER,
        .retry_interval_ms = PROBE_RETRY_MS,
        .attempt_timeout_ms = world->plan.redis_timeout_ms,
        .max_hold_ms = FOREVER,
        .at_least_ms = 1, /* such a lease does not linger */
        .auto_refresh = true,
    };
    host_post(host, &(struct event){.kind = EV_CLAIM,
                                    .claim = {.from = probe_request(probe), .terms = terms}});
    host_drain(host);
}

static void probe_wait(struct probe *probe, int64_t for_ms)
{
    struct world *world = probe->host->world;
    world_at(world, &probe->task, world->now_us + for_ms * 1000);
}

static void probe_on_task(void *ctx)
{
    struct probe *probe = ctx;
    struct host *host = probe->host;
    if (probe->asked_at_us != 0) {
        oracle_judge_stall(host->world->oracle, probe);
    } else if (host->world->is_calm) {
        return;
    }
    if (host->is_dead) {
        return;
    }
    probe_wait(probe, PROBE_RETRY_MS);
    if (host_is_running(host) && !host->is_stopping && probe->instance != host->instance) {
        probe_ask(probe);
    }
}

void probes_read(struct probes *probes, const struct host *host, const struct effect *effect)
{
    uint64_t number = effect->reply.session_id - PROBE_IDS_FROM;
    struct probe *probe = &probes->list[host->idx][number % SIM_MASTERS_MAX];
    probe->instance = 0;
    if (effect->kind == FX_GRANTED) {
        struct ev_unlock unlock = {.from = probe_request(probe)};
        unlock.from.request_id = 0;
        host_post(probe->host, &(struct event){.kind = EV_UNLOCK, .unlock = unlock});
        probe->asked_at_us = 0;
        probe->granted_at_us = host->world->now_us;
        probe_wait(probe, PROBE_EVERY_MS);
    }
    host_post(probe->host,
              &(struct event){.kind = EV_SESSION_GONE,
                              .gone = {.session_id = probe->session_id, .has_said_bye = true}});
}

void probes_begin(struct probes *probes, struct world *world)
{
    struct dice dice = {.state = world->plan.seed ^ (UINT64_MAX / 13)};
    if (world->plan.seed < PROBE_SEEDS_FROM || dice_chance(&dice, 400)) {
        return;
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        for (int master = 0; master < world->plan.n_masters; master++) {
            struct probe *probe = &probes->list[i][master];
            *probe = (struct probe){.host = &world->hosts[i], .master = master};
            probe->task = (struct task){.run = probe_on_task, .ctx = probe};
            world_at(world, &probe->task, dice_between(&dice, 1, PROBE_EVERY_MS) * 1000);
        }
    }
}
