/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The functions of librlock.so whose structs have changed, for programs that were compiled with an
 * earlier rlock.h. Each converts between the old struct and today's. rlock.map says which program
 * gets which version of a function.
 *
 *     RLOCK_UNVERSIONED   the structs of commit 2fac411
 *     RLOCK_0             those of commit cb8b0c0
 *     RLOCK_1             the options of commit 746c12a3 (versions 0.2.0 to 0.5.0)
 *
 * A program that was linked with the library of 2fac411 asks for RLOCK_0, too, and its options are
 * shorter: see options_are_short().
 */

#include "proto/rlock.h"

#include <stddef.h>
#include <string.h>

/* Only programs call these functions, by the names that they had then. */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"

/* Defines `function` as the given version of `name`. */
#define LAYOUTS_VERSION(function, name, node) __asm__(".symver " #function ", " #name "@" #node)

/* ---- options ---- */

/* Of commit 746c12a3. The struct ended before `wanted` at cb8b0c0, and before `shared` at
 * 2fac411. */
struct old_options {
    int64_t ttl_ms, wait_ms, retry_interval_ms, retry_max, attempt_timeout_ms, max_hold_ms;
    const char *note;
    bool fail_fast, no_auto_refresh;
    bool shared;
    int64_t limit, at_least_ms;
    const char *const *more_keys;
    bool wanted;
    int64_t permits;
};

static const struct rlock_options *options_of_2fac411(const struct old_options *old,
                                                      struct rlock_options *ret_options)
{
    if (old == NULL) {
        return NULL;
    }
    *ret_options = (struct rlock_options){
        .ttl_ms = old->ttl_ms,
        .wait_ms = old->wait_ms == 0            ? RLOCK_DEFAULT
                   : old->wait_ms == RLOCK_ZERO ? 0
                                                : old->wait_ms,
        .retry_interval_ms = old->retry_interval_ms,
        .retry_max = old->retry_max,
        .attempt_timeout_ms = old->attempt_timeout_ms,
        .max_hold_ms = old->max_hold_ms,
        .note = old->note,
        .fail_fast = old->fail_fast,
        .no_auto_refresh = old->no_auto_refresh,
    };
    return ret_options;
}

/* Whether the struct is the shorter one of 2fac411, so that more_keys is whatever lies behind it:
 * no array has such an address. The numbers prove nothing, because a program of cb8b0c0 can pass
 * any number, and must get the daemon's refusal.
 *
 * The check can miss such a program, which might then crash, or acquire an exclusive lock as a
 * shared one. If its rlock.h had no RLOCK_OPTIONS, recompile it. Or run
 * `patchelf --clear-symbol-version rlock_NAME PROGRAM` for lock, try, lock_start, try_start, list,
 * inspect and list_free, so that it gets RLOCK_UNVERSIONED. */
static bool options_are_short(const struct old_options *old)
{
    uintptr_t more_keys = (uintptr_t)old->more_keys;
    return more_keys % alignof(char *) != 0 || (more_keys != 0 && more_keys < 4096);
}

static const struct rlock_options *options_of_cb8b0c0(const struct old_options *old,
                                                      struct rlock_options *ret_options)
{
    if (options_of_2fac411(old, ret_options) != NULL && !options_are_short(old)) {
        ret_options->wait_ms = old->wait_ms;
        ret_options->shared = old->shared;
        ret_options->limit = old->limit;
        ret_options->at_least_ms = old->at_least_ms;
        ret_options->more_keys = old->more_keys;
    }
    return old != NULL ? ret_options : NULL;
}

static const struct rlock_options *options_of_746c12a3(const struct old_options *old,
                                                       struct rlock_options *ret_options)
{
    if (options_of_cb8b0c0(old, ret_options) == NULL) {
        return NULL;
    }
    ret_options->wanted = old->wanted;
    ret_options->permits = old->permits;
    return ret_options;
}

/* The functions that take options, for programs of that commit. */
#define LAYOUTS_WAITING(name, commit, node)                                              \
    LAYOUTS_VERSION(name##_##commit, rlock_##name, node);                                \
    RLOCK_API int name##_##commit(struct rlock_client *client, const char *key,          \
                                  const struct old_options *old, int timeout_ms,         \
                                  struct rlock **ret_lock)                               \
    {                                                                                    \
        struct rlock_options options;                                                    \
        return rlock_##name(client, key, options_of_##commit(old, &options), timeout_ms, \
                            ret_lock);                                                   \
    }
#define LAYOUTS_STARTING(name, commit, node)                                              \
    LAYOUTS_VERSION(name##_##commit, rlock_##name, node);                                 \
    RLOCK_API int name##_##commit(struct rlock_client *client, const char *key,           \
                                  const struct old_options *old, struct rlock **ret_lock) \
    {                                                                                     \
        struct rlock_options options;                                                     \
        return rlock_##name(client, key, options_of_##commit(old, &options), ret_lock);   \
    }
#define LAYOUTS_OPTIONS(commit, node)          \
    LAYOUTS_WAITING(lock, commit, node)        \
    LAYOUTS_WAITING(try, commit, node)         \
    LAYOUTS_STARTING(lock_start, commit, node) \
    LAYOUTS_STARTING(try_start, commit, node)

LAYOUTS_OPTIONS(2fac411, RLOCK_UNVERSIONED)
LAYOUTS_OPTIONS(cb8b0c0, RLOCK_0)
LAYOUTS_OPTIONS(746c12a3, RLOCK_1)

/* ---- lists ---- */

/* Converts the holders of a list to an old layout, in place: each keeps the members before `fence`,
 * and those from the offset `from` to the offset `end`. All infos have their holders in one array,
 * one behind the other. */
static void list_shorten(struct rlock_list *list, size_t from, size_t end)
{
    const size_t begin = offsetof(struct rlock_holder, fence), size = begin + end - from;
    struct rlock_info *infos = (struct rlock_info *)(uintptr_t)list->locks;
    const struct rlock_holder *first = list->n_locks > 0 ? infos[0].holders : NULL;
    char *to = (char *)(uintptr_t)first;
    size_t n = 0;
    for (size_t i = 0; i < list->n_locks; i++) {
        struct rlock_info *info = &infos[i];
        const struct rlock_holder **pointers[] = {&info->holders, &info->holder, &info->elsewhere,
                                                  &info->waiting};
        n += info->n_holders + info->n_waiting + (info->elsewhere != NULL);
        for (size_t j = 0; j < sizeof(pointers) / sizeof(pointers[0]); j++) {
            if (first != NULL && *pointers[j] != NULL) {
                *pointers[j] = (const void *)(to + size * (size_t)(*pointers[j] - first));
            }
        }
    }
    for (size_t i = 0; i < n; i++) {
        memmove(to + i * size, &first[i], begin);
        memmove(to + i * size + begin, (const char *)&first[i] + from, end - from);
    }
}

static void list_as_cb8b0c0(struct rlock_list *list)
{
    list_shorten(list, offsetof(struct rlock_holder, fence),
                 offsetof(struct rlock_holder, max_hold_ms));
}

struct old_info {
    const char *key, *state;
    int64_t fence, held_ms, lease_ttl_ms, lease_remaining_ms;
    const struct rlock_holder *holder, *waiting;
    size_t n_waiting;
    int64_t n_waiting_more;
};

static void list_as_2fac411(struct rlock_list *list)
{
    char *to = (char *)(uintptr_t)list->locks;
    list_shorten(list, offsetof(struct rlock_holder, command), offsetof(struct rlock_holder, host));
    for (size_t i = 0; i < list->n_locks; i++) {
        const struct rlock_info *info = &list->locks[i];
        struct old_info old = {info->key,           info->state,        info->fence,
                               info->held_ms,       info->lease_ttl_ms, info->lease_remaining_ms,
                               info->holder,        info->waiting,      info->n_waiting,
                               info->n_waiting_more};
        memcpy(to + i * sizeof(old), &old, sizeof(old));
    }
}

/* The functions that return lists, for programs of that commit. */
#define LAYOUTS_LISTS(commit, node)                                                              \
    LAYOUTS_VERSION(list_##commit, rlock_list, node);                                            \
    RLOCK_API int list_##commit(struct rlock_client *client, const char *prefix,                 \
                                const char *after, int limit, int timeout_ms,                    \
                                struct rlock_list **ret_list)                                    \
    {                                                                                            \
        int r = rlock_list(client, prefix, after, limit, timeout_ms, ret_list);                  \
        if (r == 0) {                                                                            \
            list_as_##commit(*ret_list);                                                         \
        }                                                                                        \
        return r;                                                                                \
    }                                                                                            \
    LAYOUTS_VERSION(inspect_##commit, rlock_inspect, node);                                      \
    RLOCK_API int inspect_##commit(struct rlock_client *client, const char *key, int timeout_ms, \
                                   struct rlock_list **ret_list)                                 \
    {                                                                                            \
        int r = rlock_inspect(client, key, timeout_ms, ret_list);                                \
        if (r == 0) {                                                                            \
            list_as_##commit(*ret_list);                                                         \
        }                                                                                        \
        return r;                                                                                \
    }

LAYOUTS_LISTS(2fac411, RLOCK_UNVERSIONED)
LAYOUTS_LISTS(cb8b0c0, RLOCK_0)
