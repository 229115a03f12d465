/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Creates, links and frees the data of `watch`, and charges it to the users.
 */

#include "daemon/clients/watch/watcher.h"

#include "daemon/base/user.h"
#include "daemon/hosts/daemon_messages.h"

#include <string.h>

enum { WATCHER_NOTE_BITS = 32, WATCHER_SEEN_BITS = 53 }; /* JSON has no larger whole numbers */

static void watch_set_tick_by(struct watch_set *set, int64_t at_ms)
{
    if (!timer_is_set(&set->tick) || at_ms < set->tick.at_ms) {
        heap_set(set->due, &set->tick, at_ms);
    }
}

void watch_set_timer(struct watch_set *set, struct timer *timer, enum watch_due kind, int64_t at_ms)
{
    if (at_ms == INT64_MAX) {
        heap_clear(&set->timers, timer);
        return;
    }
    timer->kind = kind;
    heap_set(&set->timers, timer, at_ms);
    watch_set_tick_by(set, at_ms);
}

/* --- users ------------------------------------------------------------------------------------ */

static struct watch_user *watch_user_open(struct watch_set *set, struct user *user)
{
    struct watch_user *found;
    HASH_FIND_PTR(set->users, &user, found);
    if (found == NULL) {
        found = alloc_zeroed(1, sizeof(*found));
        found->user = user;
        user_charge_anyway(user, sizeof(*found));
        HASH_ADD_PTR(set->users, user, found);
    }
    found->n_interests++;
    return found;
}

static void watch_user_close(struct watch_set *set, struct watch_user *user)
{
    if (--user->n_interests == 0) {
        heap_clear(&set->timers, &user->timer);
        HASH_DEL(set->users, user);
        user_discharge(user->user, sizeof(*user));
        free(user);
    }
}

/* --- keys ------------------------------------------------------------------------------------- */

struct watched *watched_find(const struct watch_set *set, const char *key, size_t key_len)
{
    struct watched *watched;
    HASH_FIND(hh, set->keys, key, key_len, watched);
    return watched;
}

static struct watched *watched_get(struct watch_set *set, const char *name, size_t name_len)
{
    struct watched *key = watched_find(set, name, name_len);
    if (key == NULL) {
        key = alloc_zeroed(1, sizeof(*key) + name_len);
        key->set = set;
        key->name_len = name_len;
        memcpy(key->name, name, name_len);
        HASH_ADD_KEYPTR(hh, set->keys, key->name, name_len, key);
    }
    return key;
}

static void watched_free(struct watched *key)
{
    struct watch_set *set = key->set;
    if (key->look.id != 0) {
        id_map_remove(&set->looks, key->look.id);
    }
    heap_clear(&set->timers, &key->timer);
    HASH_DEL(set->keys, key);
    free(key->sighting.text);
    free(key->look.hosts);
    free(key);
}

static void watch_interest_charge(struct watch_interest *interest)
{
    const struct watched *key = interest->key;
    size_t n_bytes = sizeof(*interest) + sizeof(*key) + key->name_len;
    if (key->sighting.text != NULL) {
        n_bytes += strlen(key->sighting.text);
    }
    user_recharge(interest->user->user, &interest->n_charged, n_bytes);
}

void watched_set_sighting(struct watched *key, const struct sighting *sighting)
{
    struct watch_interest *interest;
    free(key->sighting.text);
    key->sighting = *sighting;
    DL_FOREACH (key->interests, interest) {
        watch_interest_charge(interest);
    }
}

void watched_wake(struct watcher **list)
{
    while (*list != NULL) {
        watcher_move(*list, WATCHER_WOKEN);
    }
}

static void watch_interest_leave_queue(struct watch_interest *interest)
{
    if (interest->prev_queued != NULL) {
        DL_DELETE2(interest->user->queued, interest, prev_queued, next_queued);
        interest->prev_queued = NULL;
    }
}

void watched_leave_queues(struct watched *key)
{
    struct watch_interest *interest;
    DL_FOREACH (key->interests, interest) {
        watch_interest_leave_queue(interest);
    }
}

/* --- interests -------------------------------------------------------------------------------- */

static struct watch_interest *watch_interest_open(struct watched *key, struct user *user)
{
    struct watch_interest *interest = key->interests;
    while (interest != NULL && interest->user->user != user) {
        interest = interest->next;
    }
    if (interest == NULL) {
        interest = alloc_zeroed(1, sizeof(*interest));
        interest->key = key;
        interest->user = watch_user_open(key->set, user);
        DL_APPEND(key->interests, interest);
        watch_interest_charge(interest);
    }
    interest->n_watchers++;
    return interest;
}

static void watch_interest_close(struct watch_interest *interest)
{
    struct watched *key = interest->key;
    if (--interest->n_watchers > 0) {
        return;
    }
    watch_interest_leave_queue(interest);
    DL_DELETE(key->interests, interest);
    user_discharge(interest->user->user, interest->n_charged);
    watch_user_close(key->set, interest->user);
    free(interest);
    if (key->interests == NULL) {
        watched_free(key);
    }
}

/* --- watchers --------------------------------------------------------------------------------- */

struct watcher *watcher_new(struct watch_set *set, const char *key, size_t key_len,
                            struct user *user)
{
    struct watcher *watcher = alloc_zeroed(1, sizeof(*watcher));
    watcher->interest = watch_interest_open(watched_get(set, key, key_len), user);
    user_charge_anyway(user, sizeof(*watcher));
    return watcher;
}

static void watcher_unlink(struct watcher *watcher)
{
    struct watched *key = watcher->interest->key;
    switch (watcher->state) {
    case WATCHER_NEW:
        break;
    case WATCHER_WOKEN:
        fair_queue_remove(&key->set->woken, &watcher->queue_item);
        break;
    case WATCHER_SETTLED:
        DL_DELETE(key->settled, watcher);
        break;
    case WATCHER_PENDING:
        DL_DELETE(key->pending, watcher);
        break;
    }
}

void watcher_move(struct watcher *watcher, enum watcher_state state)
{
    struct watched *key = watcher->interest->key;
    watcher_unlink(watcher);
    watcher->state = state;
    switch (state) {
    case WATCHER_NEW:
        break;
    case WATCHER_WOKEN:
        fair_queue_push(&key->set->woken, &watcher->interest->user->woken, &watcher->queue_item);
        watch_set_tick_by(key->set, 0);
        break;
    case WATCHER_SETTLED:
        DL_APPEND(key->settled, watcher);
        break;
    case WATCHER_PENDING:
        DL_APPEND(key->pending, watcher);
        break;
    }
}

void watcher_free(struct watcher *watcher)
{
    if (watcher == NULL) {
        return;
    }
    watcher_unlink(watcher);
    heap_clear(&watcher->interest->key->set->timers, &watcher->timer);
    user_discharge(watcher->interest->user->user, sizeof(*watcher));
    watch_interest_close(watcher->interest);
    free(watcher);
}

/* --- what a client has seen ------------------------------------------------------------------- */

int64_t watcher_seen(const char *instance, int64_t fence, const char *note, size_t note_len)
{
    const uint64_t host_mask = (UINT64_C(1) << (WATCHER_SEEN_BITS - WATCHER_NOTE_BITS)) - 1;
    uint64_t host = (XXH3_64bits(instance, DAEMON_INSTANCE_LEN) & host_mask) | 1;
    uint64_t grant = fence != 0 ? XXH3_64bits_withSeed(note, note_len, (uint64_t)fence) : 0;
    return (int64_t)(host << WATCHER_NOTE_BITS | (grant & UINT32_MAX));
}

bool watcher_is_same_host(int64_t seen, int64_t other)
{
    return seen >> WATCHER_NOTE_BITS == other >> WATCHER_NOTE_BITS;
}
