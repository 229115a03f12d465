/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A table of fixed size. The hash of a key's name selects a row of four places, and a new key takes
 * the one that has not been needed for longest. So memory stays bounded although no client is
 * connected that it could be charged to, and forgetting a key costs one trip to Redis at most. With
 * a single place, two busy keys could displace each other at every use.
 */

#include "daemon/core/state/key_usage.h"

#include "daemon/base/alloc.h"
#include "daemon/core/state/key_table.h"

enum {
    KEY_USAGE_ROWS = 1024,
    KEY_USAGE_PLACES = 4,                /* in a row */
    KEY_USAGE_RECALLED_MS = 250,         /* how long a recall is remembered */
    KEY_USAGE_FOREIGN_MS = 5 * 60 * 1000 /* how long a program that cannot queue is remembered */
};

struct key_usage *key_usage_new_table(void)
{
    return alloc_zeroed((size_t)KEY_USAGE_ROWS * KEY_USAGE_PLACES, sizeof(struct key_usage));
}

static uint32_t key_usage_hash(const struct key *key)
{
    return key_table_hash(key->name, key->name_len) | 1; /* 0: an empty place */
}

/* The last time at which the place is known to be of use. A busy host fills the table within
 * seconds, and must still know which keys other hosts and programs want. */
static int64_t key_usage_needed_at_ms(const struct key_usage *usage)
{
    int64_t wanted_until_ms = timing_max(usage->foreign_until_ms, usage->recalled_until_ms);
    return timing_max(usage->used_at_ms, wanted_until_ms);
}

static struct key_usage *key_usage_row(struct broker *broker, uint32_t hash)
{
    return &broker->key_usages[(size_t)(hash / 2 % KEY_USAGE_ROWS) * KEY_USAGE_PLACES];
}

struct key_usage *key_usage_find(struct broker *broker, const struct key *key)
{
    uint32_t hash = key_usage_hash(key);
    struct key_usage *row = key_usage_row(broker, hash);
    for (int i = 0; i < KEY_USAGE_PLACES; i++) {
        if (row[i].hash == hash) {
            return &row[i];
        }
    }
    return NULL;
}

/* Gives the key the place of another key. */
static struct key_usage *key_usage_add(struct broker *broker, const struct key *key)
{
    uint32_t hash = key_usage_hash(key);
    struct key_usage *row = key_usage_row(broker, hash), *oldest = row;
    for (int i = 1; i < KEY_USAGE_PLACES; i++) {
        if (key_usage_needed_at_ms(&row[i]) < key_usage_needed_at_ms(oldest)) {
            oldest = &row[i];
        }
    }
    *oldest = (struct key_usage){.hash = hash};
    return oldest;
}

static struct key_usage *key_usage_get(struct broker *broker, const struct key *key)
{
    struct key_usage *usage = key_usage_find(broker, key);
    if (usage == NULL) {
        usage = key_usage_add(broker, key);
    }
    usage->used_at_ms = broker->now_ms;
    return usage;
}

void key_usage_remember_recall(struct broker *broker, const struct key *key)
{
    if (broker->settings.linger_ms != 0) {
        key_usage_get(broker, key)->recalled_until_ms = broker->now_ms + KEY_USAGE_RECALLED_MS;
    }
}

bool key_usage_was_recalled(struct broker *broker, const struct key *key)
{
    const struct key_usage *usage = key_usage_find(broker, key);
    return usage != NULL && usage->recalled_until_ms > broker->now_ms;
}

void key_usage_remember_foreign(struct broker *broker, const struct key *key)
{
    key_usage_get(broker, key)->foreign_until_ms = broker->now_ms + KEY_USAGE_FOREIGN_MS;
}

bool key_usage_has_foreign(struct broker *broker, const struct key *key)
{
    const struct key_usage *usage = key_usage_find(broker, key);
    return usage != NULL && usage->foreign_until_ms > broker->now_ms;
}

void key_usage_remember_free(struct broker *broker, const struct key *key, int64_t until_ms)
{
    key_usage_get(broker, key)->free_until_ms = until_ms;
}

void key_usage_remember_return(struct broker *broker, struct key *key)
{
    struct key_usage *usage = key_usage_find(broker, key);
    if (usage == NULL || usage->left_at_ms == 0) {
        return;
    }
    int64_t pause_ms = broker->now_ms - usage->left_at_ms + 1; /* 0: none is known */
    usage->left_at_ms = 0;
    key->n_granted = usage->n_granted;
    if (pause_ms > KEY_USAGE_PAUSE_MS_MAX) {
        usage->pause_ms = 0;
    } else {
        usage->pause_ms = usage->pause_ms == 0 ? pause_ms : (3 * usage->pause_ms + pause_ms) / 4;
    }
}

void key_usage_remember_left(struct broker *broker, const struct key *key)
{
    if (broker->settings.linger_ms == LINGER_AUTO) {
        struct key_usage *usage = key_usage_get(broker, key);
        usage->left_at_ms = broker->now_ms;
        usage->n_granted = key->n_granted;
    }
}
