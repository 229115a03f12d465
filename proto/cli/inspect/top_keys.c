/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The keys that `rlock top` shows, with their last minute. A key that is missing in the daemon's
 * list is kept for a minute, for its history.
 */

#include "proto/cli/inspect/top_keys.h"

#include "proto/cli/query/reply.h"

#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

/* --- taking in -------------------------------------------------------------------------------- */

/* Shifts the slots so that the last one is the current one. */
static void top_keys_shift(struct top_key *key, int64_t now_ms)
{
    int64_t n = now_ms / TOP_KEYS_SLOT_MS - key->slot;
    size_t n_new = n < TOP_KEYS_SLOTS ? (size_t)n : TOP_KEYS_SLOTS;
    memmove(key->slots, key->slots + n_new, (TOP_KEYS_SLOTS - n_new) * sizeof(key->slots[0]));
    memset(key->slots + TOP_KEYS_SLOTS - n_new, 0, n_new * sizeof(key->slots[0]));
    key->slot += n;
}

static struct top_key *top_keys_new(struct top_keys *top_keys, const json_t *lock, int64_t now_ms)
{
    struct top_key *key = calloc(1, sizeof(*key));
    char *name = strdup(reply_text(lock, "key"));
    if (key == NULL || name == NULL) {
        exit(EX_OSERR);
    }
    key->name = name;
    key->n_granted = reply_int(lock, "grants", 0); /* earlier grants do not count */
    key->slot = now_ms / TOP_KEYS_SLOT_MS;
    HASH_ADD_KEYPTR(hh, top_keys->all, name, strlen(name), key);
    return key;
}

/* Takes over the lock. */
static void top_keys_update(struct top_key *key, json_t *lock, int64_t now_ms)
{
    struct top_keys_slot *slot = &key->slots[TOP_KEYS_SLOTS - 1];
    json_decref(key->lock);
    key->lock = lock;
    key->n_waiting = reply_int(lock, "waiting_count", 0);
    key->held_ms = reply_int(reply_first_holder(lock), "held_ms", -1);
    top_keys_shift(key, now_ms);
    slot->n_waiting = key->n_waiting > slot->n_waiting ? key->n_waiting : slot->n_waiting;
}

static void top_keys_remove(struct top_keys *top_keys, struct top_key *key)
{
    HASH_DEL(top_keys->all, key);
    json_decref(key->lock);
    free(key->name);
    free(key);
}

void top_keys_take(struct top_keys *top_keys, const json_t *locks, int64_t now_ms)
{
    struct top_key *key, *next;
    json_t *lock;
    size_t i;
    HASH_ITER (hh, top_keys->all, key, next) {
        key->is_gone = true; /* unless it is in the list */
    }
    json_array_foreach (locks, i, lock) {
        int64_t n_granted = reply_int(lock, "grants", 0);
        HASH_FIND_STR(top_keys->all, reply_text(lock, "key"), key);
        key = key != NULL ? key : top_keys_new(top_keys, lock, now_ms);
        top_keys_update(key, json_incref(lock), now_ms);
        /* if it is smaller, the daemon had forgotten the key and counts from 0 again */
        key->slots[TOP_KEYS_SLOTS - 1].n_granted +=
            n_granted - (n_granted < key->n_granted ? 0 : key->n_granted);
        key->n_granted = n_granted;
        key->seen_at_ms = now_ms;
        key->is_gone = false;
    }
    HASH_ITER (hh, top_keys->all, key, next) {
        if (now_ms - key->seen_at_ms >= TOP_KEYS_SLOTS * TOP_KEYS_SLOT_MS) {
            top_keys_remove(top_keys, key);
        } else if (key->is_gone) {
            top_keys_update(key, json_pack("{s:s}", "state", "free"), now_ms);
        }
    }
    top_keys->n_view = 0;
}

void top_keys_free(struct top_keys *top_keys)
{
    struct top_key *key, *next;
    HASH_ITER (hh, top_keys->all, key, next) {
        top_keys_remove(top_keys, key);
    }
    free(top_keys->view);
}

/* --- looking ---------------------------------------------------------------------------------- */

int64_t top_keys_rate(const struct top_key *key)
{
    int64_t n = 0;
    for (size_t i = 0; i < TOP_KEYS_SLOTS; i++) {
        n += key->slots[i].n_granted;
    }
    return n;
}

/* The value to sort by; the largest comes first. */
static int64_t top_keys_worth(const struct top_key *key, enum top_keys_order order)
{
    switch (order) {
    case TOP_KEYS_BY_WAITING:
        return 2 * key->n_waiting + !key->is_gone;
    case TOP_KEYS_BY_RATE:
        return top_keys_rate(key);
    case TOP_KEYS_BY_AGE:
        return key->held_ms;
    default:
        return 0;
    }
}

static int top_keys_compare(const void *a, const void *b, void *order)
{
    const struct top_key *const *left = a, *const *right = b;
    int64_t left_worth = top_keys_worth(*left, *(enum top_keys_order *)order);
    int64_t right_worth = top_keys_worth(*right, *(enum top_keys_order *)order);
    return left_worth != right_worth ? (left_worth < right_worth) - (left_worth > right_worth)
                                     : strcmp((*left)->name, (*right)->name);
}

void top_keys_sort(struct top_keys *top_keys, enum top_keys_order order, const char *filter)
{
    size_t n = HASH_COUNT(top_keys->all) + 1; /* reallocarray() may return NULL for 0 elements */
    top_keys->view = reallocarray(top_keys->view, n, sizeof(top_keys->view[0]));
    if (top_keys->view == NULL) {
        exit(EX_OSERR);
    }
    top_keys->n_view = 0;
    for (const struct top_key *key = top_keys->all; key != NULL; key = key->hh.next) {
        if (strstr(key->name, filter) != NULL) {
            top_keys->view[top_keys->n_view++] = key;
        }
    }
    qsort_r(top_keys->view, top_keys->n_view, sizeof(top_keys->view[0]), top_keys_compare, &order);
}
