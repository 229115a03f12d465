/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the last locks of this host's clients as bytes.
 *
 *      page 7: record, record, record ...      page 8: record, record       <- the latest
 *
 *      record: its numbers, key, command
 */

#include "daemon/clients/history.h"

#include "daemon/base/record.h"
#include "daemon/base/table.h"

enum {
    HISTORY_COMMAND_MAX = 500, /* bytes; with the longest key, a record still fits into a page */
    HISTORY_NUMBERS_MAX = 100, /* bytes of a record beside its texts */
    HISTORY_RECORDS_MAX = HISTORY_PAGE_LEN / 8, /* in a page: each has 8 bytes or more */
};

struct history_page {
    uint64_t number;
    struct buf records;
    size_t n;
    bool is_saved;
    struct history_page *prev, *next;
};

static const struct record_field history_fields[] = {
    RECORD_FIELD(struct history_record, fence),   RECORD_FIELD(struct history_record, uid),
    RECORD_FIELD(struct history_record, pid),     RECORD_FIELD(struct history_record, ended_at_ms),
    RECORD_FIELD(struct history_record, held_ms), RECORD_FIELD(struct history_record, waited_ms),
    RECORD_FIELD(struct history_record, ending),  RECORD_FIELD(struct history_record, permits),
};

static struct history_page *history_new_page(uint64_t number)
{
    struct history_page *page = alloc_zeroed(1, sizeof(*page));
    page->number = number;
    buf_init(&page->records);
    return page;
}

static void history_drop_page(struct history *history, struct history_page *page)
{
    history->n -= page->n;
    DL_DELETE(history->pages, page);
    buf_deinit(&page->records);
    free(page);
}

/* Returns a page with room for so many bytes: the last one, or a new one. */
static struct history_page *history_page_for(struct history *history, size_t len)
{
    uint64_t number = 1;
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
    while (history->pages != page && history->n - history->pages->n >= n_max) {
        history_drop_page(history, history->pages);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

static void history_read(struct record_input *in, struct history_record *ret)
{
    *ret = (struct history_record){0};
    record_read(in, history_fields, RECORD_COUNT(history_fields), ret);
    ret->key = record_read_bytes(in, &ret->key_len);
    ret->command = record_read_bytes(in, &ret->command_len);
}

/* Finds the places where the records of a page begin. Returns how many there are. */
static size_t history_find_records(const struct history_page *page,
                                   const char *ret[HISTORY_RECORDS_MAX])
{
    struct record_input in = {.at = buf_bytes(&page->records)};
    struct history_record record;
    size_t n = 0;
    in.end = in.at + page->records.len;
    while (in.at < in.end && !in.is_bad && n < HISTORY_RECORDS_MAX) {
        ret[n++] = in.at;
        history_read(&in, &record);
    }
    return in.is_bad ? 0 : n;
}

void history_each(const struct history *history,
                  bool (*take)(void *ctx, const struct history_record *record), void *ctx)
{
    const struct history_page *page = history->pages != NULL ? history->pages->prev : NULL;
    const char *places[HISTORY_RECORDS_MAX];
    while (page != NULL) {
        const char *end = buf_bytes(&page->records) + page->records.len;
        for (size_t i = history_find_records(page, places); i > 0; i--) {
            struct record_input in = {.at = places[i - 1], .end = end};
            struct history_record record;
            history_read(&in, &record);
            if (!take(ctx, &record)) {
                return;
            }
        }
        page = page != history->pages ? page->prev : NULL;
    }
}

/* --- another run ------------------------------------------------------------------------------ */

bool history_is_changed(const struct history *history)
{
    return history->pages != NULL && !history->pages->prev->is_saved;
}

void history_save(struct history *history,
                  void (*save)(void *ctx, uint64_t page, const char *bytes, size_t len), void *ctx)
{
    if (!history_is_changed(history)) {
        return;
    }
    struct history_page *page = history->pages->prev;
    for (; history->saved_from < history->pages->number; history->saved_from++) {
        save(ctx, history->saved_from, NULL, 0);
    }
    while (!page->is_saved) {
        save(ctx, page->number, buf_bytes(&page->records), page->records.len);
        page->is_saved = true;
        page = page->prev; /* wraps from the first page to the last, which is saved */
    }
}

void history_restore(struct history *history, uint64_t number, const char *bytes, size_t len)
{
    const char *places[HISTORY_RECORDS_MAX];
    struct history_page *page = history_new_page(number), *next = history->pages;
    buf_append(&page->records, bytes, len);
    page->n = history_find_records(page, places);
    page->is_saved = true;
    history->n += page->n;
    while (next != NULL && next->number < number) {
        next = next->next;
    }
    DL_PREPEND_ELEM(history->pages, next, page);
    history->saved_from = history->pages->number;
}

void history_deinit(struct history *history)
{
    while (history->pages != NULL) {
        history_drop_page(history, history->pages);
    }
}
