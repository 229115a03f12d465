/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Decides whether an unused lease is kept. No user pays for such leases, so their number is
 * limited.
 */

#include "daemon/core/turns/linger.h"

#include "daemon/core/leases/pending_reply.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/key_usage.h"
#include "daemon/core/state/route.h"

#include <assert.h>

enum {
    LINGER_LEASES_MAX = 10000,
    LINGER_PAUSES = 4, /* with LINGER_AUTO: for how many usual pauses of the key ... */
    /* ... and at least: on a busy host, even the quickest client waits for a processor at times */
    LINGER_AUTO_MS_MIN = 25,
    LINGER_FRESH_MS = 100, /* how long a lease is fresh after Redis has confirmed it */
};

bool linger_is_possible(const struct broker *broker, const struct lease *lease)
{
    return broker->settings.linger_ms != 0 && !lease_is_for_one(lease);
}

/* Whether the unused lease can be kept at all. */
static bool linger_is_allowed(struct broker *broker, const struct key *key)
{
    const struct lease *lease = key->lease;
    if (!linger_is_possible(broker, lease) || !lease->handoff.may_linger) {
        return false;
    }
    if (broker->is_stopping || lease->handoff.is_recalled || lease_has_no_permits(lease)) {
        return false;
    }
    /* A key that several hosts use in turn is better left in Redis. */
    if (key_usage_was_recalled(broker, key)) {
        return false;
    }
    /* Another program cannot recall a lease. A fixed time is the user's choice, and applies. */
    return broker->settings.linger_ms != LINGER_AUTO || !key_usage_has_foreign(broker, key);
}

/* How long the lease is kept for the next claim on this host; 0: no such claim is expected. */
static int64_t linger_for_claim_ms(struct broker *broker, const struct key *key)
{
    if (broker->settings.linger_ms != LINGER_AUTO) {
        return broker->settings.linger_ms;
    }
    const struct key_usage *usage = key_usage_find(broker, key);
    if (usage == NULL || usage->pause_ms == 0) {
        return 0;
    }
    int64_t for_ms = timing_max(LINGER_PAUSES * usage->pause_ms, LINGER_AUTO_MS_MIN);
    return timing_min(for_ms, KEY_USAGE_PAUSE_MS_MAX);
}

/* Lets the lease wait for the next joint release. Returns false if it must be released now. */
static bool linger_join_release(struct broker *broker, struct lease *lease)
{
    /* Only a release that nobody waits for can be delayed. */
    if (!pending_reply_all_can_be_early(lease) || !linger_allows_early_reply(broker, lease)) {
        return false;
    }
    /* On a quiet host, the lease would wait alone. Releases of the same instant, such as those of a
     * lock with several keys, leave together anyway. */
    int64_t since_last_ms = broker->now_ms - broker->early_reply_at_ms;
    bool is_busy = since_last_ms > 0 && since_last_ms < LINGER_JOINT_RELEASE_MS;
    broker->early_reply_at_ms = broker->now_ms;

    if (broker->joint_release_at_ms <= broker->now_ms) {
        if (!is_busy) {
            return false;
        }
        broker->joint_release_at_ms = broker->now_ms + LINGER_JOINT_RELEASE_MS;
    }
    lease->joint_release_at_ms = broker->joint_release_at_ms;
    return true;
}

/* Returns false if the lease, which has just become unused, does not begin to linger. */
static bool linger_begin(struct broker *broker, struct key *key)
{
    struct lease *lease = key->lease;
    key_usage_remember_left(broker, key);
    if (!linger_is_allowed(broker, key) || broker->n_lingering >= LINGER_LEASES_MAX) {
        return false;
    }
    if (linger_for_claim_ms(broker, key) == 0 && !linger_join_release(broker, lease)) {
        return false;
    }
    lease->use = USE_LINGERING;
    lease->lingering_since_ms = broker->now_ms;
    broker->n_lingering++;
    return true;
}

bool linger_stays(struct broker *broker, struct key *key)
{
    const struct lease *lease = key->lease;
    assert(key->grants == NULL && key->waiting == NULL);
    if (lease->use != USE_LINGERING && !linger_begin(broker, key)) {
        return false;
    }
    if (!linger_is_allowed(broker, key)) {
        return false;
    }
    int64_t until_ms = lease->joint_release_at_ms;
    if (until_ms == 0) {
        until_ms = lease->lingering_since_ms + linger_for_claim_ms(broker, key);
    }
    return !broker_is_due(broker, until_ms);
}

void linger_on_confirmed(const struct broker *broker, struct lease *lease,
                         const struct ev_outcome *outcome)
{
    /* Without inquiries, a try that overtakes the release would be refused. */
    lease->fresh_until_ms = outcome->hears_inquiries ? broker->now_ms + LINGER_FRESH_MS : 0;
    linger_end_check(lease);
}

bool linger_accepts_early_reply(const struct claim *grant, const struct ev_unlock *unlock)
{
    /* Only the locks of named sessions have ids. Programs on other connections rely on the unlock
     * to report a key that was deleted or overwritten. */
    if (grant->lock_id == 0) {
        return false;
    }
    /* No renewal checks this lease, so only the release can find that it was lost. */
    if (!grant->terms.auto_refresh) {
        return false;
    }
    return !unlock->forbids_early_reply && !unlock->must_confirm;
}

bool linger_allows_early_reply(const struct broker *broker, const struct lease *lease)
{
    /* The user wants strict releases, or the lease's value does not make other hosts inquire. */
    if (broker->settings.linger_ms == 0 || !lease->handoff.may_linger) {
        return false;
    }
    /* The reply promises that the key stays locked, which only the release brings about. */
    if (lease_rests(lease, broker->now_ms)) {
        return false;
    }
    /* The lock might have been lost, and the answer to the release decides that. */
    if (lease_is_missing(lease) || lease->must_restore) {
        return false;
    }
    /* The release cannot be sent now, so the key would stay locked for an unknown time. */
    if (lease->key->route->state != LINK_UP) {
        return false;
    }
    return broker->now_ms < lease->fresh_until_ms;
}

void linger_on_unlock(const struct claim *grant)
{
    struct lease *lease = grant->key->lease;
    lease->unchecked.fence = grant->fence;
    lease->unchecked.user_id = grant->user->id;
}

bool linger_is_unchecked(const struct lease *lease)
{
    /* A pending unlock reports the loss itself. */
    if (lease->unchecked.fence == 0 || pending_reply_has_reader(lease)) {
        return false;
    }
    /* Other holders of a shared lease are left, and get `lost`. */
    if (lease->state == LEASE_HELD && lease->key->grants != NULL) {
        return false;
    }
    /* An administrator or this daemon has taken the lease out of Redis. */
    return lease->use != USE_REVOKED && !lease_has_no_permits(lease);
}

void linger_end_check(struct lease *lease)
{
    lease->unchecked.fence = 0;
}

void linger_on_lost(struct broker *broker, struct lease *lease)
{
    /* After the end of its validity, the lease might simply have expired. */
    if (linger_is_unchecked(lease) && broker->now_ms < lease->times.valid_until_ms) {
        emit_lost_late(broker, lease);
    }
    linger_end_check(lease);
}

void linger_end(struct broker *broker, struct lease *lease)
{
    if (lease->use == USE_LINGERING) {
        lease->use = USE_ACTIVE;
        lease->joint_release_at_ms = 0;
        broker->n_lingering--;
    }
}
