/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The keys that `rlock top` shows: the daemon's current list, and how each key has changed within
 * the last minute. The caller provides the time.
 */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>
#include <uthash.h>

enum { TOP_KEYS_SLOTS = 12, TOP_KEYS_SLOT_MS = 5000 }; /* a minute */

struct top_key {
    char *name;
    json_t *lock; /* as the daemon has listed it; its first holder has it longest */
    bool is_gone; /* no longer in the daemon's list */
    int64_t seen_at_ms;
    int64_t n_waiting;
    int64_t held_ms;       /* by the first holder; -1: nobody here holds it */
    int64_t n_granted;     /* as the daemon counts */
    int64_t slot;          /* the number of the last slot, counted from time 0 */
    struct top_keys_slot { /* the last one is the current one */
        int64_t n_waiting; /* the largest number in this slot */
        int64_t n_granted; /* in this slot */
    } slots[TOP_KEYS_SLOTS];
    UT_hash_handle hh; /* by name */
};

enum top_keys_order {
    TOP_KEYS_BY_WAITING,
    TOP_KEYS_BY_RATE,
    TOP_KEYS_BY_AGE,
    TOP_KEYS_BY_NAME,
    TOP_KEYS_ORDERS
};

struct top_keys {
    struct top_key *all;
    const struct top_key **view; /* set by top_keys_sort(); valid until top_keys_take() */
    size_t n_view;
};

/* Takes in the daemon's list: an array of all keys, as `list` describes them. */
void top_keys_take(struct top_keys *top_keys, const json_t *locks, int64_t now_ms);

/* Chooses the keys whose names contain `filter`, and sorts them. Equal ones are sorted by name. */
void top_keys_sort(struct top_keys *top_keys, enum top_keys_order order, const char *filter);

int64_t top_keys_rate(const struct top_key *key); /* grants in the last minute */
void top_keys_free(struct top_keys *top_keys);
