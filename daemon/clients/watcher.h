/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests that wait until a key has another holder, by key and by the time when they are looked at
 * again. watch.h decides about them.
 */

#include "daemon/base/heap.h"
#include "daemon/base/table.h"

#include <stdbool.h>

struct request;

enum { WATCHER_NOBODY = 1 /* `seen` of a key that nobody holds */ };

/* A key with watchers. */
struct watched {
    struct watcher *watchers;
    UT_hash_handle hh;
    size_t name_len;
    char name[];
};

/* Embedded in struct session_set. */
struct watch_set {
    struct watched *keys; /* keys with watchers, by name */
    struct heap *due;     /* borrowed */
    size_t n_questions;
};

struct watcher {
    struct watch_set *set;
    struct watched *key;
    struct request *request; /* of a client here; NULL: another daemon asks */
    int64_t seen;
    int64_t until_ms;               /* deadline for the answer */
    int64_t looked_at_ms, pause_ms; /* the last look at the key, and the pause after that */
    bool is_looking;                /* EV_INSPECT has no reply yet */
    int64_t free_since_ms;          /* 0: somebody had the key at the last look */
    struct timer timer;
    struct watcher *prev, *next; /* of the same key */
    size_t id_len;               /* of another daemon's question */
    char id[];
};

/* The watchers of a key, by their `next`; NULL: there are none. */
struct watcher *watcher_find(const struct watch_set *set, const char *key, size_t key_len);
struct watcher *watcher_new(struct watch_set *set, const char *key, size_t key_len, const char *id,
                            size_t id_len);
void watcher_free(struct watcher *watcher); /* NULL is allowed */

/*
 * A number for what a client has seen. It changes with the holder and its note, and is the same for
 * all runs of all daemons. `fence` 0: the holder is on that host, and nothing else is known.
 */
int64_t watcher_seen(const char *instance, int64_t fence, const char *note, size_t note_len);
/* Whether two `seen` numbers stand for holders on the same host. */
bool watcher_is_same_host(int64_t seen, int64_t other);
