/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Locks several keys for one request, one after the other.
 */

#include "daemon/core/events/multi_lock.h"

#include "daemon/base/record.h"
#include "daemon/core/events/client_events.h"
#include "daemon/core/leases/grant.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"

#include <assert.h>
#include <string.h>

static size_t multi_lock_size(const struct multi_lock *multi_lock)
{
    return sizeof(*multi_lock) + multi_lock->asked.from.key_len + multi_lock->asked.note_len;
}

void multi_lock_free(struct broker *broker, struct multi_lock *multi_lock)
{
    DL_DELETE(broker->multi_locks, multi_lock);
    broker->n_multi_locks--;
    user_discharge(multi_lock->user, multi_lock_size(multi_lock));
    user_close(broker->users, multi_lock->user);
    free(multi_lock);
}

/* How long to wait for the next key: the time that is left for all keys. */
static int64_t multi_lock_wait_ms(const struct broker *broker, const struct multi_lock *multi_lock)
{
    int64_t wait_ms = multi_lock->asked.terms.wait_ms;
    return wait_ms <= 0 ? wait_ms
                        : timing_max(multi_lock->asked_at_ms + wait_ms - broker->now_ms, 1);
}

/* Returns the request for the next key alone, and moves on. Its key is borrowed. */
static struct ev_claim multi_lock_read_next(struct multi_lock *multi_lock)
{
    struct ev_claim claim = multi_lock->asked;
    if (claim.n_keys == 0) {
        return claim;
    }
    struct record_input in = {.at = claim.from.key + multi_lock->at,
                              .end = claim.from.key + claim.from.key_len};
    claim.from.key = record_read_bytes(&in, &claim.from.key_len);
    claim.quota_id = (uint32_t)record_read_int(&in);
    claim.quota_max = (uint32_t)record_read_int(&in);
    claim.n_keys = 0;
    multi_lock->at = (size_t)(in.at - multi_lock->asked.from.key);
    return claim;
}

/* Asks for the next key. If that is refused, the request is refused, too. */
static void multi_lock_ask_next(struct broker *broker, struct multi_lock *multi_lock)
{
    struct ev_claim claim = multi_lock_read_next(multi_lock);
    assert(claim.from.key_len > 0);
    claim.from.key = emit_bytes(broker, claim.from.key, claim.from.key_len);
    claim.terms.wait_ms = multi_lock_wait_ms(broker, multi_lock);
    claim.terms.auto_refresh = true; /* until all keys are granted */
    struct claim *made = client_events_claim(broker, &claim);
    if (made == NULL) {
        multi_lock->is_answered = multi_lock->is_broken = true;
        broker_touch_multi_lock(broker, multi_lock);
        return;
    }
    made->n_keys = (uint8_t)multi_lock_n_keys(multi_lock);
    key_set_multi_lock(made, multi_lock);
    multi_lock->claims[multi_lock->n_claims++] = made;
}

/* Copies the request with its texts. It has no claims yet. */
static struct multi_lock *multi_lock_new(struct broker *broker, const struct ev_claim *asked,
                                         int64_t asked_at_ms)
{
    size_t keys_len = asked->from.key_len, note_len = asked->note_len;
    struct multi_lock *multi_lock = alloc_bytes(sizeof(*multi_lock) + keys_len + note_len);
    *multi_lock = (struct multi_lock){.asked = *asked, .asked_at_ms = asked_at_ms};
    multi_lock->consent = asked->needs_consent ? MULTI_LOCK_UNASKED : MULTI_LOCK_ALLOWED;
    multi_lock->user = user_open(broker->users, asked->from.user_id);
    multi_lock->asked.from.key = multi_lock->bytes;
    multi_lock->asked.note = multi_lock->bytes + keys_len;
    memcpy(multi_lock->bytes, asked->from.key, keys_len);
    if (note_len > 0) {
        memcpy(multi_lock->bytes + keys_len, asked->note, note_len);
    }
    user_charge_anyway(multi_lock->user, multi_lock_size(multi_lock));
    DL_APPEND(broker->multi_locks, multi_lock);
    broker->n_multi_locks++;
    return multi_lock;
}

void multi_lock_begin(struct broker *broker, const struct ev_claim *asked)
{
    assert(asked->n_keys <= MULTI_LOCK_KEYS_MAX);
    multi_lock_ask_next(broker, multi_lock_new(broker, asked, broker->now_ms));
}

/* --- the end ---------------------------------------------------------------------------------- */

static void multi_lock_give_back(struct broker *broker, struct multi_lock *multi_lock)
{
    for (size_t i = 0; i < multi_lock->n_claims; i++) {
        struct claim *claim = multi_lock->claims[i];
        if (claim == NULL) {
            continue;
        }
        key_set_multi_lock(claim, NULL);
        if (claim->state == CLAIM_WAITING) {
            key_dequeue(broker, claim);
            key_end_claim(broker, claim);
        } else {
            grant_end(broker, claim, ENDING_RELEASED);
        }
    }
    multi_lock_free(broker, multi_lock);
}

/* All keys are granted: their ttl, max_hold, lifetime and at_least_ms count from now on. */
static void multi_lock_finish(struct broker *broker, struct multi_lock *multi_lock)
{
    for (size_t i = 0; i < multi_lock->n_claims; i++) {
        struct claim *claim = multi_lock->claims[i];
        key_set_multi_lock(claim, NULL);
        claim->terms = multi_lock->asked.terms;
        grant_set_bounds(broker, claim);
        grant_restart_age(broker, claim);
    }
    if (multi_lock->asked.n_keys > 0) {
        emit_granted_all(broker, multi_lock);
    } else {
        emit_granted(broker, multi_lock->claims[0]);
    }
    multi_lock_free(broker, multi_lock);
}

/* Whether all leases are good enough for the grant. If not, the request waits for a renewal. */
static bool multi_lock_is_sound(const struct broker *broker, const struct multi_lock *multi_lock)
{
    for (size_t i = 0; i < multi_lock->n_claims; i++) {
        const struct lease *lease = multi_lock->claims[i]->key->lease;
        /* The time is checked here, because the key's own deadline might not have had its turn if
         * many are due at once. */
        if (broker->now_ms >= lease->times.risk_at_ms) {
            return false;
        }
        /* The last renewal counts only for the window, because no replica has confirmed it. */
        if (lease_sure_ms(lease) < multi_lock->asked.terms.ttl_ms) {
            return false;
        }
    }
    return true;
}

void multi_lock_on_consent(struct broker *broker, const struct ev_consent *consent)
{
    const struct ev_request *from = &consent->from;
    const struct session_claims *session = id_map_find(&broker->sessions, from->session_id);
    const struct key *key = key_find(broker, from->key, from->key_len);
    if (session == NULL || key == NULL) {
        return;
    }
    struct claim *grant = key_find_claim_of(key, session, from->lock_id);
    if (grant == NULL || grant->state != CLAIM_RESERVED || grant->fence != consent->fence) {
        return;
    }
    if (consent->answer == CONSENT_GIVEN) {
        grant->multi_lock->consent = MULTI_LOCK_ALLOWED;
        broker_touch_multi_lock(broker, grant->multi_lock);
        return;
    }
    enum refusal refusal = consent->answer == CONSENT_TOO_LATE ? REFUSED_UNAVAILABLE : REFUSED_HELD;
    emit_refused_claim(broker, grant, refusal)->consent = consent->answer;
    grant_end(broker, grant, ENDING_RELEASED);
}

bool multi_lock_settle(struct broker *broker)
{
    struct multi_lock *multi_lock;
    bool any = broker->touched_multi_locks != NULL;
    while ((multi_lock = broker->touched_multi_locks) != NULL) {
        LL_DELETE2(broker->touched_multi_locks, multi_lock, next_touched);
        multi_lock->is_touched = false;
        if (multi_lock->is_broken) {
            multi_lock_give_back(broker, multi_lock);
        } else if (multi_lock_last(multi_lock)->state == CLAIM_WAITING ||
                   claim_is_orphan(multi_lock_last(multi_lock))) {
            continue;
        } else if (multi_lock->n_claims < multi_lock_n_keys(multi_lock)) {
            multi_lock_ask_next(broker, multi_lock);
        } else if (multi_lock->consent == MULTI_LOCK_UNASKED) {
            multi_lock->consent = MULTI_LOCK_ASKED;
            emit_notice_again(broker, FX_RESERVED, multi_lock_last(multi_lock));
        } else if (multi_lock->consent == MULTI_LOCK_ALLOWED &&
                   multi_lock_is_sound(broker, multi_lock)) {
            multi_lock_finish(broker, multi_lock);
        }
    }
    return any;
}

/* --- another program in the same process ------------------------------------------------------ */

/* Its claims are those of its first keys. */
bool multi_lock_restore(struct broker *broker, const struct ev_claim *asked, int64_t asked_at_ms,
                        size_t n_claims)
{
    const struct session_claims *session = id_map_find(&broker->sessions, asked->from.session_id);
    if (session == NULL || n_claims < 1 || n_claims > MULTI_LOCK_KEYS_MAX) {
        return false;
    }
    struct multi_lock *multi_lock = multi_lock_new(broker, asked, asked_at_ms);
    while (multi_lock->n_claims < n_claims) {
        struct ev_request from = multi_lock_read_next(multi_lock).from;
        const struct key *key = key_find(broker, from.key, from.key_len);
        struct claim *claim = key != NULL ? key_find_claim_of(key, session, from.lock_id) : NULL;
        if (claim == NULL || claim->multi_lock != NULL || claim_is_taken_away(claim)) {
            return false;
        }
        key_set_multi_lock(claim, multi_lock);
        multi_lock->claims[multi_lock->n_claims++] = claim;
    }
    if (asked->needs_consent) {
        broker_touch_multi_lock(broker, multi_lock);
    }
    return true;
}
