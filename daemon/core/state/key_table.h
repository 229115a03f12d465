/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The broker's keys: by name, and in the order in which they came.
 *
 *      buckets   | - | a | - | c |         all --> a --> b --> c
 *                      |
 *                      b
 *
 * A list needs the keys in the order of their names (key_order.h). Most keys are gone before
 * anybody lists them, so a key is sorted only when a list asks for it, and then stays sorted.
 *
 * Other tables by name are uthash's (table.h). Its links would add 32 bytes to each key.
 */

#include "daemon/core/state/state.h"

uint32_t key_table_hash(const char *name, size_t name_len);
/* NULL: there is no key of that name. */
struct key *key_table_find(const struct key_table *table, const char *name, size_t name_len);
/* The table borrows the key, whose name must be new. */
void key_table_add(struct key_table *table, struct key *key);
/* With its last key, the table gives its memory back. */
void key_table_remove(struct key_table *table, struct key *key);
/* Makes room for so many keys, so that the table need not grow step by step. */
void key_table_reserve(struct key_table *table, size_t n_keys);

/* The number of keys that are not in table->sorted yet. */
size_t key_table_count_unsorted(const struct key_table *table);
/* Sorts the `n_max` oldest of the broker's unsorted keys. No decision of the core depends on this,
 * so readers of the broker can call it between two steps. */
void key_table_sort(struct broker *broker, size_t n_max);
