/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/core/state/charge.h"

/* The records of a lease and a grant in the journal and its index, without key and note. */
enum { CHARGE_LEASE_RECORD = 448, CHARGE_GRANT_RECORD = 256 };

/* A slot in each of the session's three tables, which are at least a fifth full. */
enum { CHARGE_LOCK_ID = sizeof(struct id_map_slot) * 3 * 5 };

/* A grant's share of the tables of grant_index.h, beyond the claim_wait that it has freed. */
enum { CHARGE_GRANT_INDEX = 32 };

/* A text in the journal shares its cells with their links. */
static size_t charge_for_recorded_text(size_t len)
{
    return len + len / 8;
}

size_t charge_for_key(size_t name_len)
{
    return offsetof(struct key, name) + name_len + sizeof(struct key_attempts) +
           sizeof(struct key_turn);
}

int64_t charge_for_lease(const struct key *key)
{
    if (!key->has_journal) {
        return LEASE_BYTES;
    }
    return LEASE_BYTES + CHARGE_LEASE_RECORD + (int64_t)charge_for_recorded_text(key->name_len);
}

size_t charge_for_claim(const struct claim *claim)
{
    size_t note_len = claim->note_len;
    size_t n_bytes = sizeof(*claim) + sizeof(struct claim_wait) + note_len;
    if (claim->lock_id != 0) {
        n_bytes += CHARGE_LOCK_ID;
    }
    if (lock_kind_of(claim->terms.limit) != LOCK_EXCLUSIVE) {
        n_bytes += CHARGE_GRANT_INDEX;
    }
    if (claim->is_durable) {
        n_bytes += CHARGE_GRANT_RECORD + charge_for_recorded_text(note_len);
    }
    return n_bytes;
}

size_t charge_for_rest(const struct key *key)
{
    return charge_for_key(key->name_len) + (size_t)charge_for_lease(key);
}

size_t charge_for_rest_after(const struct claim *claim)
{
    return claim_terms_might_rest(&claim->terms) ? charge_for_rest(claim->key) : 0;
}
