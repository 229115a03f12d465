/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A hash table with chains, which have two keys at most on average.
 */

#include "daemon/core/state/key_table.h"

#include "daemon/core/state/key_order.h"

#include <string.h>

enum { KEY_TABLE_BUCKETS_MIN = 32, KEY_TABLE_LOAD_MAX = 2 };

/* Names come from strangers, so the hash is seeded. */
uint32_t key_table_hash(const char *name, size_t name_len)
{
    return (uint32_t)XXH3_64bits_withSeed(name, name_len, table_seed);
}

static struct key **key_table_bucket(const struct key_table *table, const char *name,
                                     size_t name_len)
{
    return &table->buckets[key_table_hash(name, name_len) & (table->n_buckets - 1)];
}

struct key *key_table_find(const struct key_table *table, const char *name, size_t name_len)
{
    struct key *key = table->n_keys > 0 ? *key_table_bucket(table, name, name_len) : NULL;
    while (key != NULL && (key->name_len != name_len || memcmp(key->name, name, name_len) != 0)) {
        key = key->next_in_bucket;
    }
    return key;
}

static void key_table_place(struct key_table *table, struct key *key)
{
    struct key **bucket = key_table_bucket(table, key->name, key->name_len);
    LL_PREPEND2(*bucket, key, next_in_bucket);
}

void key_table_reserve(struct key_table *table, size_t n_keys)
{
    if (n_keys <= table->n_buckets * KEY_TABLE_LOAD_MAX) {
        return;
    }
    table->n_buckets = KEY_TABLE_BUCKETS_MIN;
    while (table->n_buckets * KEY_TABLE_LOAD_MAX < n_keys) {
        table->n_buckets *= 2;
    }
    free(table->buckets);
    table->buckets = alloc_zeroed(table->n_buckets, sizeof(struct key *));
    for (struct key *key = table->all; key != NULL; key = key->next) {
        key_table_place(table, key);
    }
}

void key_table_add(struct key_table *table, struct key *key)
{
    key_table_reserve(table, ++table->n_keys);
    key_table_place(table, key);
    DL_APPEND(table->all, key);
    key->is_sorted = false;
    if (table->first_unsorted == NULL) {
        table->first_unsorted = key;
    }
}

void key_table_remove(struct key_table *table, struct key *key)
{
    struct key **bucket = key_table_bucket(table, key->name, key->name_len);
    LL_DELETE2(*bucket, key, next_in_bucket);
    if (key->is_sorted) {
        key_order_remove(&table->sorted, key);
    } else if (key == table->first_unsorted) {
        table->first_unsorted = key->next;
    }
    DL_DELETE(table->all, key);
    if (--table->n_keys == 0) {
        free(table->buckets);
        *table = (struct key_table){0};
    }
}

size_t key_table_count_unsorted(const struct key_table *table)
{
    return table->n_keys - table->sorted.n_keys;
}

void key_table_sort(struct broker *broker, size_t n_max)
{
    struct key_table *table = &broker->keys;
    for (size_t i = 0; i < n_max && table->first_unsorted != NULL; i++) {
        struct key *key = table->first_unsorted;
        key_order_add(&table->sorted, key);
        key->is_sorted = true;
        table->first_unsorted = key->next;
    }
}
