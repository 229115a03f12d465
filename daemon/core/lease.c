/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the facts about one lease. settle.c and the files that it calls decide what follows from
 * them.
 */

#include "daemon/core/lease.h"

#include <assert.h>

enum { LEASE_OFFER_MS_MAX = 1000 }; /* enough for that host to hear of it and to take the key */

static const struct lease_traffic lease_no_traffic = {.shortening.ttl_ms = INT64_MAX};

struct lease *lease_new(struct key *key)
{
    struct lease *lease = alloc_bytes(sizeof(*lease));
    *lease = (struct lease){
        .key = key,
        .state = LEASE_ACQUIRING,
        .traffic = &lease_no_traffic,
        .granted_until_ms = -1,
    };
    return lease;
}

static void lease_free_traffic(struct lease *lease)
{
    if (lease->traffic != &lease_no_traffic) {
        free((void *)lease->traffic);
        lease->traffic = &lease_no_traffic;
    }
}

void lease_free(struct lease *lease)
{
    lease_free_traffic(lease);
    free(lease);
}

struct lease_traffic *lease_traffic(struct lease *lease)
{
    if (lease->traffic == &lease_no_traffic) {
        struct lease_traffic *traffic = alloc_bytes(sizeof(*traffic));
        *traffic = lease_no_traffic;
        lease->traffic = traffic;
    }
    return (struct lease_traffic *)lease->traffic;
}

void lease_end_command(struct lease *lease)
{
    lease_traffic(lease)->command = (struct lease_command){0};
}

void lease_tidy(struct lease *lease, int64_t now_ms)
{
    const struct lease_traffic *traffic = lease->traffic;
    assert(lease->state == LEASE_HELD && !traffic->is_lost);
    bool is_asking = traffic->command.kind != 0 || traffic->pending_replies != NULL ||
                     traffic->in_question != 0 || traffic->retry_at_ms > now_ms;
    bool is_unsure = lease_may_be_known(lease) || traffic->shortening.n_unanswered > 0;
    bool is_to_end = lease->is_idle || lease->handoff.is_recalled || traffic->rests_until_ms != 0;
    if (!is_asking && !is_unsure && !is_to_end) {
        lease_free_traffic(lease);
    }
}

void lease_retry_by(struct lease *lease, int64_t at_ms)
{
    if (lease->traffic->retry_at_ms > at_ms) {
        lease_traffic(lease)->retry_at_ms = at_ms;
    }
}

int32_t lease_fences_wanted(const struct lease *lease)
{
    int64_t left = lease->fences.end - lease->fences.next;
    if (left * 2 > lease->fences.block) {
        return 0;
    }
    int64_t block = timing_max(lease->fences.block * 4, LEASE_FENCES_MIN);
    return (int32_t)timing_min(block, LEASE_FENCES_MAX);
}

void lease_drop_fences(struct lease *lease)
{
    lease->fences.next = lease->fences.end;
    lease->fences.block = 0;
}

void lease_take_fences(struct lease *lease, int64_t first, int64_t count)
{
    if (count > 0) {
        lease->fences.is_before_recovery = lease->fences.is_outdated = false;
    }
    /* Answers may arrive in another order than their commands. Grants may already have fences from
     * the later block, and fences must only grow. */
    if (count <= 0 || first < lease->fences.end) {
        return;
    }
    lease->fences.next = first;
    lease->fences.end = first + count;
    lease->fences.block = (int32_t)count;
    lease->fences.is_old = false;
}

static struct lease_times lease_times(const struct lease *lease,
                                      const struct broker_settings *settings, int64_t sent_at_ms,
                                      int64_t ttl_ms)
{
    /* Spreads neighbouring groups of ids far apart (Knuth's multiplier), so that very many leases
     * that were taken together are not renewed together. */
    uint64_t spread = lease->id / settings->together * UINT64_C(11400714819323198485) >> 32;
    struct lease_times times = timing_confirmed(settings, sent_at_ms, ttl_ms, spread);
    if (lease->limit == 0) {
        timing_add_rest(settings, &times);
    }
    return times;
}

void lease_confirm(struct lease *lease, const struct broker_settings *settings,
                   const struct ev_outcome *outcome)
{
    int64_t sure_ms = timing_min(outcome->ttl_ms, lease->traffic->shortening.ttl_ms);
    struct lease_times times = lease_times(lease, settings, outcome->sent_at_ms, sure_ms);
    times.ttl_ms = outcome->ttl_ms;
    if (lease->ttl_ms < sure_ms) { /* a shorter one is wanted by now */
        times.renew_at_ms =
            lease_times(lease, settings, outcome->sent_at_ms, lease->ttl_ms).renew_at_ms;
    }
    /* To set a lease again never shortens it, so the renewal for the shorter ttl stays due. */
    if (outcome->is_restore && lease_would_shorten(lease)) {
        times.renew_at_ms = timing_min(times.renew_at_ms, lease->times.renew_at_ms);
    }
    timing_extend(&lease->times, &times);
}

void lease_set_found(struct lease *lease)
{
    if (lease->longest_ttl_ms < LEASE_OFFER_MS_MAX) {
        lease->longest_ttl_ms = LEASE_OFFER_MS_MAX;
    }
}

/* --- commands --------------------------------------------------------------------------------- */

bool lease_would_shorten(const struct lease *lease)
{
    return lease->ttl_ms < lease->longest_ttl_ms;
}

void lease_mark_sent(struct lease *lease, const struct broker_settings *settings, int64_t now_ms)
{
    const struct lease_command *command = &lease->traffic->command;
    lease->longest_ttl_ms = (int32_t)timing_max(lease->longest_ttl_ms, lease->ttl_ms);
    if (command->kind == COMMAND_ACQUIRE) {
        struct lease_traffic *traffic = lease_traffic(lease);
        traffic->leftover.last_acquire_id = command->id;
        traffic->leftover.n_unanswered++;
        traffic->leftover.may_queue |= command->may_queue;
    }
    if (command->may_shorten) {
        struct lease_traffic *traffic = lease_traffic(lease);
        struct lease_times times = lease_times(lease, settings, now_ms, lease->ttl_ms);
        timing_curtail(&lease->times, &times);
        traffic->shortening.n_unanswered++;
        traffic->shortening.before_ttl_ms = traffic->shortening.ttl_ms;
        traffic->shortening.ttl_ms = timing_min(traffic->shortening.ttl_ms, lease->ttl_ms);
    }
}

void lease_mark_acquired(struct lease *lease, enum answer answer)
{
    struct lease_traffic *traffic = lease_traffic(lease);
    assert(traffic->leftover.n_unanswered > 0);
    traffic->leftover.n_unanswered--;
    traffic->leftover.is_queued |= traffic->leftover.may_queue && answer == ANSWER_TAKEN;
    traffic->leftover.may_be_set |= answer == ANSWER_UNKNOWN;
}

/* A renewal that was never answered may be executed at any time, so it counts for as long as the
 * lease lives. */
static void lease_mark_shortened(struct lease *lease, const struct broker_settings *settings,
                                 const struct ev_outcome *outcome)
{
    if (outcome->answer == ANSWER_UNKNOWN ||
        (lease->limit != 0 && lease->traffic->shortening.n_unanswered == 0)) {
        return;
    }
    struct lease_traffic *traffic = lease_traffic(lease);
    assert(traffic->shortening.n_unanswered > 0);
    bool was_unsent = outcome->answer == ANSWER_UNSENT; /* the store says so at once */
    if (--traffic->shortening.n_unanswered == 0) {
        traffic->shortening.ttl_ms = INT64_MAX;
    } else if (was_unsent) {
        traffic->shortening.ttl_ms = traffic->shortening.before_ttl_ms;
    }
    if (outcome->answer == ANSWER_OURS) {
        if (outcome->op_id == lease->traffic->command.id) {
            lease->longest_ttl_ms = (int32_t)outcome->ttl_ms;
        }
        /* The former ttl is gone, even if this renewal does not count (window_is_split()). */
        if (outcome->sent_at_ms >= lease->times.sent_at_ms) {
            lease->times.ttl_ms = timing_min(lease->times.ttl_ms, outcome->ttl_ms);
        }
    } else if (traffic->shortening.n_unanswered == 0 || was_unsent) {
        /* The renewal was not executed, so the times from before are valid again. */
        struct lease_times times =
            lease_times(lease, settings, lease->times.sent_at_ms, lease_sure_ms(lease));
        times.ttl_ms = lease->times.ttl_ms;
        times.renew_at_ms = lease->times.renew_at_ms; /* a renewal is still wanted */
        timing_extend(&lease->times, &times);
    }
}

void lease_mark_executed(struct lease *lease, const struct broker_settings *settings,
                         const struct ev_outcome *outcome)
{
    if (outcome->may_shorten && lease->state == LEASE_HELD) {
        if (outcome->answer == ANSWER_OURS && lease->shortened_by_id < outcome->op_id) {
            lease->shortened_by_id = outcome->op_id;
        }
        lease_mark_shortened(lease, settings, outcome);
    }
    /* If a key has several holders, a late command can only lengthen the expiry (lua/share.lua). */
    if (lease->limit != 0 && outcome->answer == ANSWER_OURS &&
        outcome->op_id == lease->traffic->command.id &&
        lease->traffic->shortening.n_unanswered > 0) {
        lease_traffic(lease)->shortening = lease_no_traffic.shortening;
    }
}

/* --- what follows ----------------------------------------------------------------------------- */

bool lease_may_be_cut(const struct lease *lease, int64_t ttl_ms)
{
    return lease->traffic->command.kind == 0 && ttl_ms > lease->traffic->shortening.ttl_ms;
}

int64_t lease_sure_ms(const struct lease *lease)
{
    return timing_min(lease->times.ttl_ms, lease->traffic->shortening.ttl_ms);
}

int64_t lease_pace_ms(const struct lease *lease)
{
    return timing_min(lease->ttl_ms, lease_sure_ms(lease));
}

bool lease_may_be_set(const struct lease *lease)
{
    return lease->traffic->leftover.may_be_set || lease->traffic->leftover.n_unanswered > 0;
}

bool lease_may_be_known(const struct lease *lease)
{
    return lease_may_be_set(lease) || lease->traffic->leftover.is_queued;
}

void lease_let_rest(struct lease *lease, int64_t until_ms)
{
    if (lease->limit == 0) {
        lease_traffic(lease)->rests_until_ms = timing_max(lease->traffic->rests_until_ms, until_ms);
    }
}

bool lease_is_for_one(const struct lease *lease)
{
    return lease->at_least_ms != 0 || lease->traffic->rests_until_ms != 0;
}

bool lease_rests(const struct lease *lease, int64_t now_ms)
{
    return lease->traffic->rests_until_ms > now_ms;
}

int64_t lease_offer_ms(const struct lease *lease)
{
    return timing_min(lease->ttl_ms, LEASE_OFFER_MS_MAX);
}
