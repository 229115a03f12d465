/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A sorted array in pieces. A full run is split in two. A run is merged with a neighbour when both
 * fit into half a run, so runs are at least a quarter full on average. No run is empty.
 */

#include "daemon/core/state/key_order.h"

#include <assert.h>
#include <string.h>

enum { KEY_RUN_CAP = 256 };

struct key_run {
    size_t len;
    struct key *keys[KEY_RUN_CAP];
};

/* Less than, equal to or greater than 0, as `name` comes before, is, or comes after the key's. */
static int key_order_compare(const char *name, size_t name_len, const struct key *key)
{
    int order = memcmp(name, key->name, name_len < key->name_len ? name_len : key->name_len);
    return order != 0 ? order : (name_len > key->name_len) - (name_len < key->name_len);
}

/* --- finding ---------------------------------------------------------------------------------- */

/* The first run that does not end before the name, or else the last run. */
static size_t key_order_find_run(const struct key_order *order, const char *name, size_t name_len)
{
    size_t low = 0;
    size_t high = order->n_runs - 1;
    while (low < high) {
        size_t middle = (low + high) / 2;
        const struct key_run *run = order->runs[middle];
        if (key_order_compare(name, name_len, run->keys[run->len - 1]) > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The number of the run's keys that come before the name. */
static size_t key_run_find(const struct key_run *run, const char *name, size_t name_len)
{
    size_t low = 0;
    size_t high = run->len;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (key_order_compare(name, name_len, run->keys[middle]) > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct key_cursor key_order_seek(const struct key_order *order, const char *name, size_t name_len)
{
    struct key_cursor cursor = {.order = order};
    if (order->n_runs > 0) {
        cursor.run = key_order_find_run(order, name, name_len);
        cursor.at = key_run_find(order->runs[cursor.run], name, name_len);
    }
    return cursor;
}

const struct key *key_order_next(struct key_cursor *cursor)
{
    const struct key_order *order = cursor->order;
    if (cursor->run < order->n_runs && cursor->at == order->runs[cursor->run]->len) {
        cursor->run++;
        cursor->at = 0;
    }
    if (cursor->run == order->n_runs) {
        return NULL;
    }
    return order->runs[cursor->run]->keys[cursor->at++];
}

/* --- runs ------------------------------------------------------------------------------------- */

static struct key_run *key_order_insert_run(struct key_order *order, size_t at)
{
    const size_t size = sizeof(struct key_run *);
    order->runs = alloc_resize(order->runs, (order->n_runs + 1) * size);
    memmove(&order->runs[at + 1], &order->runs[at], (order->n_runs - at) * size);
    order->n_runs++;
    order->runs[at] = alloc_zeroed(1, sizeof(struct key_run));
    return order->runs[at];
}

static void key_order_delete_run(struct key_order *order, size_t at)
{
    free(order->runs[at]);
    order->n_runs--;
    memmove(&order->runs[at], &order->runs[at + 1],
            (order->n_runs - at) * sizeof(struct key_run *));
    if (order->n_runs == 0) {
        free(order->runs);
        order->runs = NULL;
    }
}

/* Moves the last `n` keys of one run to the end of another. */
static void key_run_move(struct key_run *to, struct key_run *from, size_t n)
{
    from->len -= n;
    memcpy(&to->keys[to->len], &from->keys[from->len], n * sizeof(struct key *));
    to->len += n;
}

/* Merges the run at `at` with the next one, if there is one and both are short. */
static void key_order_merge(struct key_order *order, size_t at)
{
    if (at + 1 >= order->n_runs) {
        return;
    }
    struct key_run *run = order->runs[at];
    struct key_run *next = order->runs[at + 1];
    if (run->len + next->len <= KEY_RUN_CAP / 2) {
        key_run_move(run, next, next->len);
        key_order_delete_run(order, at + 1);
    }
}

/* --- keys ------------------------------------------------------------------------------------- */

void key_order_add(struct key_order *order, struct key *key)
{
    struct key_cursor place = key_order_seek(order, key->name, key->name_len);
    if (order->n_runs == 0) {
        (void)key_order_insert_run(order, 0);
    }
    struct key_run *run = order->runs[place.run];
    memmove(&run->keys[place.at + 1], &run->keys[place.at],
            (run->len - place.at) * sizeof(struct key *));
    run->keys[place.at] = key;
    run->len++;
    order->n_keys++;
    if (run->len == KEY_RUN_CAP) {
        key_run_move(key_order_insert_run(order, place.run + 1), run, KEY_RUN_CAP / 2);
    }
}

void key_order_remove(struct key_order *order, const struct key *key)
{
    struct key_cursor place = key_order_seek(order, key->name, key->name_len);
    struct key_run *run = order->runs[place.run];
    assert(place.at < run->len && run->keys[place.at] == key);
    run->len--;
    order->n_keys--;
    memmove(&run->keys[place.at], &run->keys[place.at + 1],
            (run->len - place.at) * sizeof(struct key *));
    if (run->len == 0) {
        key_order_delete_run(order, place.run);
    } else {
        key_order_merge(order, place.run);
    }
    if (place.run > 0) {
        key_order_merge(order, place.run - 1);
    }
}
