/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The data of `watch`: the requests that wait, their keys and their users. watch.c decides about
 * the requests, and watch_look.c about the keys.
 *
 *      watcher --> interest --> watched key     one for each key, whoever watches it
 *      watcher --/          \-> watch user      one for each user with watchers
 *
 * An interest, a watched key and a watch user exist as long as they have a watcher. Each interest
 * is charged the whole memory of its key, so no user pays less because another one watches too.
 */

#include "daemon/base/fair_queue.h"
#include "daemon/base/heap.h"
#include "daemon/base/id_map.h"
#include "daemon/base/table.h"

struct asked_key;
struct client_context;
struct request;
struct user;

/* Values of `seen` that stand for no host. */
enum {
    WATCHER_NOBODY = 1,  /* nobody holds the key */
    WATCHER_UNKNOWN = 2, /* nothing is known about the holder, not even its daemon */
};

/* The kinds of timers in `watch_set.timers`. */
enum watch_due {
    WATCH_DUE_WATCHER = 1, /* the request's wait_ms has passed */
    WATCH_DUE_KEY,         /* the key is due for a look */
    WATCH_DUE_USER,        /* the user is allowed another routine look */
    WATCH_DUE_QUESTION,    /* another daemon's question is due for its answer */
};

/* Embedded in struct client_context. */
struct watch_set {
    struct client_context *context;
    struct watched *keys;         /* by name */
    struct watch_user *users;     /* by address of the user */
    struct id_map looks;          /* keys with a look in flight, by its number */
    struct fair_queue woken;      /* watchers that are due for a decision */
    struct asked_key *asked_keys; /* keys that other daemons watch, see watch_question.h */
    size_t n_questions;
    struct heap timers; /* see enum watch_due */
    struct heap *due;   /* the timers of all sessions; borrowed */
    struct timer tick;  /* in `due`: set while there are timers or woken watchers */
};

/* What is known about the holder of a key. */
enum sighting_kind {
    SIGHTING_NONE,      /* nothing yet, or the last holder has just ended */
    SIGHTING_HERE,      /* a client of this daemon holds the key */
    SIGHTING_DESCRIBED, /* another daemon has described the holder */
    SIGHTING_TAKEN,     /* the key is taken, and nothing is known but perhaps the host */
    SIGHTING_VACANT,    /* nobody holds the key, but it might be on its way to the next holder */
    SIGHTING_FREE,      /* the key has been vacant for longer than a hand-over takes */
    SIGHTING_FAILED,    /* Redis could not be asked, or might have lost the key */
};

struct sighting {
    enum sighting_kind kind;
    int64_t seen;     /* 0 for NONE and FAILED */
    uint64_t look_id; /* the look that found it */
    int64_t at_ms;    /* when it was found */
    /* DESCRIBED: the holder as JSON. TAKEN: the host whose daemon has not answered, or NULL.
     * FAILED: the error, or NULL. */
    char *text;
    const char *limit; /* FAILED: the limit that refused the look, or NULL */
    bool is_doubt;     /* FAILED: no holder was found, but Redis might have lost the key */
};

/*
 *   .--> PAUSED --> QUEUED --> INSPECTING --> ASKING or AWAITING --.
 *   |       '-- a reply is needed --^   |                          |
 *   '-----------------------------------'--------------------------'
 */
enum look_state {
    LOOK_PAUSED,
    LOOK_QUEUED,     /* the pause has ended; the key waits for the turn of one of its users */
    LOOK_INSPECTING, /* EV_INSPECT has no reply yet */
    LOOK_ASKING,     /* another daemon is asked, and answers at once */
    LOOK_AWAITING,   /* another daemon is asked, and answers when its holder changes */
};

enum { LOOK_HOSTS_MAX = 64 }; /* as many as lua/inspect.lua names */

/* The search for a key's holder, see watch_look.h. */
struct look {
    enum look_state state;
    uint64_t id;           /* of the look in flight; larger than that of all earlier requests */
    int64_t began_at_ms;   /* of the last look */
    int64_t pause_ms;      /* from then to the next routine look */
    bool is_needed;        /* a reply depends on a look that has not begun yet */
    bool must_confirm;     /* a reply depends on whether the key stays vacant */
    int64_t vacant_at_ms;  /* when the key was first found vacant */
    bool was_in_doubt;     /* Redis has answered at a time when it might have lacked the key */
    bool is_shared;        /* Redis has the key as a shared lock or a semaphore */
    int n_empty_looks;     /* looks since the last sighting in which no daemon had a holder */
    size_t n_hosts;        /* daemons that have the key in Redis */
    size_t n_hosts_passed; /* the first of these daemons, which have no holder */
    char *hosts;           /* their instances, each followed by a NUL */
};

/* A key with watchers. */
struct watched {
    struct watch_set *set;
    struct watch_interest *interests;
    struct watcher *settled; /* watchers that wait for a change */
    struct watcher *pending; /* watchers that wait for the next look, whatever it finds */
    struct sighting sighting;
    int64_t ended_seen; /* the last holder that is known to have ended; 0: none */
    struct look look;
    struct timer timer;
    UT_hash_handle hh;
    size_t name_len;
    char name[];
};

struct watch_user {
    struct user *user;
    size_t n_interests;
    struct watch_interest *queued; /* keys that wait for a routine look, the next one first */
    int64_t next_look_us;          /* the earliest time of that look */
    struct timer timer;
    struct fair_queue_lane woken;
    UT_hash_handle hh;
};

/* The watchers that one user has on one key. */
struct watch_interest {
    struct watched *key;
    struct watch_user *user;
    size_t n_watchers;
    size_t n_charged;                                 /* bytes charged to the user */
    struct watch_interest *prev, *next;               /* in key->interests */
    struct watch_interest *prev_queued, *next_queued; /* in user->queued; NULL if not queued */
};

enum watcher_state {
    WATCHER_NEW,     /* its request's turn has not come yet */
    WATCHER_WOKEN,   /* in set->woken */
    WATCHER_SETTLED, /* in key->settled */
    WATCHER_PENDING, /* in key->pending */
};

/* A `watch` request without a reply. */
struct watcher {
    struct request *request;
    struct watch_interest *interest;
    enum watcher_state state;
    int64_t seen; /* the request's parameter; 0: none */
    int64_t began_at_ms;
    uint64_t since_id;  /* only a look with a larger number began after the request */
    struct timer timer; /* the request's deadline */
    struct fair_queue_item queue_item;
    struct watcher *prev, *next;
};

/* Sets a timer of this kind. With INT64_MAX, the timer is cleared. */
void watch_set_timer(struct watch_set *set, struct timer *timer, enum watch_due kind,
                     int64_t at_ms);

/* NULL if nobody on this host watches the key. */
struct watched *watched_find(const struct watch_set *set, const char *key, size_t key_len);
/* Replaces the key's sighting, and takes over its text. */
void watched_set_sighting(struct watched *key, const struct sighting *sighting);
/* Wakes the watchers in one of the key's lists. */
void watched_wake(struct watcher **list);
/* Removes the key from the queues of all its users. */
void watched_leave_queues(struct watched *key);

struct watcher *watcher_new(struct watch_set *set, const char *key, size_t key_len,
                            struct user *user);
void watcher_free(struct watcher *watcher); /* NULL is allowed */
/* Moves the watcher to the list or queue of the state. */
void watcher_move(struct watcher *watcher, enum watcher_state state);

/*
 * A number for what a client has seen. It changes with the holder and its note, and is the same for
 * all runs of all daemons. `fence` 0: the holder is on that host, and nothing else is known.
 */
int64_t watcher_seen(const char *instance, int64_t fence, const char *note, size_t note_len);
/* Whether two `seen` numbers stand for holders on the same host. */
bool watcher_is_same_host(int64_t seen, int64_t other);
