/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A key has a table in broker->grant_tables while it has more than GRANT_INDEX_SEARCHED grants.
 */

#include "daemon/core/state/grant_index.h"

enum { GRANT_INDEX_SEARCHED = 4 };

static struct id_map *grant_index_table(const struct broker *broker, const struct key *key)
{
    return id_map_find(&broker->grant_tables, (uintptr_t)key);
}

void grant_index_add(struct broker *broker, struct claim *grant)
{
    const struct key *key = grant->key;
    /* A damaged record can have the fence 0, by which no request names a grant. */
    if (key->n_grants <= GRANT_INDEX_SEARCHED || grant->fence == 0) {
        return;
    }
    struct id_map *table = grant_index_table(broker, key);
    if (table == NULL) {
        table = alloc_zeroed(1, sizeof(*table));
        id_map_add(&broker->grant_tables, (uintptr_t)key, table);
    }
    id_map_set(table, (uint64_t)grant->fence, grant);
}

void grant_index_remove(struct broker *broker, const struct claim *grant)
{
    const struct key *key = grant->key;
    struct id_map *table = grant_index_table(broker, key);
    if (table == NULL) {
        return;
    }
    if (key->n_grants > GRANT_INDEX_SEARCHED) {
        id_map_remove(table, (uint64_t)grant->fence);
        id_map_shrink(table);
        return;
    }
    id_map_remove(&broker->grant_tables, (uintptr_t)key);
    id_map_shrink(&broker->grant_tables);
    id_map_deinit(table);
    free(table);
}

struct claim *grant_index_find(const struct broker *broker, const struct key *key, int64_t fence)
{
    struct claim *grant = key->grants;
    for (int i = 0; grant != NULL && i < GRANT_INDEX_SEARCHED; i++) {
        if (grant->fence == fence) {
            return grant;
        }
        grant = grant->next;
    }
    const struct id_map *table = grant_index_table(broker, key);
    return table != NULL ? id_map_find(table, (uint64_t)fence) : NULL;
}
