/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds the keys for a list: it seeks the beginning of the page among the sorted keys, and walks on
 * from there. From a key that the client is not allowed to see, it jumps to the next name or prefix
 * in the client's rules.
 */

#include "daemon/clients/status/scan.h"

#include "daemon/base/name.h"
#include "daemon/clients/peer/rights.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/key_order.h"
#include "daemon/core/state/key_table.h"

#include <string.h>

/* The work of one turn, each less than a millisecond. */
enum { SCAN_SORTED_MAX = 1000, SCAN_VISITED_MAX = 2000 };

bool scan_is_held(const struct key *key)
{
    return key != NULL && key_has_lease(key) && key->lease->use != USE_LINGERING;
}

bool scan_is_elsewhere(const struct key *key, int64_t now_ms)
{
    return !scan_is_held(key) && key->attempts->other_until_ms > now_ms;
}

int64_t scan_at_least_ms(const struct key *key, int64_t now_ms)
{
    int64_t until_ms = key_has_lease(key) ? key->lease->rests_until_ms : 0;
    const struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->release->stage == RELEASE_RESTING && lease->rests_until_ms > until_ms) {
            until_ms = lease->rests_until_ms;
        }
    }
    return until_ms > now_ms ? until_ms - now_ms : 0;
}

static bool scan_is_resting(const struct key *key)
{
    const struct lease *lease = key->releasing;
    while (lease != NULL && lease->release->stage != RELEASE_RESTING) {
        lease = lease->release->next;
    }
    return lease != NULL;
}

bool scan_is_wanted(const struct key *key)
{
    return key->waiting != NULL || scan_is_held(key) || scan_is_resting(key);
}

/* --- the search ------------------------------------------------------------------------------- */

static void scan_set_from(struct scan *scan, const char *name, size_t len)
{
    buf_clear(&scan->from);
    buf_append(&scan->from, name, len);
}

/* The page begins at the prefix or at `after`, whichever comes later. */
static void scan_begin(struct scan *scan, const struct key_table *table,
                       const struct request *request)
{
    const struct request_text *prefix = &request->key;
    const struct request_text *after = &request->list.after;
    scan_end(scan);
    scan->request_id = request->id;
    scan->n_to_sort = key_table_count_unsorted(table);
    scan->names = alloc_zeroed((size_t)request->list.page_len, sizeof(struct scan_name *));
    if (name_compare(after->bytes, after->len, prefix->bytes, prefix->len) < 0) {
        scan_set_from(scan, prefix->bytes, prefix->len);
    } else {
        scan_set_from(scan, after->bytes, after->len);
        buf_append(&scan->from, "", 1); /* with a NUL, it is the first name that follows */
    }
}

void scan_end(struct scan *scan)
{
    while (scan->len > 0) {
        struct scan_name *name = scan->names[--scan->len];
        free(name->holder);
        free(name->silent_host);
        free(name);
    }
    free(scan->names);
    buf_deinit(&scan->from);
    *scan = (struct scan){0};
}

static void scan_add(struct scan *scan, const struct key *key)
{
    struct scan_name *name = alloc_bytes(sizeof(*name) + key->name_len);
    *name = (struct scan_name){.len = key->name_len};
    memcpy(name->bytes, key->name, key->name_len);
    scan->names[scan->len++] = name;
}

static bool scan_has_prefix(const struct key *key, const struct request_text *prefix)
{
    return key->name_len >= prefix->len && memcmp(key->name, prefix->bytes, prefix->len) == 0;
}

/* Collects keys for one turn. True: the page is complete. */
static bool scan_walk(struct scan *scan, const struct key_order *order,
                      const struct request *request, struct rights *rights)
{
    struct key_cursor cursor = key_order_seek(order, buf_bytes(&scan->from), scan->from.len);
    for (size_t n_visited = 0;; n_visited++) {
        const struct key *key = key_order_next(&cursor);
        if (key == NULL || !scan_has_prefix(key, &request->key)) {
            return true;
        }
        if (n_visited == SCAN_VISITED_MAX) {
            scan_set_from(scan, key->name, key->name_len);
            return false;
        }
        if (!rights_may_see(rights, key->name, key->name_len)) {
            struct rights_keys next = rights_next_keys(rights, key->name, key->name_len);
            if (next.text == NULL) {
                return true;
            }
            cursor = key_order_seek(order, next.text, next.len);
        } else if (scan_is_wanted(key)) {
            if (scan->len == (size_t)request->list.page_len) {
                scan->is_cut = true;
                return true;
            }
            scan_add(scan, key);
        }
    }
}

bool scan_continue(struct scan *scan, struct broker *broker, const struct request *request,
                   struct rights *rights)
{
    const struct key_table *table = broker_keys(broker);
    if (scan->request_id != request->id) {
        scan_begin(scan, table, request);
    }
    if (scan->n_to_sort > SCAN_SORTED_MAX) {
        key_table_sort(broker, SCAN_SORTED_MAX);
        scan->n_to_sort -= SCAN_SORTED_MAX;
        return false;
    }
    key_table_sort(broker, scan->n_to_sort);
    scan->n_to_sort = 0;
    if (!scan->is_complete) {
        scan->is_complete = scan_walk(scan, &table->sorted, request, rights);
    }
    return scan->is_complete;
}
