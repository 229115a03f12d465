/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Decides by the times at which the claims of this host arrived. Only Redis compares them with
 * those of other hosts (lua/parts/queue.lua).
 */

#include "daemon/core/turns/arrival.h"

#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"
#include "daemon/core/turns/tries.h"

void arrival_on_new_lease(struct lease *lease)
{
    /* If the head leaves, the lease keeps the head's place, but later claims do not inherit it. */
    lease->serves_until_ms = lease->key->waiting->asked_at_ms + ARRIVAL_SWAP_MS;
}

void arrival_on_answer(struct lease *lease, const struct ev_outcome *outcome)
{
    if (outcome->answer == ANSWER_TAKEN && lease->leftover.is_queued) {
        key_attempts(lease->key)->queued_by_id = outcome->op_id;
    } else if (outcome->answer == ANSWER_OURS && !outcome->others_wait) {
        lease->serves_until_ms = DEADLINE_NEVER;
    }
}

void arrival_on_give_up(struct key *key)
{
    if (key->attempts->queued_by_id != 0) {
        key_attempts(key)->queued_by_id = 0;
    }
}

/* Whether the host has been in the queue since it last acquired the key. A place that Redis has
 * lost with its data does not count. */
static bool arrival_has_had_place(const struct key *key)
{
    return key->attempts->queued_by_id > key->route->recovery.last_stale_command_id;
}

int64_t arrival_age_ms(const struct broker *broker, const struct lease *lease)
{
    if (lease_is_counted(lease) || arrival_has_had_place(lease->key)) {
        return 0;
    }
    /* Two readings of the clock can differ by a millisecond although hardly any time has passed. An
     * age that is too high would let a busy host overtake the others. */
    return timing_max(broker->now_ms - lease->key->waiting->asked_at_ms - 1, 0);
}

bool arrival_must_queue_ahead(const struct broker *broker, const struct lease *released)
{
    const struct key *key = released->key;
    const struct claim *head = key->waiting;
    /* No claim needs a place. A held lease queues for its claims itself, and a try never queues. */
    if (head == NULL || key_has_lease(key) || tries_is_try(head)) {
        return false;
    }
    if (lock_kind_of(head->terms.limit) == LOCK_COUNTED) {
        return false;
    }
    /* The head is in the queue already, or has missed its turn. */
    if (arrival_has_had_place(key)) {
        return false;
    }
    /* The head belongs to this host's turn, so it can be older than all waiting hosts. */
    if (released->handoff.is_recalled && head->id <= released->handoff.last_claim_id) {
        return true;
    }
    /* A recent claim queues after the release, which saves a round trip if no host waits. */
    int64_t queues_at_ms = broker->now_ms + released->release->gap_ms;
    return queues_at_ms - head->asked_at_ms > ARRIVAL_SWAP_MS;
}

bool arrival_delays_release(struct broker *broker, const struct lease *released)
{
    const struct recovery *recovery = &released->key->route->recovery;
    if (recovery->state != RECOVERY_UNSURE || recovery->has_called ||
        !arrival_must_queue_ahead(broker, released)) {
        return false;
    }
    return !broker_is_due(broker, recovery->entered_at_ms + ARRIVAL_SWAP_MS);
}

void arrival_on_release_answered(struct broker *broker, const struct lease *released,
                                 const struct ev_outcome *outcome)
{
    struct key *key = released->key;
    const struct lease *lease = key->acquiring;
    /* The release has not changed the key. */
    if (outcome->answer != ANSWER_OURS && outcome->answer != ANSWER_GONE) {
        return;
    }
    /* No claim is in the queue. */
    if (key->waiting == NULL || lease == NULL || !lease_may_be_known(lease)) {
        return;
    }
    /* The attempt in flight follows the release. */
    if (key_has_attempt(key) && lease->command->id > outcome->op_id) {
        return;
    }
    /* No other host is first, so the key is free or rests. */
    if (!outcome->others_wait) {
        key_prompt(broker, key);
        return;
    }
    /* The key is free again if the other host misses its offer. */
    struct key_attempts *attempts = key_attempts(key);
    attempts->other_until_ms = broker->now_ms + lease_offer_ms(released);
    attempts->at_ms = timing_min(attempts->at_ms, attempts->other_until_ms + 1);
}

bool arrival_might_overtake(const struct lease *lease, const struct claim *claim)
{
    return lease_is_exclusive(lease) && claim->asked_at_ms > lease->serves_until_ms;
}
