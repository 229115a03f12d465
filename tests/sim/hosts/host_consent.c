/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Answers FX_RESERVED in the place of the daemon's code that reads a job's record. The answers are
 * random, and can arrive after their request has ended.
 */

#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/host.h"

enum {
    CONSENT_PROMPT_US = 2000, /* a healthy Redis has returned the record within this time */
    CONSENT_SLOW_PER_MILLE = 200,
    CONSENT_REFUSED_PER_MILLE = 300,
};

struct pending_consent {
    struct task task;
    struct host *host;
    uint64_t instance; /* of the daemon that was asked */
    struct ev_consent consent;
};

static void host_consent_on_task(void *ctx)
{
    struct pending_consent *pending = ctx;
    struct host *host = pending->host;
    if (host->instance != pending->instance) {
        return;
    }
    if (!host_is_running(host)) {
        world_at(host->world, &pending->task, host->paused_until_us);
        return;
    }
    host_post(host, &(struct event){.kind = EV_CONSENT, .consent = pending->consent});
    host_drain(host);
}

static enum consent host_consent_draw_answer(struct dice *dice)
{
    if (!dice_chance(dice, CONSENT_REFUSED_PER_MILLE)) {
        return CONSENT_GIVEN;
    }
    return (enum consent)dice_between(dice, CONSENT_HAS_RUN, CONSENT_TOO_LATE);
}

void host_consent_ask(struct host *host, const struct fx_notice *reserved)
{
    struct world *world = host->world;
    struct pending_consent *pending = world_alloc(world, sizeof(*pending));
    *pending = (struct pending_consent){
        .task = {.run = host_consent_on_task, .ctx = pending},
        .host = host,
        .instance = host->instance,
        .consent = {.from = {.session_id = reserved->session_id,
                             .lock_id = reserved->lock_id,
                             .key = client_key_name(reserved->key[0] - client_key_name(0)[0]),
                             .key_len = reserved->key_len},
                    .fence = reserved->fence,
                    .answer = host_consent_draw_answer(&world->dice)},
    };
    bool is_slow = !world->is_calm && dice_chance(&world->dice, CONSENT_SLOW_PER_MILLE);
    int64_t delay_us_max = is_slow ? world->plan.once_per_ms * 1000 / 2 : CONSENT_PROMPT_US;
    int64_t at_us = world->now_us + dice_small(&world->dice, 0, delay_us_max);
    world_at(world, &pending->task, (at_us + 1) & ~INT64_C(1)); /* faults end at odd times */
}
