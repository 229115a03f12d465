/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds the keys for a list, some thousand in each turn of the loop.
 *
 * The search goes through the buckets of the broker's table, which keep their order while keys come
 * and go. If the table grows, its number of buckets doubles and the search begins anew.
 *
 * The first `limit` names are found without sorting all keys: twice as many are collected, sorted,
 * and the second half is dropped. From then on, only names before the last one left are collected.
 */

#include "daemon/clients/scan.h"

#include "daemon/clients/rights.h"
#include "daemon/core/broker.h"
#include "daemon/core/key.h"

#include <string.h>

enum { SCAN_KEYS_MAX = 2000 /* in a turn: less than a millisecond */ };

bool scan_is_held(const struct key *key)
{
    return key != NULL && key_has_lease(key) && !key->lease->is_idle;
}

bool scan_is_elsewhere(const struct key *key, int64_t now_ms)
{
    return !scan_is_held(key) && key->attempts->other_until_ms > now_ms;
}

int64_t scan_at_least_ms(const struct key *key, int64_t now_ms)
{
    int64_t until_ms = key_has_lease(key) ? key->lease->traffic->rests_until_ms : 0;
    const struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->traffic->release.is_resting && lease->traffic->rests_until_ms > until_ms) {
            until_ms = lease->traffic->rests_until_ms;
        }
    }
    return until_ms > now_ms ? until_ms - now_ms : 0;
}

static bool scan_is_resting(const struct key *key)
{
    const struct lease *lease = key->releasing;
    while (lease != NULL && !lease->traffic->release.is_resting) {
        lease = lease->traffic->release.next;
    }
    return lease != NULL;
}

bool scan_is_wanted(const struct key *key)
{
    return key->waiting != NULL || scan_is_held(key) || scan_is_resting(key);
}

/* --- names ------------------------------------------------------------------------------------ */

static int scan_compare(const char *a, size_t a_len, const char *b, size_t b_len)
{
    int order = memcmp(a, b, a_len < b_len ? a_len : b_len);
    return order != 0 ? order : (a_len > b_len) - (a_len < b_len);
}

static int scan_compare_names(const void *a, const void *b)
{
    const struct scan_name *const *left = a, *const *right = b;
    return scan_compare((*left)->bytes, (*left)->len, (*right)->bytes, (*right)->len);
}

static void scan_cut(struct scan *scan)
{
    qsort(scan->names, scan->len, sizeof(scan->names[0]), scan_compare_names);
    while (scan->len > scan->limit) {
        free(scan->names[--scan->len]);
        scan->is_cut = true;
    }
}

static void scan_add(struct scan *scan, const struct key *key)
{
    if (scan->is_cut) {
        const struct scan_name *last = scan->names[scan->limit - 1];
        if (scan_compare(key->name, key->name_len, last->bytes, last->len) > 0) {
            return;
        }
    }
    struct scan_name *name = alloc_bytes(sizeof(*name) + key->name_len);
    name->holder = NULL;
    name->len = key->name_len;
    memcpy(name->bytes, key->name, key->name_len);
    scan->names[scan->len++] = name;
    if (scan->len == 2 * scan->limit) {
        scan_cut(scan);
    }
}

/* --- keys ------------------------------------------------------------------------------------- */

/* Whether the key has the prefix, and comes after the last one of the page before. Memory that lies
 * apart from the name is read last, because that costs most. */
static bool scan_is_listed(const struct key *key, const struct request *request,
                           struct rights *rights)
{
    const struct request_text *prefix = &request->key, *after = &request->after;
    return key->name_len >= prefix->len && memcmp(key->name, prefix->bytes, prefix->len) == 0 &&
           (after->len == 0 ||
            scan_compare(key->name, key->name_len, after->bytes, after->len) > 0) &&
           rights_may_see(rights, key->name, key->name_len) && scan_is_wanted(key);
}

static void scan_begin(struct scan *scan, size_t n_buckets, const struct request *request)
{
    scan_end(scan);
    *scan = (struct scan){
        .request_id = request->id,
        .n_buckets = n_buckets,
        .limit = (size_t)request->limit,
        .names = alloc_zeroed(2 * (size_t)request->limit, sizeof(scan->names[0])),
    };
}

void scan_end(struct scan *scan)
{
    while (scan->len > 0) {
        free(scan->names[--scan->len]->holder);
        free(scan->names[scan->len]);
    }
    free(scan->names);
    *scan = (struct scan){0};
}

bool scan_continue(struct scan *scan, const struct broker *broker, const struct request *request,
                   struct rights *rights)
{
    const struct key_table *table = broker_keys(broker);
    size_t n_buckets = table->n_buckets, n_keys = 0;
    if (scan->request_id != request->id || scan->n_buckets != n_buckets) {
        scan_begin(scan, n_buckets, request);
    }
    for (; scan->n_looked_at < n_buckets && n_keys < SCAN_KEYS_MAX; scan->n_looked_at++) {
        const struct key *key = table->buckets[scan->n_looked_at];
        for (; key != NULL; key = key->next_in_bucket, n_keys++) {
            if (scan_is_listed(key, request, rights)) {
                scan_add(scan, key);
            }
        }
    }
    if (scan->n_looked_at < n_buckets) {
        return false;
    }
    scan_cut(scan);
    return true;
}
