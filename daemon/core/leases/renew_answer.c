/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * There are four kinds of answer:
 *
 *      ours                the lease's times move on, even if the renewal had timed out
 *      revoked             the holders get `lost`, and keep the key until they have stopped
 *      gone or taken       the lease is in question until the next roll call (recovery.h)
 *      anything else       the renewal is retried after a pause, and the lease's times stay
 *
 * In this file, `renewal` is a copy of the command that the answer belongs to. It is NULL for a
 * late answer, because the lease keeps only the command that it awaits.
 */

#include "daemon/core/leases/renew_answer.h"

#include "daemon/core/leases/acquire.h"
#include "daemon/core/leases/grant.h"
#include "daemon/core/leases/pending_reply.h"
#include "daemon/core/leases/renew.h"
#include "daemon/core/recovery/recovery.h"
#include "daemon/core/recovery/restore.h"
#include "daemon/core/recovery/window.h"
#include "daemon/core/state/key.h"
#include "daemon/core/turns/handoff.h"
#include "daemon/core/turns/linger.h"

#include <assert.h>

/* Whether later commands have outdated the answer, which can have waited for a replica. */
static bool renew_answer_is_superseded(const struct lease *lease, const struct ev_outcome *outcome)
{
    if (lease_awaits(lease, outcome)) {
        return false;
    }
    /* Redis has an earlier expiry by now. */
    if (outcome->op_id < lease->shortening.last_executed_id) {
        return true;
    }
    /* The command was given up for a recovery. The restoring can have set an earlier expiry, and
     * the command's fencing tokens are from before the data loss. */
    return outcome->op_id <= lease->key->route->recovery.last_stale_command_id;
}

/* Redis never takes permits that are in use, so fewer permits than grants mean a data loss. */
static bool renew_answer_lacks_permits(const struct lease *lease, const struct ev_outcome *outcome)
{
    return lease_is_counted(lease) && outcome->n_permits < lease->key->n_in_use;
}

/* The outcome of a renewal that only the window protects. */
static struct ev_outcome renew_answer_within_window(const struct broker *broker,
                                                    const struct key *key,
                                                    const struct ev_outcome *outcome)
{
    struct ev_outcome covered = *outcome;
    covered.ttl_ms = timing_min(outcome->ttl_ms, window_lasting_ms(broker, key->route));
    return covered;
}

/* --- failures --------------------------------------------------------------------------------- */

/* Delays the next renewal, because this renewal did not achieve its purpose. */
static void renew_answer_pause(struct broker *broker, struct lease *lease,
                               const struct lease_command *renewal)
{
    int64_t usual_ms = timing_renew_pause(lease_pace_ms(lease));
    lease->retry_at_ms = broker->now_ms + restore_pause_ms(broker, lease, renewal, usual_ms);
}

/* The renewal has failed with an error that says nothing about the lease. */
static void renew_answer_failed(struct broker *broker, struct lease *lease,
                                const struct lease_command *renewal, const char *error)
{
    struct key *key = lease->key;
    if (renewal == NULL) {
        return; /* the timeout has caused a retry already */
    }
    renew_answer_pause(broker, lease, renewal);
    renew_repeat_changes(lease, renewal);
    pending_reply_refuse_sent(broker, lease, error);
    /* If the renewal was made for the waiting claims, it counts as their failed attempt. */
    bool has_asked = !lease_is_exclusive(lease) && renewal->n_permits > lease->n_permits;
    if (key->grants == NULL || has_asked) {
        key_set_error(key, error);
        key_refuse_fail_fast(broker, key);
    }
}

/* Redis has no such key, or the key has another value. */
static void renew_answer_missing(struct broker *broker, struct lease *lease,
                                 const struct ev_outcome *outcome,
                                 const struct lease_command *renewal)
{
    /* Refreshes wait for the next renewal, or for the roll call. */
    if (renewal != NULL) {
        pending_reply_mark_sent(lease, false);
    }
    /* This daemon might have missed the message of a force_unlock. */
    if (outcome->is_revoked) {
        /* Restoring has prolonged the mark beyond the validity, and only a release undoes that. */
        lease->leftover.may_be_set |= outcome->is_restore;
        grant_revoke_all(broker, lease);
        return;
    }
    /* The lease cannot be restored, because another program or a successor has the key. */
    if (outcome->is_restore) {
        renew_lose(broker, lease->key, ENDING_TAKEN);
        return;
    }
    /* The lease has returned all of its permits, and Redis had too few for the first claim. */
    if (lease_has_no_permits(lease)) {
        acquire_resume(broker, lease, renewal, outcome);
        return;
    }
    /* A later command was confirmed, or the recovery is about to restore the lease. */
    if (outcome->sent_at_ms < lease->times.sent_at_ms || lease->must_restore) {
        return;
    }
    pending_reply_mark_sent(lease, false);
    /* The slot is moving, so the roll call of the key's master cannot vouch for this answer. */
    if (outcome->by_route_id != 0 && outcome->by_route_id != lease->key->route->id) {
        restore_mark_moved(broker, lease);
        return;
    }
    recovery_question(broker, lease,
                      outcome->answer == ANSWER_TAKEN ? ENDING_TAKEN : ENDING_DELETED);
}

/* --- successes -------------------------------------------------------------------------------- */

/* Adopts the number of permits that the lease has now. */
static void renew_answer_take_permits(struct broker *broker, struct lease *lease,
                                      const struct ev_outcome *outcome,
                                      const struct lease_command *renewal)
{
    bool has_more = outcome->n_permits > lease->n_permits;
    bool has_asked = renewal->n_permits > lease->n_permits;
    lease->fences.predates_permits |= has_more && outcome->fence_count == 0;
    lease->n_permits = (int32_t)outcome->n_permits;
    /* Redis has issued the new permits by the limit of the first claim. */
    if (has_more && renewal->ask.limit != 0) {
        lease->limit = (int32_t)renewal->ask.limit;
    }
    lease->leftover.is_queued = renewal->ask.may_queue && outcome->n_permits < renewal->n_permits;
    /* A renewal that does not ask has given up a place at the front, too. */
    if (!has_asked) {
        lease->handoff.is_collecting = false;
    }
    /* An empty queue alone begins no turn for waiting claims. This renewal might have emptied the
     * queue by an offer, to a host that needs further permits. */
    if (has_more || (!outcome->others_wait && lease->key->waiting == NULL)) {
        handoff_take_turn(broker, lease, outcome->others_wait);
    }
    /* A request that brought no permit counts as a failed attempt of the waiting claims. */
    if (has_asked && !has_more) {
        struct ev_outcome denied = *outcome;
        denied.answer = ANSWER_TAKEN;
        denied.remaining_ms = -1;
        acquire_remember_failed(broker, lease->key, renewal, &denied);
    }
}

static void renew_answer_confirmed(struct broker *broker, struct lease *lease,
                                   const struct ev_outcome *outcome,
                                   const struct lease_command *renewal)
{
    struct key *key = lease->key;
    lease_confirm(lease, &broker->settings, outcome);
    lease_take_fences(lease, outcome->fence_first, outcome->fence_count);
    linger_on_confirmed(broker, lease, outcome);
    bool without_fences = renewal != NULL && renewal->fence_count > 0 && outcome->fence_count == 0;
    key_set_error(key, without_fences && key->grants == NULL ? "Redis did not issue a fencing token"
                                                             : NULL);
    lease->retry_at_ms = 0;
    /* An early renewal might find that Redis has evicted the key again, and so on without end. */
    bool might_vanish = renewal != NULL && outcome->is_restore && key->route->recovery.is_evicting;
    if (without_fences || might_vanish) {
        renew_answer_pause(broker, lease, renewal);
    }
    if (renewal != NULL && renew_answer_lacks_permits(lease, outcome)) {
        lease->leftover.may_be_set = true;
        pending_reply_mark_sent(lease, false);
        recovery_question(broker, lease, ENDING_TAKEN);
        return;
    }
    if (renewal != NULL && !lease_is_exclusive(lease)) {
        renew_answer_take_permits(broker, lease, outcome, renewal);
    }
    if (outcome->others_wait) {
        handoff_recall(broker, key); /* the message of the other host might have been lost */
    } else if (renewal != NULL && !renewal->saw_recall) {
        handoff_set_waiting(broker, lease, false);
    }
    struct claim *grant, *next;
    DL_FOREACH_SAFE (key->grants, grant, next) {
        grant_confirmed(broker, grant, outcome, renewal != NULL);
    }
}

/* The master has renewed the lease. That counts only for as long as it survives a failover. */
static void renew_answer_ours(struct broker *broker, struct lease *lease,
                              const struct ev_outcome *outcome, const struct lease_command *renewal)
{
    /* No replica has the renewal. Its interim outcome has extended the lease by the window. */
    if (outcome->is_unconfirmed) {
        renew_answer_failed(broker, lease, renewal, outcome->text);
        return;
    }
    if (window_is_split(broker, lease)) {
        renew_answer_failed(broker, lease, renewal,
                            "other hosts might still use the former master of Redis");
        return;
    }
    if (window_covers(broker, lease->key->route, outcome->ttl_ms)) {
        renew_answer_confirmed(broker, lease, outcome, renewal);
        return;
    }
    /* Refreshes wait for the renewal that follows the widening of the window. */
    struct ev_outcome covered = renew_answer_within_window(broker, lease->key, outcome);
    if (renewal != NULL) {
        pending_reply_mark_sent(lease, false);
    }
    renew_answer_confirmed(broker, lease, &covered, renewal);
}

/* --- outcomes --------------------------------------------------------------------------------- */

void renew_answer_interim(struct broker *broker, struct lease *lease,
                          const struct ev_outcome *outcome)
{
    struct key *key = lease->key;
    /* The replica gets the lease no sooner if the report waits for it. */
    if (outcome->is_restore) {
        recovery_on_restored(lease, outcome->op_id);
    }
    if (renew_answer_lacks_permits(lease, outcome) || window_is_split(broker, lease) ||
        renew_answer_is_superseded(lease, outcome)) {
        return;
    }
    struct ev_outcome covered = renew_answer_within_window(broker, key, outcome);
    struct claim *grant, *next;
    lease_confirm(lease, &broker->settings, &covered);
    DL_FOREACH_SAFE (key->grants, grant, next) {
        grant_confirmed(broker, grant, &covered, /* is_current= */ false);
    }
    /* The replica has time until the next renewal. */
    if (lease_awaits(lease, outcome)) {
        lease->command->due_ms = timing_max(lease->command->due_ms, lease->times.renew_at_ms);
    }
    key_touch(broker, key);
}

void renew_answer_final(struct broker *broker, struct lease *lease,
                        const struct ev_outcome *outcome)
{
    assert(lease->state == LEASE_HELD && outcome->command != COMMAND_RELEASE);
    bool has_failed_to_restore = outcome->is_restore && outcome->answer != ANSWER_OURS;
    if (!has_failed_to_restore && renew_answer_is_superseded(lease, outcome)) {
        return;
    }
    struct lease_command awaited;
    const struct lease_command *renewal = NULL;
    if (lease_awaits(lease, outcome)) {
        awaited = *lease->command;
        renewal = &awaited;
        lease_end_command(lease);
    }
    if (outcome->is_restore && (answer_is_verdict(outcome->answer) || outcome->needs_roll_call)) {
        recovery_on_restored(lease, outcome->op_id);
    }
    /* The recovery has ended without this lease. A renewal shows whether Redis still has it. */
    if (has_failed_to_restore && outcome->needs_roll_call) {
        lease->times.renew_at_ms = broker->now_ms;
    }
    switch (outcome->answer) {
    case ANSWER_OURS:
        renew_answer_ours(broker, lease, outcome, renewal);
        return;
    case ANSWER_TAKEN:
    case ANSWER_GONE:
        renew_answer_missing(broker, lease, outcome, renewal);
        return;
    case ANSWER_TRANSIENT:
    case ANSWER_REFUSED:
    case ANSWER_UNKNOWN:
    case ANSWER_UNSENT:
        renew_answer_failed(broker, lease, renewal, outcome->text);
        return;
    }
    assert(false && "unexpected reply from Redis");
}
