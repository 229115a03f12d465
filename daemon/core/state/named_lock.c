/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the claims of each lock in a list, whose head is in the session's table.
 */

#include "daemon/core/state/named_lock.h"

#include "daemon/base/name.h"
#include "daemon/core/state/state.h"

struct claim *named_lock_find(const struct session_claims *session, uint64_t lock_id)
{
    if (session == NULL || lock_id == 0) {
        return NULL;
    }
    return id_map_find(&session->locks, lock_id);
}

struct claim *named_lock_find_claim(const struct session_claims *session, uint64_t lock_id,
                                    const struct key *key)
{
    struct claim *claim = named_lock_find(session, lock_id);
    while (claim != NULL && claim->key != key) {
        claim = claim->next_of_lock;
    }
    return claim;
}

static void named_lock_set_first(struct session_claims *session, uint64_t lock_id,
                                 struct claim *first)
{
    id_map_remove(&session->locks, lock_id);
    if (first != NULL) {
        id_map_add(&session->locks, lock_id, first);
    }
    id_map_shrink(&session->locks);
}

/* Changes the key's number in a table of counters. A key with the number 0 is not in the table. */
static void named_lock_count(struct id_map *counters, const struct key *key, intptr_t change)
{
    intptr_t n_claims = (intptr_t)id_map_find(counters, (uintptr_t)key) + change;
    id_map_remove(counters, (uintptr_t)key);
    if (n_claims > 0) {
        id_map_add(counters, (uintptr_t)key, (void *)n_claims);
    }
    id_map_shrink(counters);
}

bool named_lock_has_key(const struct session_claims *session, const struct key *key)
{
    return id_map_find(&session->keys, (uintptr_t)key) != NULL;
}

static int named_lock_compare(const struct claim *one, const struct claim *other)
{
    return name_compare(one->key->name, one->key->name_len, other->key->name, other->key->name_len);
}

/* A journal or a snapshot restores the claims in any order. */
void named_lock_add(struct claim *claim)
{
    if (claim->lock_id == 0) {
        return;
    }
    struct claim *first = named_lock_find(claim->session, claim->lock_id);
    struct claim **link = &first;
    while (*link != NULL && named_lock_compare(*link, claim) < 0) {
        link = &(*link)->next_of_lock;
    }
    claim->next_of_lock = *link;
    *link = claim;
    named_lock_set_first(claim->session, claim->lock_id, first);
    named_lock_count(&claim->session->keys, claim->key, 1);
    named_lock_count(&claim->session->waiting_keys, claim->key, 1);
}

void named_lock_end_wait(const struct claim *claim)
{
    if (claim->lock_id != 0) {
        named_lock_count(&claim->session->waiting_keys, claim->key, -1);
    }
}

void named_lock_remove(struct claim *claim)
{
    struct claim *first = named_lock_find(claim->session, claim->lock_id);
    if (first != NULL) {
        LL_DELETE2(first, claim, next_of_lock);
        named_lock_set_first(claim->session, claim->lock_id, first);
        named_lock_count(&claim->session->keys, claim->key, -1);
    }
}

enum lock_state named_lock_state(const struct claim *first)
{
    if (first == NULL) {
        return LOCK_UNKNOWN;
    }
    if (!claim_is_reported(first)) {
        return LOCK_WAITING;
    }
    size_t n_held = 0;
    for (const struct claim *claim = first; claim != NULL; claim = claim->next_of_lock) {
        n_held += claim_is_held(claim);
    }
    if (n_held != first->n_keys) {
        return LOCK_BROKEN;
    }
    return first->state == CLAIM_CLOSING ? LOCK_CLOSING : LOCK_HELD;
}

bool named_lock_is_at_risk(const struct claim *first)
{
    const struct claim *claim = first;
    while (claim != NULL && !claim->is_warned) {
        claim = claim->next_of_lock;
    }
    return claim != NULL;
}

/* The endings of locks and of keys share one ring. The bytes of an id are never the name of a key,
 * because the highest byte is zero. */
void named_lock_remember(const struct claim *grant, enum ending ending)
{
    enum lock_state state = named_lock_state(named_lock_find(grant->session, grant->lock_id));
    if (state == LOCK_HELD || state == LOCK_CLOSING) {
        session_claims_remember(grant->session, (const char *)&grant->lock_id,
                                sizeof(grant->lock_id), ending);
    }
}

enum ending named_lock_ending(const struct session_claims *session, uint64_t lock_id)
{
    if (session == NULL) {
        return ENDING_NEVER;
    }
    return session_claims_last_ending(session, (const char *)&lock_id, sizeof(lock_id));
}
