/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/lib/story_journal.h"

#include "daemon/base/alloc.h"
#include "daemon/core/effect.h"
#include "daemon/core/save/journal_record.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static void story_journal_drop(struct id_map *records, uint64_t id)
{
    struct buf *record = id_map_find(records, id);
    if (record != NULL) {
        id_map_remove(records, id);
        buf_deinit(record);
        free(record);
    }
}

static struct buf *story_journal_add(struct id_map *records, uint64_t id)
{
    struct buf *record = alloc_zeroed(1, sizeof(*record));
    id_map_add(records, id, record);
    return record;
}

void story_journal_write(struct story_journal *journal, const struct broker *broker,
                         const struct fx_journal *change)
{
    if (change->subject == SUBJECT_LEASE) {
        const struct lease *lease = journal_record_find_lease(broker, change);
        story_journal_drop(&journal->leases, change->id);
        if (lease != NULL) {
            journal_record_write_lease(lease, story_journal_add(&journal->leases, change->id));
        }
    } else if (change->subject == SUBJECT_GRANT) {
        const struct claim *grant = journal_record_find_grant(broker, change);
        story_journal_drop(&journal->grants, change->id);
        if (grant != NULL) {
            journal_record_write_grant(grant, story_journal_add(&journal->grants, change->id));
        }
    }
}

struct story_journal_writer {
    struct story_journal *journal;
    const struct broker *broker;
};

static void story_journal_write_listed(void *ctx, const struct fx_journal *change)
{
    const struct story_journal_writer *writer = ctx;
    story_journal_write(writer->journal, writer->broker, change);
}

static void story_journal_write_all(struct story_journal *journal, const struct broker *broker)
{
    journal_record_list(broker, story_journal_write_listed,
                        &(struct story_journal_writer){journal, broker});
}

static bool story_journal_is_same(const struct id_map *written, const struct id_map *wanted)
{
    const struct buf *record;
    for (size_t at = 0; (record = id_map_next(wanted, &at)) != NULL;) {
        const struct buf *other = id_map_find(written, id_map_last_id(wanted, at));
        if (other == NULL || other->len != record->len ||
            memcmp(buf_bytes(other), buf_bytes(record), record->len) != 0) {
            return false;
        }
    }
    return written->n_items == wanted->n_items;
}

void story_journal_check(const struct story_journal *journal, const struct broker *broker)
{
    struct story_journal wanted = {0};
    story_journal_write_all(&wanted, broker);
    if (!story_journal_is_same(&journal->leases, &wanted.leases)) {
        ck_abort_msg("the journal's record of a lease is out of date");
    }
    if (!story_journal_is_same(&journal->grants, &wanted.grants)) {
        ck_abort_msg("the journal's record of a grant is out of date");
    }
    story_journal_clear(&wanted);
}

/* Reads the records in the order of their ids, which are small in a story. */
static void story_journal_read(const struct id_map *records, struct journal_record_reader *reader,
                               bool (*read)(struct journal_record_reader *, struct record_input *))
{
    size_t n_left = records->n_items;
    for (uint64_t id = 1; n_left > 0; id++) {
        const struct buf *record = id_map_find(records, id);
        if (record != NULL) {
            struct record_input in = {.at = buf_bytes(record),
                                      .end = buf_bytes(record) + record->len};
            ck_assert(read(reader, &in));
            n_left--;
        }
    }
}

static bool story_journal_has_value(void *ctx, uint64_t lease_id)
{
    (void)ctx;
    (void)lease_id;
    return true;
}

void story_journal_take_over(struct story_journal *journal, struct broker *broker)
{
    struct journal_record_reader reader = {.broker = broker, .has_value = story_journal_has_value};
    story_journal_read(&journal->leases, &reader, journal_record_read_lease);
    story_journal_read(&journal->grants, &reader, journal_record_read_grant);
    journal_record_finish(&reader);
    story_journal_clear(journal);
    story_journal_write_all(journal, broker);
}

static void story_journal_drop_all(struct id_map *records)
{
    struct buf *record;
    for (size_t at = 0; (record = id_map_next(records, &at)) != NULL;) {
        buf_deinit(record);
        free(record);
    }
    id_map_deinit(records);
}

void story_journal_clear(struct story_journal *journal)
{
    story_journal_drop_all(&journal->leases);
    story_journal_drop_all(&journal->grants);
}
