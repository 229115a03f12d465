/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Connects the detector to the simulated links and clock. clone.c judges its decisions.
 */

#include "tests/sim/hosts/host_twin.h"

#include "daemon/redis/channel.h"
#include "tests/sim/hosts/clone.h"
#include "tests/sim/hosts/host.h"

static uint32_t host_twin_route_id(const struct link *link)
{
    return link->host->server.routes[link->number].id;
}

static void host_twin_post_link(const struct link *link, int link_state, const char *text)
{
    struct ev_link event = {
        .route_id = host_twin_route_id(link), .state = (enum link_state)link_state, .text = text};
    host_post(link->host, &(struct event){.kind = EV_LINK, .link = event});
}

/* --- time ------------------------------------------------------------------------------------- */

static void host_twin_arm(struct host *host)
{
    int64_t at_ms = twin_deadline(&host->twin.detector);
    if (at_ms == INT64_MAX) {
        world_cancel(host->world, &host->twin.deadline);
    } else {
        world_at(host->world, &host->twin.deadline, clock_when_us(&host->clock, at_ms));
    }
}

static void host_twin_on_deadline(void *ctx)
{
    struct host *host = ctx;
    if (!host_is_running(host)) {
        world_at(host->world, &host->twin.deadline, host->paused_until_us);
        return;
    }
    host_wake(host);
    twin_tick(&host->twin.detector, host_now_ms(host));
    host_twin_arm(host);
    host_drain(host);
}

/* --- the detector's sinks --------------------------------------------------------------------- */

static void host_twin_draw(void *ctx, uint64_t ret[2])
{
    const struct host *host = ctx;
    ret[0] = dice_roll(&host->world->dice);
    ret[1] = dice_roll(&host->world->dice);
}

static void host_twin_on_counted(void *ctx, const struct resp_value *value, const char *text)
{
    const struct link *link = ctx;
    int64_t n_subscribers;
    (void)text;
    if (channel_read_count(value, &n_subscribers)) {
        twin_on_count(&link->host->twin.detector, host_twin_route_id(link), n_subscribers);
    }
}

static void host_twin_on_published(void *ctx, const struct resp_value *value, const char *text)
{
    struct link *link = ctx;
    (void)text;
    if (value == NULL) {
        return;
    }
    int64_t n_receivers = value->kind == RESP_INTEGER ? value->integer : 0;
    if (n_receivers > 1) { /* the others might be pattern subscribers */
        channel_count(link, link->host->instance_name, host_twin_on_counted, link);
    } else {
        twin_on_count(&link->host->twin.detector, host_twin_route_id(link), n_receivers);
    }
}

static void host_twin_publish(void *ctx, uint32_t route_id, const char *text, size_t len)
{
    struct host *host = ctx;
    TRACE(host->world, "host %d: publishes %.*s", host->idx, (int)len, text);
    if (route_id == TWIN_ANY_ROUTE) {
        channel_publish(&host->links[0], host->instance_name, text, len, reply_ignore, NULL);
        return;
    }
    struct link *link = &host->links[route_id - ROUTE_ID_MIN];
    channel_publish(link, host->instance_name, text, len, host_twin_on_published, link);
}

static void host_twin_on_clear(void *ctx, uint32_t route_id)
{
    struct host *host = ctx;
    const struct link *link = &host->links[route_id - ROUTE_ID_MIN];
    if (host->is_hidden) {
        clone_on_undetected(host);
        return;
    }
    host->twin.is_withheld[link->number] = false;
    host_twin_post_link(link, LINK_STATE_UP, NULL);
}

static void host_twin_on_taken(void *ctx)
{
    clone_on_name_taken(ctx);
}

/* --- from the host ---------------------------------------------------------------------------- */

void host_twin_open(struct host *host)
{
    const struct twin_sinks sinks = {
        .draw = host_twin_draw,
        .publish = host_twin_publish,
        .on_clear = host_twin_on_clear,
        .on_taken = host_twin_on_taken,
        .ctx = host,
    };
    host->twin = (struct host_twin){
        .is_open = plan_has_outage(&host->world->plan, OUTAGE_CLONE),
        .deadline = {.run = host_twin_on_deadline, .ctx = host},
    };
    twin_init(&host->twin.detector, host->instance_name, &sinks, host_now_ms(host));
}

void host_twin_close(struct host *host)
{
    world_cancel(host->world, &host->twin.deadline);
    twin_deinit(&host->twin.detector);
    host->twin = (struct host_twin){0};
}

void host_twin_on_link(const struct link *link, int link_state, const char *text)
{
    struct host *host = link->host;
    bool is_up = link_state == LINK_STATE_UP;
    if (!host->twin.is_open) {
        host_twin_post_link(link, link_state, text);
        return;
    }
    host->twin.is_withheld[link->number] = is_up;
    host_twin_post_link(link, is_up ? LINK_STATE_CONNECTING : link_state, text);
    twin_on_link(&host->twin.detector, host_twin_route_id(link), is_up, host->subscription.is_open,
                 host_now_ms(host));
    host_twin_arm(host);
}

void host_twin_on_subscribed(struct host *host)
{
    if (!host->twin.is_open) {
        return;
    }
    for (int i = 0; i < host->world->plan.n_masters; i++) {
        twin_on_subscribed(&host->twin.detector, host_twin_route_id(&host->links[i]),
                           host_now_ms(host));
    }
    host_twin_arm(host);
}

bool host_twin_on_message(struct host *host, const char *text, size_t len)
{
    return host->twin.is_open &&
           twin_on_message(&host->twin.detector, text, len, host_now_ms(host));
}
