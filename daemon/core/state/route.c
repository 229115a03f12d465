/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the routes in an array, by number: there are few, and their numbers are small.
 */

#include "daemon/core/state/route.h"

#include "daemon/base/alloc.h"

#include <assert.h>

struct route *route_get(struct broker *broker, uint32_t route_id)
{
    assert(route_id >= ROUTE_ID_MIN);
    while (broker->n_routes <= route_id - ROUTE_ID_MIN) {
        size_t n_bytes = (broker->n_routes + 1) * sizeof(struct route *);
        struct route *route = alloc_zeroed(1, sizeof(*route));
        route->id = (uint32_t)broker->n_routes + ROUTE_ID_MIN;
        route->state = LINK_CONNECTING;
        broker->routes = alloc_resize(broker->routes, n_bytes);
        broker->routes[broker->n_routes++] = route;
    }
    return broker->routes[route_id - ROUTE_ID_MIN];
}

struct route *route_of(struct broker *broker, const char *name, size_t name_len)
{
    int64_t moved_at_ms;
    if (broker->ask_route == NULL) {
        return route_get(broker, ROUTE_ID_MIN);
    }
    return route_get(broker,
                     broker->ask_route(broker->ask_route_ctx, name, name_len, &moved_at_ms));
}

int64_t route_moved_at_ms(const struct broker *broker, const struct key *key)
{
    int64_t moved_at_ms = 0;
    if (broker->ask_route != NULL) {
        (void)broker->ask_route(broker->ask_route_ctx, key->name, key->name_len, &moved_at_ms);
    }
    return moved_at_ms;
}

bool route_has_just_moved(const struct broker *broker, const char *name, size_t name_len,
                          int64_t now_ms)
{
    int64_t moved_at_ms = 0;
    if (broker->ask_route != NULL) {
        (void)broker->ask_route(broker->ask_route_ctx, name, name_len, &moved_at_ms);
    }
    return now_ms < fx_reopens_at_ms(moved_at_ms);
}

bool route_is_open_for(struct broker *broker, const struct key *key)
{
    return route_is_open(key->route) &&
           broker_is_due(broker, fx_reopens_at_ms(route_moved_at_ms(broker, key)));
}

bool route_is_open(const struct route *route)
{
    return route->state == LINK_UP && route->recovery.state == RECOVERY_OPEN;
}

const char *route_why_silent(const struct route *route)
{
    if (route->state != LINK_UP) {
        return "not connected to Redis yet";
    }
    if (route->recovery.error[0] != '\0') {
        return route->recovery.error;
    }
    if (route->recovery.is_evicting) {
        return "Redis has evicted keys, and might have lost data";
    }
    if (route->recovery.state == RECOVERY_CONFIRMING) {
        return "no replica of Redis has confirmed this daemon yet";
    }
    if (route->recovery.state == RECOVERY_JOINING && route->recovery.wait.is_first_contact) {
        return ROUTE_FIRST_CONTACT "it waits for other daemons that might hold locks";
    }
    return route->recovery.state == RECOVERY_OPEN || route->recovery.state == RECOVERY_UNSURE
               ? "no answer from Redis in time"
               : "Redis might have lost data: all hosts are restoring their locks";
}

const char *route_error(const struct route *route)
{
    return route->state == LINK_DOWN ? route->error : route_why_silent(route);
}

bool route_all_up(const struct broker *broker)
{
    size_t n_up = 0;
    for (size_t i = 0; i < broker->n_routes; i++) {
        if (broker->routes[i]->state == LINK_DOWN) {
            return false;
        }
        n_up += broker->routes[i]->state == LINK_UP &&
                broker->routes[i]->recovery.state != RECOVERY_UNSURE;
    }
    return n_up > 0;
}

size_t route_all_under_way(const struct broker *broker)
{
    size_t n_under_way = 0;
    for (size_t i = 0; i < broker->n_routes; i++) {
        n_under_way += broker->routes[i]->n_under_way;
    }
    return n_under_way;
}
