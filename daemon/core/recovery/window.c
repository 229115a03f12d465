/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Computes the window of each master, and which leases it covers.
 */

#include "daemon/core/recovery/window.h"

enum { WINDOW_TTLS_PER_PERIOD = 10 };

static bool window_is_fixed(const struct broker_settings *settings)
{
    return settings->failover_pause_ms != FAILOVER_PAUSE_AUTO;
}

int64_t window_ttl_max(const struct broker_settings *settings)
{
    int64_t ttl_ms = timing_max(settings->long_ttl_ms, settings->ttl_ms);
    return window_is_fixed(settings) ? timing_max(ttl_ms, settings->failover_pause_ms) : ttl_ms;
}

/* The window has a quarter in reserve, so that a slightly longer lease does not widen it again. */
static int64_t window_widened_for(const struct broker_settings *settings, int64_t ttl_ms)
{
    return ttl_ms + ttl_ms / 4 + settings->split_ms;
}

bool window_is_long(const struct broker_settings *settings, int64_t ttl_ms)
{
    return ttl_ms > window_ttl_max(settings);
}

bool window_is_too_wide(const struct broker_settings *settings, int64_t window_ms)
{
    return window_ms > window_widened_for(settings, window_ttl_max(settings));
}

/* The window for the leases that the daemon has at any master, because their slots can move. If the
 * last run's entry is still on the list, the window is at least that entry's, so that the daemon
 * needs no new entry. */
static int64_t window_needed(const struct broker *broker)
{
    const struct broker_settings *settings = &broker->settings;
    int64_t ttl_ms = settings->ttl_ms;
    for (const struct key *key = broker->keys.all; key != NULL; key = key->next) {
        const struct lease *lease = key->lease;
        if (lease == NULL) {
            continue;
        }
        int64_t longest_ms = timing_max(lease->ttl_ms, lease->times.ttl_ms);
        if (!window_is_long(settings, longest_ms)) {
            ttl_ms = timing_max(ttl_ms, longest_ms);
        }
    }
    int64_t window_ms = ttl_ms + settings->split_ms;
    for (size_t i = 0; i < broker->n_former; i++) {
        const struct recovery *former = &broker->former[i];
        if (!recovery_is_over(broker, former) && !window_is_too_wide(settings, former->window_ms)) {
            window_ms = timing_max(window_ms, former->window_ms);
        }
    }
    return window_ms;
}

void window_reset(struct broker *broker, struct route *route)
{
    struct recovery *recovery = &route->recovery;
    const struct broker_settings *settings = &broker->settings;
    if (settings->failover_pause_ms == 0) { /* nobody waits for this daemon */
        recovery->window_ms = 0;
    } else if (window_is_fixed(settings)) {
        recovery->window_ms = settings->failover_pause_ms + settings->split_ms;
    } else {
        recovery->window_ms = window_needed(broker);
    }
    /* Holders can have any ttl from an earlier run of the daemon, or from earlier settings. */
    broker->window_usage = (struct window_usage){
        .since_ms = broker->now_ms,
        .previous_ttl_ms = window_ttl_max(settings),
    };
}

void window_begin(struct broker *broker, struct route *route)
{
    window_reset(broker, route);
    for (size_t i = 0; i < broker->n_routes; i++) {
        route->recovery.window_ms =
            timing_max(route->recovery.window_ms, broker->routes[i]->recovery.window_ms);
    }
}

int64_t window_covered_ms(const struct broker *broker, const struct route *route)
{
    const struct broker_settings *settings = &broker->settings;
    if (window_is_fixed(settings)) {
        return timing_max(settings->failover_pause_ms, settings->ttl_ms);
    }
    /* A narrower window is about to replace the secured one, or the reverse. */
    int64_t window_ms = timing_min(route->recovery.secured_window_ms, route->recovery.window_ms);
    /* Without a secured window, inherited leases are renewed as default leases are. */
    if (window_ms <= settings->split_ms) {
        return settings->ttl_ms;
    }
    return window_ms - settings->split_ms;
}

bool window_covers(const struct broker *broker, const struct route *route, int64_t ttl_ms)
{
    return window_is_fixed(&broker->settings) || ttl_ms <= window_covered_ms(broker, route) ||
           window_is_long(&broker->settings, ttl_ms);
}

bool window_widen(const struct broker *broker, struct route *route, int64_t ttl_ms)
{
    if (ttl_ms + broker->settings.split_ms <= route->recovery.window_ms) {
        return false;
    }
    route->recovery.window_ms = window_widened_for(&broker->settings, ttl_ms);
    return true;
}

bool window_is_split(const struct broker *broker, const struct lease *lease)
{
    const struct recovery_wait *wait = &lease->key->route->recovery.wait;
    return wait->is_recovery &&
           lease->times.valid_until_ms < wait->since_ms + broker->settings.split_ms;
}

/* --- narrowing -------------------------------------------------------------------------------- */

void window_record_ttl(struct broker *broker, int64_t ttl_ms)
{
    if (ttl_ms > broker->window_usage.ttl_ms && !window_is_long(&broker->settings, ttl_ms)) {
        broker->window_usage.ttl_ms = ttl_ms;
    }
}

/* The window for the ttls of the current and the previous period. */
static int64_t window_used_ms(const struct broker *broker)
{
    const struct broker_settings *settings = &broker->settings;
    int64_t ttl_ms = timing_max(broker->window_usage.ttl_ms, broker->window_usage.previous_ttl_ms);
    if (ttl_ms <= settings->ttl_ms) {
        return settings->ttl_ms + settings->split_ms;
    }
    return window_widened_for(settings, ttl_ms);
}

int64_t window_lasting_ms(const struct broker *broker, const struct route *route)
{
    int64_t covered_ms = window_covered_ms(broker, route);
    if (window_is_fixed(&broker->settings)) {
        return covered_ms;
    }
    return timing_min(covered_ms, window_used_ms(broker) - broker->settings.split_ms);
}

static bool window_is_period_over(const struct broker *broker)
{
    int64_t period_ms = broker->settings.window_period_ms;
    if (period_ms == 0) {
        period_ms = WINDOW_TTLS_PER_PERIOD * broker->settings.ttl_ms;
    }
    for (size_t i = 0; i < broker->n_routes; i++) {
        const struct recovery *recovery = &broker->routes[i]->recovery;
        /* The answer would be about the wider entry, and would therefore close the route. */
        if (recovery->is_calling) {
            return false;
        }
        period_ms = timing_max(period_ms, recovery->window_ms);
    }
    return broker->now_ms - broker->window_usage.since_ms > period_ms;
}

bool window_narrow(struct broker *broker)
{
    if (window_is_fixed(&broker->settings) || !window_is_period_over(broker)) {
        return false;
    }
    int64_t used_ms = window_used_ms(broker);
    broker->window_usage = (struct window_usage){
        .since_ms = broker->now_ms,
        .previous_ttl_ms = broker->window_usage.ttl_ms,
    };
    /* Masters that are down or recovering are included. A master that kept the wider window would
     * cover a new lease, whose slot could then move to a master with the narrower window. */
    bool has_narrowed = false;
    for (size_t i = 0; i < broker->n_routes; i++) {
        struct recovery *recovery = &broker->routes[i]->recovery;
        if (recovery->window_ms > used_ms) {
            recovery->window_ms = used_ms;
            recovery->secured_window_ms = timing_min(recovery->secured_window_ms, used_ms);
            has_narrowed = true;
        }
    }
    return has_narrowed;
}
