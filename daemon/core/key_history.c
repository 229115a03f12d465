/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A table of fixed size. The hash of a key's name selects a row of four places, and a new key takes
 * the one that has been unused for longest. So memory stays bounded although no client is connected
 * that it could be charged to, and forgetting a key costs one trip to Redis at most. With a single
 * place, two busy keys could displace each other at every use.
 */

#include "daemon/core/key_history.h"

#include "daemon/base/alloc.h"
#include "daemon/core/key_table.h"

enum {
    KEY_HISTORY_ROWS = 1024,
    KEY_HISTORY_PLACES = 4,                /* in a row */
    KEY_HISTORY_FOREIGN_MS = 5 * 60 * 1000 /* how long a program that cannot queue is remembered */
};

struct key_history *key_history_new_table(void)
{
    return alloc_zeroed((size_t)KEY_HISTORY_ROWS * KEY_HISTORY_PLACES, sizeof(struct key_history));
}

static uint32_t key_history_hash(const struct key *key)
{
    return key_table_hash(key->name, key->name_len) | 1; /* 0: an empty place */
}

/* The key's place, or else the one that it would take. */
static struct key_history *key_history_place(struct broker *broker, uint32_t hash)
{
    size_t row = hash / 2 % KEY_HISTORY_ROWS;
    struct key_history *first = &broker->key_histories[row * KEY_HISTORY_PLACES], *oldest = first;
    for (struct key_history *place = first; place < first + KEY_HISTORY_PLACES; place++) {
        if (place->hash == hash) {
            return place;
        }
        oldest = place->used_at_ms < oldest->used_at_ms ? place : oldest;
    }
    return oldest;
}

struct key_history *key_history_find(struct broker *broker, const struct key *key)
{
    uint32_t hash = key_history_hash(key);
    struct key_history *history = key_history_place(broker, hash);
    return history->hash == hash ? history : NULL;
}

/* A new one takes the place of another key. */
static struct key_history *key_history_get(struct broker *broker, const struct key *key)
{
    uint32_t hash = key_history_hash(key);
    struct key_history *history = key_history_place(broker, hash);
    if (history->hash != hash) {
        *history = (struct key_history){.hash = hash};
    }
    history->used_at_ms = broker->now_ms;
    return history;
}

void key_history_remember_recall(struct broker *broker, const struct key *key)
{
    if (broker->settings.linger_ms != 0) {
        key_history_get(broker, key)->was_recalled = true;
    }
}

void key_history_remember_foreign(struct broker *broker, const struct key *key)
{
    key_history_get(broker, key)->foreign_until_ms = broker->now_ms + KEY_HISTORY_FOREIGN_MS;
}

bool key_history_has_foreign(struct broker *broker, const struct key *key)
{
    const struct key_history *history = key_history_find(broker, key);
    return history != NULL && history->foreign_until_ms > broker->now_ms;
}

void key_history_remember_return(struct broker *broker, struct key *key)
{
    struct key_history *history = key_history_find(broker, key);
    if (history == NULL || history->left_at_ms == 0) {
        return;
    }
    int64_t pause_ms = broker->now_ms - history->left_at_ms + 1; /* 0: none is known */
    history->left_at_ms = 0;
    key->n_granted = history->n_granted;
    if (pause_ms > KEY_HISTORY_PAUSE_MS_MAX) {
        history->pause_ms = 0;
    } else {
        history->pause_ms =
            history->pause_ms == 0 ? pause_ms : (3 * history->pause_ms + pause_ms) / 4;
    }
}

void key_history_remember_left(struct broker *broker, const struct key *key)
{
    if (broker->settings.linger_ms == LINGER_AUTO) {
        struct key_history *history = key_history_get(broker, key);
        history->left_at_ms = broker->now_ms;
        history->n_granted = key->n_granted;
    }
}
