/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays the subscription of a host's daemon, and carries the messages that Redis publishes to it.
 */

#include "daemon/redis/store.h"
#include "daemon/redis/topology/key_names.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { HOST_SLOW_TRY_US_MAX = 30000, SUBSCRIPTION_CATCH_UP_US = 50000, WHISPER_TEXT_CAP = 192 };

static void host_on_subscribed(void *ctx)
{
    struct host *host = ctx;
    const struct sim_server *server = host->world->server;
    int64_t busy_until_us = server->down_until_us > server->paused_until_us
                                ? server->down_until_us
                                : server->paused_until_us;
    if (busy_until_us < server->paths[host->idx].cut_off_until_us) {
        busy_until_us = server->paths[host->idx].cut_off_until_us;
    }
    if (!host_is_running(host)) {
        busy_until_us = host->paused_until_us;
    }
    if (busy_until_us > host->world->now_us) {
        oracle_unheard(host->world->oracle, busy_until_us + 1000);
        world_at(host->world, &host->subscription.task, busy_until_us + 1000);
        return;
    }
    host->subscription.is_open = true;
    host->subscription.opened_at_us = host->world->now_us;
    oracle_unheard(host->world->oracle, host->world->now_us + SUBSCRIPTION_CATCH_UP_US);
    host_wake(host);
    sim_server_view_heard(&host->server, host_now_ms(host));
    host_twin_on_subscribed(host);
    host_post(host, &(struct event){.kind = EV_HEARING, .heard_route_id = ROUTE_ALL});
    host_drain(host);
}

void host_begin_subscription(struct host *host)
{
    host->subscription = (struct subscription){.task = {.run = host_on_subscribed, .ctx = host}};
}

void host_cut_subscription(struct host *host, int64_t for_us)
{
    if (host->instance == 0) {
        return;
    }
    host->subscription.is_open = false;
    sim_server_view_heard(&host->server, INT64_MAX);
    host->subscription.in_us = 0;
    oracle_unheard(host->world->oracle, host->world->now_us + for_us);
    world_at(host->world, &host->subscription.task, host->world->now_us + for_us);
}

void host_deafen(struct host *host, int64_t until_us)
{
    if (host->subscription.deaf_until_us <= host->world->now_us) {
        host->subscription.deaf_since_us = host->world->now_us;
    }
    host->subscription.deaf_until_us = until_us;
    oracle_unheard(host->world->oracle, until_us);
}

/* A message on its way. */
struct whisper {
    struct task task;
    struct host *host;
    uint64_t instance;
    size_t len;
    char text[WHISPER_TEXT_CAP];
};

static void whisper_arrives(void *ctx)
{
    struct whisper *whisper = ctx;
    struct host *host = whisper->host;
    if (host->instance != whisper->instance || !host->subscription.is_open) {
        return;
    }
    if (!host_is_running(host)) {
        world_at(host->world, &whisper->task, host->paused_until_us);
        return;
    }
    host_wake(host);
    if (!host_twin_on_message(host, whisper->text, whisper->len)) {
        store_on_message(host->store, whisper->text, whisper->len);
    }
    host_drain(host);
}

static bool whisper_is_of_try(const struct whisper *whisper)
{
    return strncmp(whisper->text, "inquiry ", 8) == 0 || strncmp(whisper->text, "try ", 4) == 0;
}

static void host_whisper(struct host *host, const struct resp_value *message)
{
    struct world *world = host->world;
    struct whisper *whisper = world_alloc(world, sizeof(*whisper));
    int64_t at_us = world->now_us + sim_server_delay_us(world->server, host->idx);
    int64_t blocked_until_us = sim_server_blocked_until_us(world->server, host->idx);
    assert(message->len < sizeof(whisper->text));
    *whisper = (struct whisper){.host = host, .instance = host->instance, .len = message->len};
    whisper->task = (struct task){.run = whisper_arrives, .ctx = whisper};
    memcpy(whisper->text, message->text, message->len);
    at_us = at_us > blocked_until_us ? at_us : blocked_until_us;
    at_us = at_us > host->subscription.in_us ? at_us : host->subscription.in_us;
    host->subscription.in_us = (at_us + 1) & ~INT64_C(1);
    at_us = host->subscription.in_us;
    if (world->plan.has_slow_tries && whisper_is_of_try(whisper)) {
        at_us += dice_between(&world->dice, 0, HOST_SLOW_TRY_US_MAX);
    }
    world_at(world, &whisper->task, at_us);
}

static bool host_is_in_audience(const struct host *host, const struct audience *audience)
{
    return host->instance != 0 && host->subscription.is_open &&
           sim_server_model_of(host->world->server, host->idx) == audience->model;
}

static bool host_listens(const struct host *host, const struct resp_value *channel)
{
    char own[MODEL_VALUE_CAP];
    int len = snprintf(own, sizeof(own), KEY_NAMES_CHANNEL "%s", host->instance_name);
    bool is_own = channel->len == (size_t)len && memcmp(channel->text, own, channel->len) == 0;
    return is_own || (channel->len == strlen(KEY_NAMES_HOSTS) &&
                      memcmp(channel->text, KEY_NAMES_HOSTS, channel->len) == 0);
}

int64_t host_publish(void *ctx, const struct resp_value *channel, const struct resp_value *message)
{
    const struct audience *audience = ctx;
    struct world *world = audience->world;
    int64_t n_heard = 0;
    for (int i = 0; i < world_count_hosts(world); i++) {
        struct host *host = &world->hosts[i];
        if (!host_is_in_audience(host, audience) || !host_listens(host, channel)) {
            continue;
        }
        n_heard++;
        if (host->subscription.deaf_until_us <= world->now_us) {
            host_whisper(host, message);
        }
    }
    return n_heard;
}

bool host_channel(void *ctx, size_t number, char ret[MODEL_VALUE_CAP])
{
    const struct audience *audience = ctx;
    const struct world *world = audience->world;
    for (int i = 0; i < world_count_hosts(world); i++) {
        const struct host *host = &world->hosts[i];
        if (host_is_in_audience(host, audience) && number-- == 0) {
            snprintf(ret, MODEL_VALUE_CAP, KEY_NAMES_CHANNEL "%s", host->instance_name);
            return true;
        }
    }
    return false;
}

void host_flushed(struct world *world)
{
    const struct resp_value nothing = {.kind = RESP_TEXT, .text = ""};
    for (int i = 0; i < world_count_hosts(world); i++) {
        if (world->hosts[i].instance != 0 && world->hosts[i].subscription.is_open) {
            host_whisper(&world->hosts[i], &nothing);
        }
    }
}
