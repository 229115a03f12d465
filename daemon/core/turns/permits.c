/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Compares the claims of a key with the permits of its lease. No function here changes anything.
 */

#include "daemon/core/turns/permits.h"

#include "daemon/core/turns/handoff.h"

/* The most permits that one command asks for. Each command counts the waiting claims anew. */
enum { PERMITS_ASKED_MAX = 64 };

static bool permits_have_kind(const struct lease *lease, const struct terms *terms)
{
    return lock_kind_of(lease->limit) == lock_kind_of(terms->limit);
}

bool permits_fit(const struct lease *lease, const struct claim *claim)
{
    /* Redis must know from the start how long the key stays locked, in case this daemon dies. */
    if (lease->at_least_ms != claim->terms.at_least_ms ||
        lease->cooldown_end_ms != claim_cooldown_end_ms(claim)) {
        return false;
    }
    /* The key rests after the grant that has ended. */
    if (lease_is_for_one(lease) && lease_has_served(lease)) {
        return false;
    }
    /* The holders need the lease, so a claim with another limit asks for its permits on it. */
    if (lease->state == LEASE_HELD && lease->key->grants != NULL) {
        return permits_have_kind(lease, &claim->terms);
    }
    return lease->limit == claim->terms.limit;
}

bool permits_admit_head(const struct key *key)
{
    const struct lease *lease = key->lease;
    const struct claim *head = key->waiting;
    /* An exclusive lease without a grant is released first if another host has its turn. */
    if (lease_is_exclusive(lease)) {
        return key->grants == NULL;
    }
    if (head == NULL) {
        return false;
    }
    /* Permits that were issued under one limit say nothing about another limit. */
    if (head->terms.limit != lease->limit) {
        return false;
    }
    /* Another host has its turn. New holders would keep it out for as long as they overlap. */
    if (handoff_is_due(key)) {
        return false;
    }
    /* Readers are not counted. */
    if (lease_is_shared(lease)) {
        return true;
    }
    return key->n_in_use + claim_permits(head) <= lease->n_permits;
}

bool permits_exclude(const struct key *key, const struct terms *terms)
{
    const struct lease *lease = key->lease;
    if (key->grants == NULL) {
        return false;
    }
    /* After force_unlock, no claim is granted until the former holders have stopped. */
    if (lease->use == USE_REVOKED) {
        return true;
    }
    /* An exclusive holder shares with no other, and other holders only with their own kind. */
    if (lease_is_exclusive(lease) || !permits_have_kind(lease, terms)) {
        return true;
    }
    /* Readers never exclude a reader. */
    if (lease_is_shared(lease)) {
        return false;
    }
    /* The holders on this host alone leave too few permits. */
    return key->n_in_use + timing_max(terms->permits, 1) > terms->limit;
}

/* --- asking for permits ----------------------------------------------------------------------- */

int64_t permits_at_once(const struct key *key)
{
    int64_t n_needed = claim_permits(key->waiting);
    return n_needed > 1 ? n_needed : 0;
}

/* Counts the claims from the head on that have the head's limit and need one permit each. */
static int64_t permits_count_alike(const struct claim *head)
{
    const struct claim *claim;
    int64_t n_alike = 0;
    DL_FOREACH (head, claim) {
        if (n_alike == PERMITS_ASKED_MAX || claim->terms.limit != head->terms.limit ||
            claim_permits(claim) > 1) {
            break;
        }
        n_alike++;
    }
    return n_alike;
}

int64_t permits_wanted(const struct key *key)
{
    const struct claim *head = key->waiting;
    bool extends_lease = key->lease != NULL && permits_fit(key->lease, head);
    /* Only semaphores count permits. For readers, any larger number asks to let new readers in. */
    if (lock_kind_of(head->terms.limit) != LOCK_COUNTED) {
        /* Below -O2, GCC 14 compiles `c ? lease->n_permits + 1 : 1` to an unconditional load. */
        int64_t n_held = extends_lease ? key->lease->n_permits : 0;
        return n_held + 1;
    }
    int64_t n_in_use = extends_lease ? key->n_in_use : 0;
    /* The sum can exceed the limit. The head then waits for the holders on this host, too. */
    if (permits_at_once(key) > 0) {
        return n_in_use + permits_at_once(key);
    }
    return timing_min(n_in_use + permits_count_alike(head), head->terms.limit);
}

bool permits_need_more(const struct key *key)
{
    const struct lease *lease = key->lease;
    /* An exclusive lease cannot grow. */
    if (key->waiting == NULL || lease_is_exclusive(lease)) {
        return false;
    }
    /* The head needs another lease, not more permits. */
    if (!permits_have_kind(lease, &key->waiting->terms)) {
        return false;
    }
    if (permits_admit_head(key)) {
        return false;
    }
    /* A lease that has the whole limit can only wait for its own holders. */
    return permits_wanted(key) > lease->n_permits;
}

/* --- returning permits ------------------------------------------------------------------------ */

int64_t permits_spare(const struct key *key)
{
    const struct lease *lease = key->lease;
    if (!lease_is_counted(lease) || lease->use == USE_LINGERING) {
        return 0;
    }
    return lease->n_permits - key->n_in_use;
}

/* Whether the lease can ask for the head's permits without overtaking another host. */
static bool permits_keep_place(const struct key *key)
{
    /* A revoked lease gets no more permits. */
    if (key->lease->use == USE_REVOKED) {
        return false;
    }
    /* The place belongs to a turn that is over. */
    if (handoff_must_leave_front(key->lease)) {
        return false;
    }
    /* The queue in Redis decides which host is next. */
    if (key->lease->leftover.is_queued) {
        return true;
    }
    /* If another host has its turn, the lease must first return its permits, and then queue. */
    return !handoff_is_due(key);
}

bool permits_head_keeps_turn(const struct key *key)
{
    if (key->waiting == NULL || claim_permits(key->waiting) == 1) {
        return false;
    }
    return permits_keep_place(key);
}

bool permits_head_is_at_front(const struct key *key)
{
    return permits_at_once(key) > 0 && key->lease->handoff.is_recalled && !handoff_is_due(key);
}

bool permits_head_keeps_lease(const struct key *key)
{
    if (key->grants != NULL || key->waiting == NULL || !lease_is_counted(key->lease)) {
        return false;
    }
    /* The head has nothing to collect, and would only overtake the other host. */
    if (claim_permits(key->waiting) <= key->lease->n_permits) {
        return false;
    }
    return permits_keep_place(key);
}

bool permits_complete_unlocks(const struct key *key)
{
    const struct lease *lease = key->lease;
    /* A lingering lease is released as soon as another host asks for the key. */
    if (lease->use == USE_LINGERING) {
        return true;
    }
    /* The next grant or the release answers the unlocks. */
    if (key->grants == NULL || lease_is_exclusive(lease)) {
        return false;
    }
    /* The lease stays for other holders. Each freed permit must be in use again, or in Redis. */
    return permits_spare(key) == 0 && !lease_is_returning_permits(lease);
}
