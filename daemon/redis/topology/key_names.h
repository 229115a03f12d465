/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The names of keys in Redis: the lock, its queue and the counter of fences.
 */

#include <stddef.h>
#include <stdint.h>

/* The beginning of all names that belong to the daemon, whatever the prefix of the locks is. */
#define KEY_NAMES_OWN "rlockd:"
/* The channel of a daemon is this, followed by the UUID of its instance. */
#define KEY_NAMES_CHANNEL KEY_NAMES_OWN
/* The counter of fences. It is the same for every prefix, so that the fences of a key always grow.
 * In a cluster each slot has one, with its tag at the end. */
#define KEY_NAMES_FENCES KEY_NAMES_OWN "fence"

/* The keys of roll calls: the state of the recovery, the mark that shows evictions, and the list of
 * all daemons, which is also the name of a channel. In a cluster each master has its own. */
#define KEY_NAMES_RECOVERY KEY_NAMES_OWN "history"
#define KEY_NAMES_MARK KEY_NAMES_OWN "evicted"
#define KEY_NAMES_HOSTS KEY_NAMES_OWN "hosts"

/* The records of scheduled jobs. A tag and the prefix of the locks follow. */
#define KEY_NAMES_JOBS KEY_NAMES_OWN "jobs"

/* A key that never exists, with which health.h and lua/trial.lua try commands. */
#define KEY_NAMES_CHECK KEY_NAMES_OWN "check"

enum { KEY_NAMES_UUID_LEN = 36, KEY_NAMES_FENCES_CAP = 32 };

/* Channels without messages, whose subscribers are counted (hosts/headcount.h): one for the daemons
 * of a database, and one for those that also have the same prefix. */
enum key_names_group { KEY_NAMES_DATABASE_GROUP, KEY_NAMES_PREFIX_GROUP, N_KEY_NAMES_GROUPS };
struct key_names_groups {
    char channels[N_KEY_NAMES_GROUPS][64];
};
struct key_names_groups key_names_find_groups(int64_t database, const char *prefix);

/* The names that belong to one lock. They share one piece of memory, which is used again: the
 * pointers are valid until the next key_names_set(). */
struct key_names {
    char *bytes;
    size_t cap;
    const char *queue, *key; /* not NUL-terminated */
    size_t queue_len, key_len;
    unsigned slot;
    char fences[KEY_NAMES_FENCES_CAP]; /* the counter */
};

/* a struct of zeroes may be set or deinited */
void key_names_deinit(struct key_names *name);
/* Sets the names for the lock `key` with `prefix`: of the lock itself, and of its queue, which is
 * in the same hash slot. */
void key_names_set(struct key_names *name, const char *prefix, size_t prefix_len, const char *key,
                   size_t key_len);
/* In a cluster: uses the counter of fences of this slot. */
void key_names_set_fences(struct key_names *name);
/* Whether key_names_set_fences() was called for these names. */
bool key_names_has_slots(const struct key_names *name);
