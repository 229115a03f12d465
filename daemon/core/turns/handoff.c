/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Passes keys on to other hosts, and decides when a key is left free and for how long.
 *
 * A key that hosts pass on to each other is left free first if this host's clock has passed a full
 * tenth of a second since the key came. The gap is a 64th of the time that this host had the key,
 * but at least two milliseconds. This needs no memory from one time to the next, and costs a few
 * percent.
 *
 * A key that stays on one host, because its clients pass it on among themselves or because a lease
 * lingers, is left free in the same way: once a second, or each tenth of a second for some minutes
 * after a program that cannot queue had the key. If no claim waits at the release, as with a single
 * client in a loop, the next claim waits for the rest of a pause instead, once a second. A pause
 * costs no command, and nothing at all if the key is not requested again so soon.
 *
 * A program that polls rarely hits a gap of a few milliseconds. So after such a program had the
 * key, one gap or pause in each second is longer than the usual interval of polling. That costs an
 * eighth of the time, which is too much for keys that only rlockd uses.
 *
 * A try or a short wait must not fail for a free key. Such an urgent claim ends a pause, and limits
 * a gap to the usual length. Only the claims of this host are known here. So while a key is left
 * free, a request on another host can time out, and `watch` can report no holder although clients
 * wait. The daemons can also miss a program that holds the key for only a few milliseconds.
 */

#include "daemon/core/turns/handoff.h"

#include "daemon/core/state/key.h"
#include "daemon/core/state/key_usage.h"
#include "daemon/core/state/route.h"
#include "daemon/core/turns/arrival.h"
#include "daemon/core/turns/tries.h"

enum {
    HANDOFF_GAP_EVERY_MS = 100,
    HANDOFF_GAP_PART = 64,
    HANDOFF_GAP_MS_MIN = 2,
    HANDOFF_GAP_MS_MAX = 16,
    HANDOFF_FOREIGN_TIMES = 10,  /* as many gaps after a program that cannot queue */
    HANDOFF_POLLER_GAP_MS = 125, /* redis-py polls every 100 ms, and Symfony every 90 to 110 ms */
    HANDOFF_URGENT_MS = 625,     /* a claim that times out sooner than this is urgent */
};

void handoff_set_waiting(struct broker *broker, struct lease *lease, bool others_wait)
{
    if (lease->handoff.others_wait != others_wait) {
        lease->handoff.others_wait = others_wait;
        key_touch(broker, lease->key);
    }
}

bool handoff_must_leave_front(const struct lease *lease)
{
    const struct claim *head = lease->key->waiting;
    return lease->handoff.is_collecting &&
           (head == NULL || head->id > lease->handoff.last_claim_id);
}

/* Limits this host's turn to the claims that were made until now, unless a turn continues. */
static void handoff_limit_turn(const struct broker *broker, struct lease *lease)
{
    if (!lease->handoff.is_collecting) {
        lease->handoff.last_claim_id = broker->last_claim_id;
    }
}

void handoff_recall(struct broker *broker, struct key *key)
{
    struct lease *lease = key->lease != NULL ? key->lease : key->acquiring;
    if (lease == NULL) {
        return;
    }
    if (lease->command != NULL) {
        lease->command->saw_recall = true;
    }
    if (!lease->handoff.is_recalled) {
        lease->handoff.is_recalled = true;
        handoff_limit_turn(broker, lease);
    } else if (lease->handoff.others_wait) {
        return;
    }
    lease->handoff.others_wait = true;
    key_touch(broker, key);
}

/* Whether another attempt could get something: a claim waits, or may wait by the time that the
 * attempt under way is answered. */
static bool handoff_may_help(const struct key *key)
{
    bool is_open =
        !key_has_lease(key) || !lease_is_exclusive(key->lease); /* it may get more permits */
    return is_open && (key->waiting != NULL || key_has_attempt(key));
}

void handoff_heard(struct broker *broker, enum event_kind kind, const struct ev_hint *hint)
{
    struct key *key = key_find(broker, hint->key, hint->key_len);
    broker->stats->offers += kind == EV_OFFERED;
    broker->stats->recalls += kind == EV_RECALLED;
    if (key == NULL) {
        return;
    }
    if (kind == EV_OFFERED && handoff_may_help(key)) {
        key_attempts(key)->is_offered = true;
        key_prompt(broker, key); /* an attempt under way may have come too early */
    }
    /* A host that only tries does not queue, so a holder keeps the key. But a lease without a
     * holder must not keep other hosts out. */
    bool lingers = key_has_lease(key) && key->lease->use == USE_LINGERING;
    if (kind == EV_RECALLED || (kind == EV_TRIED && lingers)) {
        handoff_recall(broker, key);
    }
}

void handoff_hearing(struct broker *broker, uint32_t route_id)
{
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        bool is_meant = route_id == ROUTE_ALL || key->route->id == route_id;
        if (is_meant && handoff_may_help(key)) {
            key_prompt(broker, key);
        }
    }
}

bool handoff_is_due(const struct key *key)
{
    const struct lease *lease = key->lease;
    const struct claim *head = key->waiting;
    if (lease->use == USE_REVOKED) {
        return true;
    }
    if (!lease->handoff.is_recalled) {
        return false;
    }
    return head == NULL || head->id > lease->handoff.last_claim_id ||
           arrival_might_overtake(lease, head);
}

void handoff_take_turn(const struct broker *broker, struct lease *lease, bool others_wait)
{
    handoff_limit_turn(broker, lease);
    lease->handoff.is_recalled = others_wait;
    lease->handoff.is_collecting = false;
}

void handoff_begin(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome)
{
    bool others_wait = outcome->others_wait || lease->handoff.is_recalled;
    handoff_take_turn(broker, lease, others_wait);
    lease->handoff.others_wait = others_wait;
    lease->handoff.got_at_ms = broker->now_ms;
    lease->handoff.is_in_turns = others_wait || outcome->is_found;
}

bool handoff_is_long(struct broker *broker, const struct key *key)
{
    const struct lease *lease = key->lease;
    int64_t every_ms = broker->settings.free_every_ms;
    int64_t kept_ms = broker->now_ms - lease->handoff.got_at_ms;
    if (every_ms == 0 || !lease_is_exclusive(lease) || kept_ms < every_ms / HANDOFF_FOREIGN_TIMES) {
        return false;
    }
    return kept_ms >= every_ms || key_usage_has_foreign(broker, key);
}

static int64_t handoff_clamp_gap(int64_t gap_ms)
{
    return timing_min(timing_max(gap_ms, HANDOFF_GAP_MS_MIN), HANDOFF_GAP_MS_MAX);
}

/* Whether this host's clock has passed a multiple of free_every_ms since the key came. For a busy
 * key, that is true of about one lease in each period, however many hosts take turns. */
static bool handoff_spans_period(const struct broker *broker, const struct lease *lease)
{
    int64_t every_ms = broker->settings.free_every_ms;
    return every_ms != 0 && lease->handoff.got_at_ms / every_ms != broker->now_ms / every_ms;
}

static bool handoff_is_urgent(const struct broker *broker, const struct claim *claim)
{
    const struct timer *timeout = &claim->wait->timer;
    if (tries_is_try(claim)) {
        return true;
    }
    return timer_is_set(timeout) && timeout->at_ms < broker->now_ms + HANDOFF_URGENT_MS;
}

/* Whether the gap after the held lease must be long enough for a program that polls. */
static bool handoff_needs_long_gap(struct broker *broker, const struct key *key)
{
    if (!handoff_spans_period(broker, key->lease) || !key_usage_has_foreign(broker, key)) {
        return false;
    }
    const struct claim *claim;
    DL_FOREACH (key->waiting, claim) {
        if (handoff_is_urgent(broker, claim)) {
            return false;
        }
    }
    return true;
}

int64_t handoff_gap_ms(struct broker *broker, const struct key *key)
{
    int64_t since_ms = key->lease->handoff.got_at_ms, now_ms = broker->now_ms;
    if (handoff_needs_long_gap(broker, key)) {
        return HANDOFF_POLLER_GAP_MS;
    }
    if (handoff_is_long(broker, key)) {
        int part = key_usage_has_foreign(broker, key) ? HANDOFF_GAP_PART / 2 : HANDOFF_GAP_PART;
        return handoff_clamp_gap((now_ms - since_ms) / part);
    }
    if (!key->lease->handoff.is_in_turns ||
        since_ms / HANDOFF_GAP_EVERY_MS == now_ms / HANDOFF_GAP_EVERY_MS) {
        return 0;
    }
    return handoff_clamp_gap((now_ms - since_ms) / HANDOFF_GAP_PART);
}

bool handoff_is_in_gap(const struct key *key)
{
    const struct lease *lease;
    if (key->route->state != LINK_UP) {
        return false;
    }
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->release->gap_ms > 0) {
            return true;
        }
    }
    return false;
}

void handoff_begin_pause(struct broker *broker, const struct key *key)
{
    if (!handoff_spans_period(broker, key->lease)) {
        return;
    }
    int64_t pause_ms = HANDOFF_GAP_MS_MAX;
    if (key_usage_has_foreign(broker, key)) {
        pause_ms = HANDOFF_POLLER_GAP_MS;
    }
    key_usage_remember_free(broker, key, broker->now_ms + pause_ms);
}

bool handoff_is_in_pause(struct broker *broker, const struct key *key)
{
    const struct key_usage *usage = key_usage_find(broker, key);
    if (usage == NULL || key_has_lease(key) || key->route->state != LINK_UP) {
        return false;
    }
    return !broker_is_due(broker, usage->free_until_ms);
}

/* Limits the gap after a released lease to the usual length. */
static void handoff_shorten_gap(struct lease *lease)
{
    int64_t excess_ms = lease->release->gap_ms - HANDOFF_GAP_MS_MAX;
    if (excess_ms <= 0) {
        return;
    }
    lease->release->gap_ms -= excess_ms;
    if (lease->release->stage == RELEASE_GAP) {
        lease->retry_at_ms -= excess_ms;
    }
}

void handoff_on_claim(struct broker *broker, const struct claim *claim)
{
    struct key *key = claim->key;
    if (key_has_lease(key) || !handoff_is_urgent(broker, claim)) {
        return;
    }
    struct key_usage *usage = key_usage_find(broker, key);
    if (usage != NULL) {
        usage->free_until_ms = 0;
    }
    struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        handoff_shorten_gap(lease);
    }
}
