/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Computes the time line of timing.h. No other file of the core computes a time of a lease.
 */

#include "daemon/core/state/timing.h"

#include "daemon/core/event.h"

/* How far two clocks may drift apart over the ttl, plus the rounding of both. */
static int64_t timing_margin(const struct broker_settings *settings, int64_t ttl_ms)
{
    return ttl_ms * settings->drift_per_10k / 10000 + 2;
}

int64_t timing_sure_until(const struct broker_settings *settings, int64_t from_ms, int64_t ttl_ms)
{
    return from_ms + ttl_ms - timing_margin(settings, ttl_ms);
}

int64_t timing_ttl_until(const struct broker_settings *settings, int64_t from_ms, int64_t until_ms)
{
    int64_t ttl_ms = (until_ms - from_ms + 2) * 10000 / (10000 - settings->drift_per_10k);
    while (timing_sure_until(settings, from_ms, ttl_ms) < until_ms) {
        ttl_ms++;
    }
    return ttl_ms;
}

int64_t timing_lead(int64_t ttl_ms)
{
    const int64_t lead_ms_max = 150;
    return timing_min(ttl_ms / 200 + 2, lead_ms_max);
}

static int64_t timing_tick(const struct broker_settings *settings, int64_t ttl_ms)
{
    const int64_t tick_ms_max = 100;
    return timing_min(timing_max(ttl_ms / settings->tick_fraction, 1), tick_ms_max);
}

struct lease_times timing_confirmed(const struct broker_settings *settings, int64_t sent_at_ms,
                                    int64_t ttl_ms, uint64_t spread)
{
    int64_t margin_ms = timing_margin(settings, ttl_ms);
    int64_t period_ms = ttl_ms / settings->renew_fraction;
    int64_t window_ms = period_ms / 4;
    int64_t earlier_ms = window_ms > 0 ? (int64_t)(spread % (uint64_t)window_ms) : 0;
    int64_t renew_at_ms = sent_at_ms + period_ms - earlier_ms;
    struct lease_times times = {
        .sent_at_ms = sent_at_ms,
        .ttl_ms = ttl_ms,
        .renew_at_ms = renew_at_ms - renew_at_ms % timing_tick(settings, ttl_ms),
        .risk_at_ms = sent_at_ms + ttl_ms * 6 / 10,
        .valid_until_ms = timing_sure_until(settings, sent_at_ms, ttl_ms),
        .gone_at_ms = sent_at_ms + ttl_ms + margin_ms,
    };
    times.lost_at_ms = times.valid_until_ms - timing_lead(ttl_ms);
    return times;
}

void timing_add_rest(const struct broker_settings *settings, struct lease_times *times)
{
    int64_t rest_ms = settings->rest_after_loss_ms;
    times->gone_at_ms += rest_ms > 0 ? rest_ms + timing_margin(settings, rest_ms) : 0;
}

void timing_extend(struct lease_times *times, const struct lease_times *with)
{
    if (times->sent_at_ms <= with->sent_at_ms) {
        times->sent_at_ms = with->sent_at_ms;
        times->ttl_ms = with->ttl_ms;
        times->renew_at_ms = with->renew_at_ms;
    }
    times->risk_at_ms = timing_max(times->risk_at_ms, with->risk_at_ms);
    times->lost_at_ms = timing_max(times->lost_at_ms, with->lost_at_ms);
    times->valid_until_ms = timing_max(times->valid_until_ms, with->valid_until_ms);
    times->gone_at_ms = timing_max(times->gone_at_ms, with->gone_at_ms);
}

void timing_curtail(struct lease_times *times, const struct lease_times *by)
{
    times->renew_at_ms = timing_min(times->renew_at_ms, by->renew_at_ms);
    times->risk_at_ms = timing_min(times->risk_at_ms, by->risk_at_ms);
    times->lost_at_ms = timing_min(times->lost_at_ms, by->lost_at_ms);
    times->valid_until_ms = timing_min(times->valid_until_ms, by->valid_until_ms);
}

int64_t timing_renew_timeout(const struct broker_settings *settings, int64_t ttl_ms)
{
    const int64_t timeout_ms_min = 10;
    return timing_max(timing_min(ttl_ms / 6, settings->redis_timeout_ms), timeout_ms_min);
}

int64_t timing_renew_pause(int64_t ttl_ms)
{
    const int64_t pause_ms_min = 10, pause_ms_max = 1000;
    return timing_min(timing_max(ttl_ms / 30, pause_ms_min), pause_ms_max);
}
