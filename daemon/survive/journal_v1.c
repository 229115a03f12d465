/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Version 1 has one page for the head, and one page for each record. Records have names. A writer
 * that was killed can have left two records of one name, of which the newer one counts.
 */

#include "daemon/survive/journal_v1.h"

#include "daemon/base/table.h"
#include "daemon/survive/journal_head.h"

#include <assert.h>

enum { JOURNAL_V1_PAGE_LEN = 4096 };

struct journal_v1_page {
    uint64_t sum; /* of all that follows, as far as it is used; 0: the page is free */
    uint64_t seq; /* later records have larger numbers */
    uint32_t name_len, len;
    char bytes[JOURNAL_V1_PAGE_LEN - 24]; /* the name, then the record */
};
static_assert(sizeof(struct journal_v1_page) == JOURNAL_V1_PAGE_LEN, "it fills a page");

/* The newest record of a name. */
struct journal_v1_entry {
    const struct journal_v1_page *page;
    UT_hash_handle hh;
};

static bool journal_v1_is_whole(const struct journal_v1_page *page)
{
    if (page->sum == 0 || page->name_len > sizeof(page->bytes) ||
        page->len > sizeof(page->bytes) - page->name_len) {
        return false;
    }
    size_t len =
        offsetof(struct journal_v1_page, bytes) - sizeof(page->sum) + page->name_len + page->len;
    return page->sum == (XXH3_64bits_withSeed(&page->seq, len, JOURNAL_HEAD_SEED) | 1);
}

void journal_v1_each(const char *file, size_t len, void (*take)(void *ctx, struct record_input *in),
                     void *ctx)
{
    size_t n_pages = len / JOURNAL_V1_PAGE_LEN;
    struct journal_v1_entry *entries = alloc_zeroed(n_pages, sizeof(*entries));
    struct journal_v1_entry *by_name = NULL, *entry;
    for (size_t i = 1; i < n_pages; i++) {
        const struct journal_v1_page *page = (const void *)(file + i * JOURNAL_V1_PAGE_LEN);
        if (!journal_v1_is_whole(page)) {
            continue;
        }
        HASH_FIND(hh, by_name, page->bytes, page->name_len, entry);
        if (entry == NULL) {
            entries[i].page = page;
            HASH_ADD_KEYPTR(hh, by_name, page->bytes, page->name_len, &entries[i]);
        } else if (page->seq > entry->page->seq) {
            entry->page = page;
        }
    }
    for (entry = by_name; entry != NULL; entry = entry->hh.next) {
        const char *record = entry->page->bytes + entry->page->name_len;
        take(ctx, &(struct record_input){.at = record, .end = record + entry->page->len});
    }
    HASH_CLEAR(hh, by_name);
    free(entries);
}
