/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Remembers how keys were used after nobody on this host holds or wants them any more. linger.c
 * decides by it how long to keep a lease, handoff.c how often to leave a key free for programs that
 * do not queue.
 */

#include "daemon/core/state/state.h"

struct key_usage {
    uint32_t hash;             /* the hash of its name; 0: an empty place */
    int64_t used_at_ms;        /* when something was last remembered of it */
    int64_t left_at_ms;        /* since when it has been unused here; 0: it is in use */
    int64_t pause_ms;          /* the usual pause until its next use here; 0: not known */
    int64_t foreign_until_ms;  /* until then, a program that cannot queue probably wants it, too */
    int64_t free_until_ms;     /* the end of the pause in which this host leaves the key free */
    int64_t recalled_until_ms; /* until then, another host probably wants it, too */
    uint32_t n_granted;        /* key->n_granted at its last use */
};

/* Longer pauses count as unknown, so an automatic linger is never longer. */
enum { KEY_USAGE_PAUSE_MS_MAX = 100 };

/* Returns the table for broker->key_usages. The caller frees it with free(). */
struct key_usage *key_usage_new_table(void);

/* Returns NULL if nothing is known of the key. */
struct key_usage *key_usage_find(struct broker *broker, const struct key *key);

/* The lease is given up because another host asked for the key. */
void key_usage_remember_recall(struct broker *broker, const struct key *key);
/* Whether that has happened in the last 250 ms. */
bool key_usage_was_recalled(struct broker *broker, const struct key *key);
/* The last local claim has ended: a pause begins. */
void key_usage_remember_left(struct broker *broker, const struct key *key);
/* A local client wants the key again: the pause is over. */
void key_usage_remember_return(struct broker *broker, struct key *key);

/* Redis says that a program which cannot queue has the key. */
void key_usage_remember_foreign(struct broker *broker, const struct key *key);
/* Whether such a program had it in the last minutes. */
bool key_usage_has_foreign(struct broker *broker, const struct key *key);
/* This host leaves the key free for such programs until that time. */
void key_usage_remember_free(struct broker *broker, const struct key *key, int64_t until_ms);
