/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Gives back leases that nobody wants any more, and repeats a release as long as it may be needed.
 *
 * A release may be repeated freely: it deletes the key only if the key still has this lease's
 * value, which is never used again. It is repeated until Redis has answered it, or
 *
 *     all acquires were answered     until the key must have run out
 *     an acquire was not answered    without end: a stopped Redis may execute it much later
 *     the lease waits in the queue   without end, since other hosts would wait for nothing; unless
 *                                    Redis says that this daemon has no right to give it up
 *
 * A key that rests (at_least_ms) stays taken after its release. The lease is kept until that is
 * over, so that the rest can be restored after a data loss (recovery.h).
 *
 * A holder can miss the notice that its lock has ended, and then relies on the validity that it
 * knows. The lease is kept until then, and is restored after a data loss, too.
 */

#include "daemon/core/leases/release.h"

#include "daemon/core/leases/pending_reply.h"
#include "daemon/core/leases/throttle.h"
#include "daemon/core/recovery/recovery.h"
#include "daemon/core/recovery/restore.h"
#include "daemon/core/state/charge.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"
#include "daemon/core/turns/arrival.h"
#include "daemon/core/turns/linger.h"
#include "daemon/core/turns/tries.h"

#include <assert.h>

enum { RELEASE_PAUSE_MS_MAX = 1000 };

void release_forget(struct broker *broker, struct lease *lease)
{
    struct key *key = lease->key;
    assert(lease->state == LEASE_RELEASING && lease->pending_replies == NULL);
    recovery_unmark(lease);
    key_remove_releasing(key, lease);
    tries_on_released(broker, key);
    if (lease->id != 0) {
        emit_forget(broker, lease);
        emit_journal_lease(broker, lease);
        id_map_remove(&broker->leases, lease->id);
    }
    key_touch(broker, key);
    key_charge(key, -charge_for_lease(key));
    lease_free(lease);
}

/* When Redis cannot have the key any more. A late renewal cannot bring it back, and can lengthen it
 * only once. */
static int64_t release_key_gone_at(const struct broker *broker, const struct lease *lease)
{
    int64_t rest_ms = timing_max(lease->at_least_ms, lease->rests_until_ms - broker->now_ms);
    int64_t ttl_ms = timing_max(2 * lease->longest_ttl_ms, rest_ms);
    struct lease_times times = timing_confirmed(&broker->settings, broker->now_ms, ttl_ms, 0);
    timing_add_rest(&broker->settings, &times);
    return times.gone_at_ms;
}

void release_later(struct broker *broker, struct lease *lease, int64_t believed_until_ms)
{
    struct key *key = lease->key;
    struct lease **place = lease->state == LEASE_HELD ? &key->lease : &key->acquiring;
    assert(*place == lease && (lease->state == LEASE_ACQUIRING || key->grants == NULL));
    *place = NULL;
    broker->stats->leases_held -= lease->state == LEASE_HELD;
    linger_end(broker, lease);
    lease->state = LEASE_RELEASING;
    lease_end_command(lease);
    lease->retry_at_ms = broker->now_ms;
    lease->release = alloc_bytes(sizeof(*lease->release));
    *lease->release = (struct lease_release){.stage = RELEASE_PENDING,
                                             .believed_until_ms = believed_until_ms,
                                             .over_at_ms = DEADLINE_NEVER};
    if (!lease_keeps_key(lease, broker->now_ms)) {
        recovery_unmark(lease);
    }
    if (!lease_may_be_known(lease)) {
        lease->release->over_at_ms = release_key_gone_at(broker, lease);
    }
    key_add_releasing(key, lease);
    key_touch(broker, key);
}

/* Nothing is left to give back. If the key stays taken for a while (at_least_ms), the lease stays
 * until that is over. */
static void release_done(struct broker *broker, struct lease *lease)
{
    if (!lease_rests(lease, broker->now_ms)) {
        release_forget(broker, lease);
        return;
    }
    lease->release->stage = RELEASE_RESTING;
    lease->release->has_rested = true;
    tries_on_released(broker, lease->key);
    lease_end_command(lease);
    key_touch(broker, lease->key);
}

void release_begin(struct broker *broker, struct lease *lease)
{
    release_later(broker, lease, RELEASE_AT_ONCE);
}

void release_leftover(struct broker *broker, struct lease *lease, int64_t believed_until_ms)
{
    release_later(broker, lease, believed_until_ms);
    if (lease_may_be_known(lease)) {
        return;
    }
    if (lease_is_believed(lease, broker->now_ms) && !lease_rests(lease, believed_until_ms)) {
        lease->release->over_at_ms = believed_until_ms;
    } else {
        release_done(broker, lease);
    }
}

/* --- time ------------------------------------------------------------------------------------- */

/* The release has failed. It is repeated with growing pauses, since Redis may refuse it for long.
 * If it was to leave the key free for a moment, that may have happened. Then the next release
 * follows at once and offers the key. */
static void release_put_off(struct broker *broker, struct lease *lease)
{
    int64_t last_ms = lease->release->pause_ms;
    int64_t pause_ms = last_ms == 0 ? timing_renew_pause(lease->ttl_ms) : last_ms * 2;
    pause_ms = restore_pause_ms(broker, lease, lease->command, pause_ms);
    lease_end_command(lease);
    linger_end_check(lease); /* Redis might have executed this release */
    if (lease->release->gap_ms > 0) {
        lease->release->gap_ms = pause_ms = 0;
    }
    lease->release->pause_ms = timing_min(pause_ms, RELEASE_PAUSE_MS_MAX);
    lease->retry_at_ms = broker->now_ms + lease->release->pause_ms;
    key_touch(broker, lease->key);
}

void release_send(struct broker *broker, struct lease *lease)
{
    assert(lease->id != 0);
    /* A rest is restored at once, since the report waits for it. It replaces the lease, so it must
     * last as long as a holder might rely on the lease. */
    if (lease->must_restore && lease_has_rest(lease) &&
        broker->now_ms < lease->release->believed_until_ms) {
        int64_t for_ms =
            timing_ttl_until(&broker->settings, broker->now_ms, lease->release->believed_until_ms);
        lease_let_rest(lease, broker->now_ms + for_ms);
    }
    struct lease_command *command = lease_begin_command(lease, COMMAND_RELEASE);
    command->id = ++broker->last_command_id;
    command->due_ms = broker->now_ms + broker->settings.redis_timeout_ms;
    command->expiry = lease->must_restore ? EXPIRY_RESTORE : EXPIRY_EXTEND;
    /* The gap is over, so this release offers the key to the next host. */
    if (lease->release->stage == RELEASE_GAP) {
        lease->release->stage = RELEASE_PENDING;
        lease->release->gap_ms = 0;
    }
    emit_command(broker, lease);
    key_touch(broker, lease->key);
}

/* A key that rests needs nothing more until the rest is over, or until this host has the key
 * again. */
static void release_settle_rest(struct broker *broker, struct lease *lease)
{
    if (broker_is_due(broker, lease->rests_until_ms) || key_has_lease(lease->key)) {
        release_forget(broker, lease);
    }
}

/* Whether the release can be sent now. */
static bool release_is_due(struct broker *broker, const struct lease *lease)
{
    if (lease->key->route->state != LINK_UP) {
        return false;
    }
    /* Redis has answered the last release, and the roll call decides what that answer means. */
    if (lease->presence == PRESENCE_QUESTIONED) {
        return false;
    }
    /* The gap, or the pause after a failure, is not over. */
    if (!broker_is_due(broker, lease->retry_at_ms)) {
        return false;
    }
    /* The recovery waits for this command, which leaves the key locked. */
    if (lease->must_restore) {
        return true;
    }
    /* The release only checks the rest, which outlasts the validity of the lease. */
    if (lease->release->has_rested && lease_rests(lease, broker->now_ms)) {
        return true;
    }
    return broker_is_due(broker, lease->release->believed_until_ms) &&
           !arrival_delays_release(broker, lease);
}

/* Whether this host has acquired a lease that Redis would have refused beside this one. */
static bool release_has_successor(const struct lease *lease)
{
    const struct key *key = lease->key;
    return key_has_lease(key) && (lease_is_exclusive(lease) ||
                                  lock_kind_of(lease->limit) != lock_kind_of(key->lease->limit));
}

bool release_settle(struct broker *broker, struct lease *lease)
{
    assert(lease->state == LEASE_RELEASING);
    /* The lease was deleted unnoticed, and restoring it would end the lock of its successor. */
    if (lease_is_believed(lease, broker->now_ms) && release_has_successor(lease)) {
        lease->release->believed_until_ms = RELEASE_AT_ONCE;
    }
    /* A rest that force_unlock has ended is not restored. */
    bool has_rest_to_restore = lease->must_restore && lease_has_rest(lease);
    if (lease->release->stage == RELEASE_RESTING && !has_rest_to_restore) {
        release_settle_rest(broker, lease);
        return false;
    }
    /* The validity has ended, or a successor has come, before the lease could be restored. */
    if (!has_rest_to_restore && !lease_is_believed(lease, broker->now_ms)) {
        recovery_unmark(lease);
    }
    /* The release found nothing, because the lock had been lost before. */
    if (lease->presence == PRESENCE_LOST) {
        linger_on_lost(broker, lease);
        pending_reply_refuse_unlocks(broker, lease, REFUSED_NOT_HELD, lease->loss, NULL);
        release_forget(broker, lease);
        return false;
    }
    /* The release found nothing because of a data loss, during which the lock was safe. */
    if (lease->presence == PRESENCE_FORGOTTEN) {
        pending_reply_answer_unlocks(broker, lease);
        release_forget(broker, lease);
        return false;
    }
    /* The key has expired in Redis, or is left to expire. */
    if (broker_is_due(broker, lease->release->over_at_ms)) {
        pending_reply_refuse_unlocks(broker, lease, REFUSED_UNAVAILABLE, 0,
                                     "no answer from Redis in time");
        release_forget(broker, lease);
        return false;
    }
    pending_reply_settle(broker, lease);
    if (lease->command == NULL) {
        return release_is_due(broker, lease) &&
               throttle_may_send(broker, lease->key, THROTTLE_URGENT);
    }
    if (broker_is_due(broker, lease->command->due_ms)) {
        release_put_off(broker, lease);
    }
    return false;
}

/* --- answers ---------------------------------------------------------------------------------- */

/* The key is free now. If nobody has taken it after a moment, the next release offers it to the
 * first host in the queue. */
static void release_open_gap(struct broker *broker, struct lease *lease)
{
    lease_end_command(lease);
    lease->release->stage = RELEASE_GAP;
    lease->retry_at_ms = broker->now_ms + lease->release->gap_ms;
    key_touch(broker, lease->key);
}

static void release_succeeded(struct broker *broker, struct lease *lease,
                              const struct ev_outcome *outcome)
{
    /* A lease with several holders can also wait for more permits. A further release gives up that
     * place, or the next hosts would wait for an offer that nobody takes. */
    if (outcome->skipped_queue && !lease_is_exclusive(lease)) {
        if (lease_awaits(lease, outcome)) {
            release_put_off(broker, lease);
        }
    } else if (lease->release->gap_ms > 0) {
        release_open_gap(broker, lease);
    } else {
        release_done(broker, lease);
    }
}

static void release_failed(struct broker *broker, struct lease *lease,
                           const struct ev_outcome *outcome)
{
    /* The administrator may give the right back. But a place in the queue is not worth waiting for
     * that without end. */
    if (outcome->answer == ANSWER_REFUSED && !lease_may_be_set(lease) &&
        lease->release->over_at_ms == DEADLINE_NEVER) {
        lease->release->over_at_ms = release_key_gone_at(broker, lease);
    }
    if (lease_awaits(lease, outcome)) {
        release_put_off(broker, lease);
        pending_reply_refuse_unlocks(broker, lease, REFUSED_UNAVAILABLE, 0, outcome->text);
    }
}

/* A late answer counts as well, even if the release had been given up. */
void release_answered(struct broker *broker, struct lease *lease, const struct ev_outcome *outcome)
{
    enum ending why = outcome->answer == ANSWER_TAKEN ? ENDING_TAKEN : ENDING_DELETED;
    bool is_decided = answer_is_verdict(outcome->answer);
    if (outcome->is_restore && (is_decided || outcome->needs_roll_call)) {
        recovery_on_restored(lease, outcome->op_id);
    } else if (lease->must_restore && is_decided) { /* Redis may have forgotten the lease since */
        lease_end_command(lease);
        key_touch(broker, lease->key);
        return;
    }
    /* The lease itself was restored, or is marked, so its release is still to come. */
    bool keeps_key = outcome->answer == ANSWER_OURS || outcome->is_revoked;
    if (outcome->is_restore && keeps_key && !lease_has_rest(lease)) {
        if (lease_awaits(lease, outcome)) {
            lease_end_command(lease);
        }
        return;
    }
    arrival_on_release_answered(broker, lease, outcome);
    switch (outcome->answer) {
    case ANSWER_OURS:
        broker->stats->handoffs += outcome->others_wait;
        pending_reply_answer_unlocks(broker, lease);
        linger_end_check(lease);
        release_succeeded(broker, lease, outcome);
        return;
    case ANSWER_TAKEN:
    case ANSWER_GONE:
        broker->stats->handoffs += outcome->others_wait;
        /* It matters whether the last holder still had the lock, or the rest must be restored. */
        if (lease->pending_replies != NULL || linger_is_unchecked(lease) ||
            (lease_rests(lease, broker->now_ms) && !outcome->is_restore)) {
            lease_end_command(lease);
            recovery_question(broker, lease, why);
        } else {
            release_forget(broker, lease);
        }
        return;
    case ANSWER_REFUSED:
    case ANSWER_TRANSIENT:
    case ANSWER_UNSENT:
    case ANSWER_UNKNOWN:
        release_failed(broker, lease, outcome);
        return;
    }
    assert(false && "unexpected reply from Redis");
}
