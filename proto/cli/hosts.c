/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Merges the lists of several hosts. One host may hold a key for which others wait.
 */

#include "proto/cli/hosts.h"

#include "proto/cli/reply.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { HOSTS_PAGE = 1000, HOSTS_SENTENCE_CAP = 512 };

/* --- merging ---------------------------------------------------------------------------------- */

static void hosts_add_numbers(json_t *lock, const json_t *other, const char *name)
{
    int64_t sum = reply_int(lock, name, 0) + reply_int(other, name, 0);
    if (sum > 0) {
        json_object_set_new(lock, name, json_integer(sum));
    }
}

/* Merges two entries for one key. A host that holds it knows more than a host that waits. */
static void hosts_merge(json_t *lock, json_t *other)
{
    bool is_known = reply_count_holders(lock) > 0;
    hosts_add_numbers(lock, other, "waiting_count");
    hosts_add_numbers(lock, other, "grants");
    if (is_known) {
        json_array_extend(json_object_get(lock, "holders"), json_object_get(other, "holders"));
    } else if (reply_count_holders(other) > 0) {
        json_object_del(other, "waiting_count");
        json_object_del(other, "grants");
        json_object_del(lock, "elsewhere");
        json_object_del(lock, "last_error");
        json_object_del(lock, "stall");
        json_object_update(lock, other);
    }
}

static void hosts_add(struct hosts *hosts, const json_t *locks, const char *host)
{
    size_t i, n;
    json_t *lock, *holder;
    json_array_foreach (locks, i, lock) {
        const char *key = reply_text(lock, "key");
        json_t *known = json_object_get(hosts->by_key, key);
        json_object_del(lock, "holder"); /* it is in the array, too */
        json_array_foreach (json_object_get(lock, "holders"), n, holder) {
            json_object_set_new(holder, "host", json_string(host));
        }
        if (known != NULL) {
            hosts_merge(known, lock);
        } else {
            json_object_set(hosts->by_key, key, lock);
        }
    }
}

/* --- asking ----------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void hosts_miss(struct hosts *hosts, const char *fmt,
                                                             ...)
{
    char sentence[HOSTS_SENTENCE_CAP];
    va_list args;
    va_start(args, fmt);
    vsnprintf(sentence, sizeof(sentence), fmt, args);
    va_end(args);
    json_array_append_new(hosts->missing, json_string(sentence));
}

void hosts_begin(struct hosts *hosts, const char *prefix, bool has_others)
{
    hosts_deinit(hosts);
    *hosts = (struct hosts){
        .has_others = has_others,
        .prefix = prefix,
        .others = json_array(),
        .own = json_array(),
        .by_key = json_object(),
        .missing = json_array(),
    };
}

bool hosts_next(const struct hosts *hosts, const char **ret_method, json_t **ret_params)
{
    const json_t *daemon = json_array_get(hosts->others, hosts->at);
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
        hosts->stage = hosts->at < json_array_size(hosts->others) ? HOSTS_OTHERS : HOSTS_DONE;
    }
}

static void hosts_take_others(struct hosts *hosts, const json_t *facts)
{
    const json_t *self = json_object_get(facts, "server");
    json_t *daemon;
    size_t i;
    json_array_foreach (json_object_get(facts, "others"), i, daemon) {
        char name[REPLY_DAEMON_CAP];
        const char *error = reply_text(daemon, "error");
        if (error[0] != '\0') {
            hosts_miss(hosts, "%s %s", reply_daemon(daemon, name),
                       strcmp(error, "too_old") == 0 ? "is too old to list its locks"
                                                     : "has not answered");
        } else if (reply_int(self, "database", 0) == reply_int(daemon, "database", 0) &&
                   strcmp(reply_text(self, "prefix"), reply_text(daemon, "prefix")) == 0) {
            json_array_append(hosts->others, daemon);
        }
    }
    if (json_is_true(json_object_get(facts, "has_more"))) {
        hosts_miss(hosts, "there are more than %zu other hosts", i);
    }
    const char *error = reply_text(json_object_get(facts, "redis"), "error");
    if (error[0] != '\0') {
        hosts_miss(hosts, "the other hosts are not known: %s", error);
    }
    hosts_go_on(hosts);
}

static void hosts_take_page(struct hosts *hosts, const json_t *page)
{
    json_t *locks = json_object_get(page, "locks"), *next = json_object_get(page, "next");
    char name[REPLY_DAEMON_CAP] = "";
    if (hosts->stage == HOSTS_OTHERS) {
        (void)reply_daemon(json_array_get(hosts->others, hosts->at), name);
    } else {
        (void)gethostname(name, sizeof(name) - 1);
    }
    if (hosts->has_others) {
        hosts_add(hosts, locks, name);
    } else {
        json_array_extend(hosts->own, locks);
    }
    json_decref(hosts->after);
    hosts->after = json_is_string(next) ? json_incref(next) : NULL;
    hosts->n_keys += json_array_size(locks);
    if (hosts->after != NULL && hosts->stage == HOSTS_OTHERS && hosts->n_keys >= HOSTS_KEYS_MAX) {
        hosts_miss(hosts, "%s has more keys than the %zu that are shown", name, hosts->n_keys);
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
    char name[REPLY_DAEMON_CAP];
    if (hosts->stage != HOSTS_OTHERS) {
        return false;
    }
    hosts_miss(hosts, "%s: %s", reply_daemon(json_array_get(hosts->others, hosts->at), name), why);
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
    json_decref(hosts->others);
    json_decref(hosts->own);
    json_decref(hosts->by_key);
    json_decref(hosts->missing);
    *hosts = (struct hosts){0};
}
