/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the last locks of this host's clients as bytes.
 *
 *      page 7: record, record, record ...      page 8: record, record       <- the latest
 *
 *      record: its numbers, key, command
 *
 * The latest records enter the index only when somebody searches, or when there are many of them.
 * So with the default size of the history, most records never enter it.
 */

#include "daemon/clients/history/history.h"

#include "daemon/base/record.h"
#include "daemon/base/table.h"

#include <assert.h>

enum {
    HISTORY_COMMAND_MAX = 500,    /* bytes; with the longest key, a record still fits into a page */
    HISTORY_NUMBERS_MAX = 120,    /* bytes of a record beside its texts */
    HISTORY_UNINDEXED_MAX = 2000, /* records; a search indexes them in less than a millisecond */
};

/* A record's number is made of its page's number and its offset, and must not overflow. */
#define HISTORY_PAGE_NUMBER_MAX (UINT64_MAX / HISTORY_PAGE_LEN / 2)

struct history_page {
    uint64_t number;
    struct buf records; /* its bytes never move: the index points to them */
    size_t n;
    size_t indexed_len; /* the records in this many bytes are in the index */
    bool is_saved;
    struct history_page *prev, *next;
};

static const struct record_field history_fields[] = {
    RECORD_FIELD(struct history_record, fence),
    RECORD_FIELD(struct history_record, uid),
    RECORD_FIELD(struct history_record, pid),
    RECORD_FIELD(struct history_record, ended_at_ms),
    RECORD_FIELD(struct history_record, held_ms),
    RECORD_FIELD(struct history_record, waited_ms),
    RECORD_FIELD(struct history_record, ending),
    RECORD_FIELD(struct history_record, permits),
    RECORD_FIELD(struct history_record, exit_status.is_known),
    RECORD_FIELD(struct history_record, exit_status.code),
};

/* --- records ---------------------------------------------------------------------------------- */

/* False: the bytes do not begin with a whole record. */
static bool history_read(struct record_input *in, struct history_record *ret)
{
    *ret = (struct history_record){0};
    record_read(in, history_fields, RECORD_COUNT(history_fields), ret);
    ret->key = record_read_bytes(in, &ret->key_len);
    ret->command = record_read_bytes(in, &ret->command_len);
    return !in->is_bad;
}

/* The number of records in the bytes of a page; 0 if the page is damaged. */
static size_t history_count_records(const char *bytes, size_t len)
{
    struct record_input in = {.at = bytes, .end = bytes + len};
    struct history_record record;
    size_t n = 0;
    while (in.at < in.end && history_read(&in, &record)) {
        n++;
    }
    return in.is_bad || len > HISTORY_PAGE_LEN ? 0 : n;
}

/* Describes the record with which the bytes begin. */
static struct history_candidate history_describe(uint64_t number, const char *bytes, size_t len)
{
    struct record_input in = {.at = bytes, .end = bytes + len};
    struct history_record record;
    bool is_whole = history_read(&in, &record);
    assert(is_whole);
    struct history_entry entry = {
        .number = number,
        .bytes = bytes,
        .len = (uint16_t)(in.at - bytes),
        .key_at = (uint16_t)(record.key - bytes),
        .key_len = (uint16_t)record.key_len,
    };
    return (struct history_candidate){
        .entry = entry,
        .uid = record.uid,
        .command = record.command,
        .command_len = record.command_len,
    };
}

/* Describes the record that begins at this offset in the page. */
static struct history_candidate history_describe_at(const struct history_page *page, size_t at)
{
    return history_describe(page->number * HISTORY_PAGE_LEN + at, buf_bytes(&page->records) + at,
                            page->records.len - at);
}

/* --- pages ------------------------------------------------------------------------------------ */

static struct history_page *history_new_page(uint64_t number)
{
    struct history_page *page = alloc_zeroed(1, sizeof(*page));
    page->number = number;
    buf_init(&page->records);
    (void)buf_reserve(&page->records, HISTORY_PAGE_LEN);
    return page;
}

/* Adds to the index those records of the page that it lacks. */
static void history_index_page(struct history *history, struct history_page *page)
{
    while (page->indexed_len < page->records.len) {
        struct history_entry entry = history_describe_at(page, page->indexed_len).entry;
        history_index_add(&history->index, &entry);
        page->indexed_len += entry.len;
        history->n_unindexed--;
    }
}

/* Indexes the oldest pages, until the index lacks at most `n_left` records. */
static void history_catch_up(struct history *history, size_t n_left)
{
    while (history->n_unindexed > n_left) {
        history_index_page(history, history->unindexed);
        history->unindexed = history->unindexed->next;
    }
}

static void history_archive_oldest(struct history *history, size_t n_archived_max)
{
    const struct history_page *page = history->pages;
    for (size_t at = 0; at < page->records.len;) {
        struct history_candidate record = history_describe_at(page, at);
        history_archive_add(&history->archive, &record, n_archived_max);
        at += record.entry.len;
    }
}

static void history_drop_oldest(struct history *history)
{
    struct history_page *page = history->pages;
    size_t n_indexed = 0;
    for (size_t at = 0; at < page->indexed_len; n_indexed++) {
        struct history_entry entry = history_describe_at(page, at).entry;
        history_index_remove(&history->index, &entry);
        at += entry.len;
    }
    history->n -= page->n;
    history->n_unindexed -= page->n - n_indexed;
    if (history->unindexed == page) {
        history->unindexed = page->next;
    }
    history->restored = NULL;
    DL_DELETE(history->pages, page);
    buf_deinit(&page->records);
    free(page);
}

/* Returns a page with room for so many bytes: the last one, or a new one. */
static struct history_page *history_page_for(struct history *history, size_t len)
{
    uint64_t number = history->archive.latest / HISTORY_PAGE_LEN + 1;
    if (history->pages != NULL) {
        struct history_page *last = history->pages->prev;
        if (last->records.len + len <= HISTORY_PAGE_LEN) {
            return last;
        }
        number = last->number + 1;
    }
    struct history_page *page = history_new_page(number);
    DL_APPEND(history->pages, page);
    return page;
}

void history_add(struct history *history, const struct history_record *record, size_t n_max)
{
    size_t command_len =
        record->command_len < HISTORY_COMMAND_MAX ? record->command_len : HISTORY_COMMAND_MAX;
    struct history_page *page =
        history_page_for(history, HISTORY_NUMBERS_MAX + record->key_len + command_len);
    record_write(&page->records, history_fields, RECORD_COUNT(history_fields), record);
    record_write_bytes(&page->records, record->key, record->key_len);
    record_write_bytes(&page->records, record->command, command_len);
    page->is_saved = false;
    page->n++;
    history->n++;
    history->n_unindexed++;
    if (history->unindexed == NULL) {
        history->unindexed = page;
    }
    while (history->pages != page && history->n - history->pages->n >= n_max) {
        history_archive_oldest(history, (n_max + 1) / 2);
        history_drop_oldest(history);
    }
    history_catch_up(history, HISTORY_UNINDEXED_MAX);
}

/* --- searching -------------------------------------------------------------------------------- */

void history_want(struct history *history, struct history_search *search, const char *key,
                  size_t key_len, bool is_prefix)
{
    history_catch_up(history, /* n_left= */ 0);
    history_search_add(search, &history->index, key, key_len, is_prefix);
    history_search_add(search, &history->archive.index, key, key_len, is_prefix);
}

bool history_next(struct history_search *search, struct history_record *ret)
{
    const struct history_entry *entry = history_search_next(search);
    if (entry == NULL) {
        return false;
    }
    struct record_input in = {.at = entry->bytes, .end = entry->bytes + entry->len};
    return history_read(&in, ret);
}

int64_t history_complete_since(const struct history *history, int64_t started_at_ms)
{
    const struct history_page *page = history->pages;
    while (page != NULL && page->n == 0) {
        page = page->next; /* it was damaged */
    }
    if (page == NULL) {
        return started_at_ms;
    }
    struct history_record oldest;
    const char *bytes = buf_bytes(&page->records);
    struct record_input in = {.at = bytes, .end = bytes + page->records.len};
    bool is_whole = history_read(&in, &oldest);
    assert(is_whole);
    bool has_dropped_pages = page->number > 1;
    if (has_dropped_pages || oldest.ended_at_ms < started_at_ms) {
        return oldest.ended_at_ms;
    }
    return started_at_ms;
}

/* --- another run ------------------------------------------------------------------------------ */

bool history_is_changed(const struct history *history)
{
    return history->pages != NULL && !history->pages->prev->is_saved;
}

void history_save(struct history *history, history_save_fn save, void *ctx)
{
    if (!history_is_changed(history)) {
        return;
    }
    struct history_page *page = history->pages->prev;
    if (history->saved_from == 0) {
        history->saved_from = history->pages->number;
    }
    for (; history->saved_from < history->pages->number; history->saved_from++) {
        save(ctx, history->saved_from, NULL, 0);
    }
    while (!page->is_saved) {
        save(ctx, page->number, buf_bytes(&page->records), page->records.len);
        page->is_saved = true;
        page = page->prev; /* wraps from the first page to the last, which is saved */
    }
}

/* The first page whose number is at least this one, or NULL. Pages mostly come in runs of rising
 * numbers, so the search begins at the page that was restored last. */
static struct history_page *history_find_page(const struct history *history, uint64_t number)
{
    struct history_page *page = history->restored != NULL ? history->restored : history->pages;
    while (page != history->pages && page->number > number) {
        page = page->prev;
    }
    while (page != NULL && page->number < number) {
        page = page->next;
    }
    return page;
}

/* A damaged page is kept without records, so that history_save() drops it in its turn. */
void history_restore(struct history *history, uint64_t number, const char *bytes, size_t len)
{
    struct history_page *next = history_find_page(history, number);
    if (number > HISTORY_PAGE_NUMBER_MAX || (next != NULL && next->number == number)) {
        return;
    }
    struct history_page *page = history_new_page(number);
    page->n = history_count_records(bytes, len);
    if (page->n > 0) {
        buf_append(&page->records, bytes, len);
    }
    page->is_saved = true;
    DL_PREPEND_ELEM(history->pages, next, page);
    history->n += page->n;
    history->n_unindexed += page->n;
    history_index_page(history, page);
    history->restored = page;
    history->saved_from = history->pages->number;
}

bool history_restore_archived(struct history *history, uint64_t number, const char *bytes,
                              size_t len)
{
    if (history_count_records(bytes, len) != 1) {
        return false;
    }
    struct history_candidate record = history_describe(number, bytes, len);
    history_archive_restore(&history->archive, &record);
    return true;
}

void history_deinit(struct history *history)
{
    history_archive_deinit(&history->archive);
    while (history->pages != NULL) {
        history_drop_oldest(history);
    }
}
