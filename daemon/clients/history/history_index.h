/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the latest records of the history for any set of keys and prefixes, without looking at the
 * records of other keys.
 *
 * A search first collects the keys and prefixes. Then it returns their records one by one, the
 * latest first. Each costs one path through a tree.
 */

#include <stddef.h>
#include <stdint.h>

struct history_node;

/* All zeroes: it is empty. */
struct history_index {
    struct history_node *root;
};

/* A record as the index knows it. Its bytes are borrowed until it is removed. */
struct history_entry {
    uint64_t number; /* unique; a later record has a larger one */
    const char *bytes;
    uint16_t len;
    uint16_t key_at, key_len; /* the key is a part of `bytes` */
};

/* Entries can be added and removed in any order. */
void history_index_add(struct history_index *index, const struct history_entry *entry);
void history_index_remove(struct history_index *index, const struct history_entry *entry);

/* The entries of one key. */
struct history_run {
    size_t n_entries;
    struct history_entry oldest;
};

/* The entries with the same key as `entry`, which must be in the index. */
struct history_run history_index_find_run(const struct history_index *index,
                                          const struct history_entry *entry);
/* An entry of the most crowded key. Keys with the same beginning count together, so that is either
 * a key with many entries, or one of many similar keys. The index must not be empty. */
struct history_entry history_index_find_crowded(const struct history_index *index);

/* All zeroes: nothing is searched for. The index must not change during a search. */
struct history_search {
    const struct history_node **heap; /* subtrees with wanted entries, the latest one on top */
    size_t len, cap;
    const struct history_entry *last; /* the entry that was returned last */
    uint64_t before;                  /* only lower numbers are returned; 0: no limit */
    size_t n_steps;                   /* nodes visited: the cost of the search */
};

/* Adds the entries of one key, or of all keys with a prefix, to the search. */
void history_search_add(struct history_search *search, const struct history_index *index,
                        const char *key, size_t key_len, bool is_prefix);
/* The latest entry that was not returned yet; NULL: there is none. */
const struct history_entry *history_search_next(struct history_search *search);
void history_search_end(struct history_search *search);
