/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Merges the lists of several hosts. One host may hold a key for which others wait.
 */

#include "proto/cli/query/hosts.h"

#include "proto/cli/query/reply.h"

#include <stdlib.h>
#include <string.h>

enum { HOSTS_PAGE = 1000 };

/* --- merging ---------------------------------------------------------------------------------- */

static void hosts_add_numbers(json_t *lock, const json_t *other, const char *name)
{
    int64_t sum = reply_int(lock, name, 0) + reply_int(other, name, 0);
    if (sum > 0) {
        json_object_set_new(lock, name, json_integer(sum));
    }
}

/* Moves the elements of an array of `other` to the end of that array of `lock`. */
static void hosts_move_array(json_t *lock, json_t *other, const char *name)
{
    json_t *array = json_object_get(lock, name);
    if (array != NULL) {
        json_array_extend(array, json_object_get(other, name));
        json_object_del(other, name);
    } else if (json_object_get(other, name) != NULL) {
        json_object_set(lock, name, json_object_get(other, name));
    }
}

/* Whether the entry comes from a host that holds the key, or has left it locked. */
static bool hosts_has_lease(const json_t *lock)
{
    return reply_count_holders(lock) > 0 || reply_is_resting(lock);
}

/* Merges two entries for one key. A host that has the lease knows more than a host that waits. */
static void hosts_merge(json_t *lock, json_t *other)
{
    bool knows_more = reply_count_holders(lock) == 0 && hosts_has_lease(other);
    hosts_add_numbers(lock, other, "waiting_count");
    hosts_add_numbers(lock, other, "grants");
    hosts_move_array(lock, other, "holders");
    hosts_move_array(lock, other, "waiting");
    if (knows_more) {
        json_object_del(other, "waiting_count");
        json_object_del(other, "grants");
        json_object_del(lock, "elsewhere");
        json_object_del(lock, "silent_host");
        json_object_del(lock, "last_error");
        json_object_del(lock, "stall");
        json_object_update(lock, other);
    }
}

static void hosts_add(struct hosts *hosts, const json_t *locks, const json_t *daemon)
{
    const char *host = reply_text(daemon, hosts->tells_apart ? "name" : "host");
    json_t *lock;
    size_t i;
    json_array_foreach (locks, i, lock) {
        const char *key = reply_text(lock, "key");
        json_t *known = json_object_get(hosts->by_key, key);
        json_object_del(lock, "holder"); /* it is in the array, too */
        reply_set_host(lock, host);
        if (reply_is_resting(lock)) {
            json_object_set_new(lock, "last_host", json_string(host));
        }
        if (known != NULL) {
            hosts_merge(known, lock);
        } else {
            json_object_set(hosts->by_key, key, lock);
        }
    }
}

/* --- asking ----------------------------------------------------------------------------------- */

void hosts_begin(struct hosts *hosts, const char *prefix, bool has_others)
{
    hosts_deinit(hosts);
    *hosts = (struct hosts){
        .has_others = has_others,
        .prefix = prefix,
        .own = json_array(),
        .by_key = json_object(),
    };
}

bool hosts_next(const struct hosts *hosts, const char **ret_method, json_t **ret_params)
{
    const json_t *daemon = json_array_get(hosts->peers.others, hosts->at);
    if (hosts->stage == HOSTS_DOCTOR) {
        *ret_method = "doctor";
        *ret_params = json_object();
    } else if (hosts->stage != HOSTS_DONE) {
        *ret_method = "list";
        *ret_params =
            json_pack("{s:O*, s:s, s:i, s:O*}", "instance", json_object_get(daemon, "instance"),
                      "prefix", hosts->prefix, "limit", HOSTS_PAGE, "after", hosts->after);
    }
    return hosts->stage != HOSTS_DONE;
}

/* Goes on with the next host. */
static void hosts_go_on(struct hosts *hosts)
{
    hosts->at += hosts->stage == HOSTS_OTHERS;
    hosts->n_keys = 0;
    if (hosts->stage == HOSTS_OWN && hosts->has_others) {
        hosts->stage = HOSTS_DOCTOR;
    } else {
        hosts->stage = hosts->at < json_array_size(hosts->peers.others) ? HOSTS_OTHERS : HOSTS_DONE;
    }
}

static void hosts_take_others(struct hosts *hosts, const json_t *doctor)
{
    peers_take(&hosts->peers, doctor);
    hosts_add(hosts, hosts->own, hosts->peers.own);
    json_array_clear(hosts->own);
    hosts_go_on(hosts);
}

static void hosts_take_page(struct hosts *hosts, const json_t *page)
{
    const json_t *daemon = json_array_get(hosts->peers.others, hosts->at);
    json_t *locks = json_object_get(page, "locks"), *next = json_object_get(page, "next");
    if (hosts->stage == HOSTS_OTHERS) {
        hosts_add(hosts, locks, daemon);
    } else {
        json_array_extend(hosts->own, locks);
    }
    json_decref(hosts->after);
    hosts->after = json_is_string(next) ? json_incref(next) : NULL;
    hosts->n_keys += json_array_size(locks);
    if (hosts->after != NULL && hosts->stage == HOSTS_OTHERS && hosts->n_keys >= HOSTS_KEYS_MAX) {
        peers_miss(&hosts->peers, "%s has more keys than the %zu that are shown",
                   reply_text(daemon, "name"), hosts->n_keys);
        json_decref(hosts->after);
        hosts->after = NULL;
    }
    if (hosts->after == NULL) {
        hosts_go_on(hosts);
    }
}

void hosts_take(struct hosts *hosts, const json_t *result)
{
    (hosts->stage == HOSTS_DOCTOR ? hosts_take_others : hosts_take_page)(hosts, result);
}

bool hosts_skip(struct hosts *hosts, const char *why)
{
    if (hosts->stage != HOSTS_OTHERS) {
        return false;
    }
    const json_t *daemon = json_array_get(hosts->peers.others, hosts->at);
    peers_miss(&hosts->peers, "%s: %s", reply_text(daemon, "name"), why);
    json_decref(hosts->after);
    hosts->after = NULL;
    hosts_go_on(hosts);
    return true;
}

/* --- the result ------------------------------------------------------------------------------- */

static int hosts_compare(const void *a, const void *b)
{
    const char *const *left = a, *const *right = b;
    return strcmp(*left, *right);
}

json_t *hosts_locks(const struct hosts *hosts)
{
    json_t *locks = json_copy(hosts->own), *lock;
    size_t n = 0;
    const char *key, **keys = calloc(json_object_size(hosts->by_key) + 1, sizeof(*keys));
    if (keys == NULL) {
        return locks;
    }
    json_object_foreach (hosts->by_key, key, lock) {
        keys[n++] = key;
    }
    qsort(keys, n, sizeof(*keys), hosts_compare);
    for (size_t i = 0; i < n; i++) {
        json_array_append(locks, json_object_get(hosts->by_key, keys[i]));
    }
    free(keys);
    return locks;
}

void hosts_deinit(struct hosts *hosts)
{
    json_decref(hosts->after);
    json_decref(hosts->own);
    json_decref(hosts->by_key);
    peers_deinit(&hosts->peers);
    *hosts = (struct hosts){0};
}
