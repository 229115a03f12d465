/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the facts about one lease. settle.c and the files that it calls decide what follows from
 * them.
 */

#include "daemon/core/state/lease.h"

#include <assert.h>

enum { LEASE_OFFER_MS_MAX = 1000 }; /* enough for that host to hear of it and to take the key */

/* Forgets the unanswered renewals that can shorten the lease. */
static void lease_end_shortening(struct lease *lease)
{
    lease->shortening.n_unanswered = 0;
    lease->shortening.ttl_ms = LEASE_NOT_SHORTENED;
}

static struct lease lease_initial(struct key *key)
{
    return (struct lease){
        .key = key,
        .state = LEASE_ACQUIRING,
        .granted_until_ms = LEASE_NOT_GRANTED,
        .shortening.ttl_ms = LEASE_NOT_SHORTENED,
    };
}

struct lease *lease_new(struct key *key)
{
    struct lease *lease = alloc_bytes(sizeof(*lease));
    *lease = lease_initial(key);
    return lease;
}

void lease_free(struct lease *lease)
{
    free(lease->command);
    free(lease->release);
    free(lease);
}

void lease_start_over(struct lease *lease)
{
    struct lease next = lease_initial(lease->key);
    assert(lease->state == LEASE_HELD && lease->pending_replies == NULL);
    next.id = lease->id;
    next.limit = lease->limit;
    next.ttl_ms = lease->ttl_ms;
    next.longest_ttl_ms = lease->longest_ttl_ms;
    next.leftover = lease->leftover;
    /* Acquires that Redis has answered cannot join the queue any more. */
    next.leftover.may_queue &= lease_may_be_set(lease);
    next.handoff.may_linger = lease->handoff.may_linger;
    next.handoff.is_collecting = lease->handoff.is_collecting;
    next.handoff.last_claim_id = lease->handoff.last_claim_id;
    lease_end_command(lease);
    *lease = next;
}

/* --- fencing tokens and times ----------------------------------------------------------------- */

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
        lease->fences.age = FENCES_CURRENT;
    }
    /* Answers may arrive in another order than their commands. Grants may already have fences from
     * the later block, and fences must only grow. */
    if (count <= 0 || first < lease->fences.end) {
        return;
    }
    lease->fences.next = first;
    lease->fences.end = first + count;
    lease->fences.block = (int32_t)count;
    lease->fences.predates_permits = false;
}

static struct lease_times lease_times(const struct lease *lease,
                                      const struct broker_settings *settings, int64_t sent_at_ms,
                                      int64_t ttl_ms)
{
    /* Spreads neighbouring groups of ids far apart (Knuth's multiplier), so that very many leases
     * that were taken together are not renewed together. */
    uint64_t spread = lease->id / settings->together * UINT64_C(11400714819323198485) >> 32;
    struct lease_times times = timing_confirmed(settings, sent_at_ms, ttl_ms, spread);
    if (lease_is_exclusive(lease)) {
        timing_add_rest(settings, &times);
    }
    return times;
}

void lease_confirm(struct lease *lease, const struct broker_settings *settings,
                   const struct ev_outcome *outcome)
{
    int64_t sure_ms = timing_min(outcome->ttl_ms, lease->shortening.ttl_ms);
    struct lease_times times = lease_times(lease, settings, outcome->sent_at_ms, sure_ms);
    times.ttl_ms = outcome->ttl_ms;
    if (lease->ttl_ms < sure_ms) { /* a shorter one is wanted by now */
        times.renew_at_ms =
            lease_times(lease, settings, outcome->sent_at_ms, lease->ttl_ms).renew_at_ms;
    }
    /* Restoring never shortens a lease, so the renewal for the shorter ttl stays due. */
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

struct lease_command *lease_begin_command(struct lease *lease, enum command_kind kind)
{
    assert(lease->command == NULL);
    lease->command = alloc_bytes(sizeof(*lease->command));
    *lease->command = (struct lease_command){.kind = kind};
    return lease->command;
}

void lease_end_command(struct lease *lease)
{
    free(lease->command);
    lease->command = NULL;
}

void lease_retry_by(struct lease *lease, int64_t at_ms)
{
    lease->retry_at_ms = timing_min(lease->retry_at_ms, at_ms);
}

bool lease_is_returning_permits(const struct lease *lease)
{
    return lease->must_tell_redis || (lease->command != NULL && lease->command->gives_back);
}

bool lease_would_shorten(const struct lease *lease)
{
    return lease->ttl_ms < lease->longest_ttl_ms;
}

void lease_mark_sent(struct lease *lease, const struct broker_settings *settings, int64_t now_ms)
{
    const struct lease_command *command = lease->command;
    lease->longest_ttl_ms = (int32_t)timing_max(lease->longest_ttl_ms, lease->ttl_ms);
    if (command->kind == COMMAND_ACQUIRE) {
        lease->leftover.last_acquire_id = command->id;
        lease->leftover.n_unanswered++;
        lease->leftover.may_queue |= command->ask.may_queue;
    }
    if (command->expiry == EXPIRY_SHORTEN) {
        struct lease_times times = lease_times(lease, settings, now_ms, lease->ttl_ms);
        timing_curtail(&lease->times, &times);
        lease->shortening.n_unanswered++;
        lease->shortening.before_ttl_ms = lease->shortening.ttl_ms;
        lease->shortening.ttl_ms = (int32_t)timing_min(lease->shortening.ttl_ms, lease->ttl_ms);
    }
}

void lease_mark_acquired(struct lease *lease, enum answer answer)
{
    assert(lease->leftover.n_unanswered > 0);
    lease->leftover.n_unanswered--;
    lease->leftover.is_queued |= lease->leftover.may_queue && answer == ANSWER_TAKEN;
    lease->leftover.may_be_set |= answer == ANSWER_UNKNOWN;
}

/* A renewal that was never answered may be executed at any time, so it counts for as long as the
 * lease lives. */
static void lease_mark_shortened(struct lease *lease, const struct broker_settings *settings,
                                 const struct ev_outcome *outcome)
{
    if (outcome->answer == ANSWER_UNKNOWN ||
        (!lease_is_exclusive(lease) && lease->shortening.n_unanswered == 0)) {
        return;
    }
    assert(lease->shortening.n_unanswered > 0);
    bool was_unsent = outcome->answer == ANSWER_UNSENT; /* the store says so at once */
    if (--lease->shortening.n_unanswered == 0) {
        lease_end_shortening(lease);
    } else if (was_unsent) {
        lease->shortening.ttl_ms = lease->shortening.before_ttl_ms;
    }
    if (outcome->answer == ANSWER_OURS) {
        if (lease_awaits(lease, outcome)) {
            lease->longest_ttl_ms = (int32_t)outcome->ttl_ms;
        }
        /* The former ttl is gone, even if this renewal does not count (window_is_split()). */
        if (outcome->sent_at_ms >= lease->times.sent_at_ms) {
            lease->times.ttl_ms = timing_min(lease->times.ttl_ms, outcome->ttl_ms);
        }
    } else if (lease->shortening.n_unanswered == 0 || was_unsent) {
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
        if (outcome->answer == ANSWER_OURS && lease->shortening.last_executed_id < outcome->op_id) {
            lease->shortening.last_executed_id = outcome->op_id;
        }
        lease_mark_shortened(lease, settings, outcome);
    }
    /* If a key has several holders, a late command can only lengthen the expiry. */
    if (!lease_is_exclusive(lease) && outcome->answer == ANSWER_OURS &&
        lease_awaits(lease, outcome)) {
        lease_end_shortening(lease);
    }
}

/* --- what follows ----------------------------------------------------------------------------- */

bool lease_may_be_cut(const struct lease *lease, int64_t ttl_ms)
{
    return lease->command == NULL && ttl_ms > lease->shortening.ttl_ms;
}

int64_t lease_sure_ms(const struct lease *lease)
{
    return timing_min(lease->times.ttl_ms, lease->shortening.ttl_ms);
}

int64_t lease_pace_ms(const struct lease *lease)
{
    return timing_min(lease->ttl_ms, lease_sure_ms(lease));
}

bool lease_may_be_set(const struct lease *lease)
{
    return lease->leftover.may_be_set || lease->leftover.n_unanswered > 0;
}

bool lease_may_be_known(const struct lease *lease)
{
    return lease_may_be_set(lease) || lease->leftover.is_queued;
}

void lease_let_rest(struct lease *lease, int64_t until_ms)
{
    if (lease_is_exclusive(lease)) {
        lease->rests_until_ms = timing_max(lease->rests_until_ms, until_ms);
    }
}

int64_t lease_cooldown_from(const struct lease *lease, int64_t now_ms)
{
    if (lease->cooldown_end_ms != 0) {
        return timing_max(lease->cooldown_end_ms - now_ms, 0);
    }
    return lease->at_least_ms;
}

bool lease_is_for_one(const struct lease *lease)
{
    return lease->at_least_ms != 0 || lease_has_rest(lease);
}

bool lease_rests(const struct lease *lease, int64_t now_ms)
{
    return lease->rests_until_ms > now_ms;
}

bool lease_is_believed(const struct lease *lease, int64_t now_ms)
{
    return now_ms < lease->release->believed_until_ms;
}

bool lease_keeps_key(const struct lease *lease, int64_t now_ms)
{
    return lease_rests(lease, now_ms) || lease_is_believed(lease, now_ms);
}

int64_t lease_offer_ms(const struct lease *lease)
{
    return timing_min(lease->ttl_ms, LEASE_OFFER_MS_MAX);
}
