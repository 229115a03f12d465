/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the journal's records of leases and grants: what a reader does with records
 * that are odd or incomplete. Stories test what the next run does with ordinary ones.
 */

#include "daemon/core/save/journal_record.h"
#include "daemon/core/save/key_record.h"
#include "daemon/core/state/key.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_journal_record_suite(void);

static struct story *story;
static const struct key *held;
static struct stats stats;
static struct user_set users = {.bytes_max = SIZE_MAX};
static struct journal_record_reader reader;
static struct buf record;
static uint64_t id_without_value;

static bool has_value(void *ctx, uint64_t lease_id)
{
    (void)ctx;
    return lease_id != id_without_value;
}

/* A session holds "a" as a reader. Another one waits for it, so the key has an attempt, too. */
static void set_up(void)
{
    story = story_new();
    story_sleep_until(story, INT64_C(365) * 24 * 3600 * 1000);
    story_link(story, LINK_UP, NULL);
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a", CLAIM(.limit = FOREVER));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 1, "a", CLAIM());
    held = broker_find(story_broker(story), "a", 1);
    ck_assert_ptr_nonnull(held->acquiring);
    reader.broker = broker_new(story_settings(story), &users, &stats);
    reader.has_value = has_value;
}

static void tear_down(void)
{
    id_map_deinit(&reader.unread);
    broker_free(reader.broker);
    story_free(story);
    buf_deinit(&record);
}

static struct record_input input(size_t len)
{
    return (struct record_input){.at = buf_bytes(&record), .end = buf_bytes(&record) + len};
}

START_TEST(a_lease_is_taken_over_once)
{
    journal_record_write_lease(held->lease, &record);
    for (int i = 0; i < 2; i++) {
        struct record_input in = input(record.len);
        ck_assert_int_eq(journal_record_read_lease(&reader, &in), i == 0);
    }
}
END_TEST

START_TEST(a_grant_needs_its_lease)
{
    journal_record_write_grant(held->grants, &record);
    struct record_input in = input(record.len);
    ck_assert(!journal_record_read_grant(&reader, &in));
    ck_assert_uint_eq(stats.keys, 0);
}
END_TEST

/* A later version can append members, such as the client's id of the request. */
START_TEST(bytes_after_a_record_are_ignored)
{
    journal_record_write_lease(held->lease, &record);
    record_write_bytes(&record, "later", 5);
    struct record_input in = input(record.len);
    ck_assert(journal_record_read_lease(&reader, &in));
    buf_clear(&record);
    journal_record_write_grant(held->grants, &record);
    record_write_bytes(&record, "later", 5);
    in = input(record.len);
    ck_assert(journal_record_read_grant(&reader, &in));
    journal_record_finish(&reader);
    ck_assert_int_eq(broker_find(reader.broker, "a", 1)->grants->fence, held->grants->fence);
}
END_TEST

/* --- version 1 -------------------------------------------------------------------------------- */

static void write_v1_key(void)
{
    record_write_int(&record, 0); /* the user */
    record_write_bytes(&record, "a", 1);
    record_write_int(&record, 0); /* it has no other holders */
    record_write_int(&record, 2);
    key_record_write_lease(held->lease, &record);
    key_record_write_lease(held->acquiring, &record);
    record_write_int(&record, 1);
    key_record_write_claim(held->grants, &record);
}

/* A writer of version 1 has left such a record if it was killed between two effects of one step. */
START_TEST(a_lease_without_a_value_is_left_out)
{
    write_v1_key();
    id_without_value = held->acquiring->id;
    struct record_input in = input(record.len);
    ck_assert(journal_record_read_v1_key(&reader, &in));
    journal_record_finish(&reader);
    const struct key *key = broker_find(reader.broker, "a", 1);
    ck_assert_uint_eq(key->n_grants, 1);
    ck_assert_ptr_null(key->releasing);
}
END_TEST

/* Wherever the record ends, the holder's lease is not released before the end that it knows. */
START_TEST(a_short_record_frees_no_key)
{
    write_v1_key();
    for (size_t len = 0; len < record.len; len++) {
        struct record_input in = input(len);
        ck_assert(!journal_record_read_v1_key(&reader, &in));
        journal_record_finish(&reader);
        const struct lease *lease = id_map_find(&reader.broker->leases, held->lease->id);
        ck_assert(lease == NULL ||
                  lease->release->believed_until_ms == held->lease->times.valid_until_ms);
        broker_free(reader.broker);
        reader.broker = broker_new(story_settings(story), &users, &stats);
    }
}
END_TEST

Suite *test_journal_record_suite(void)
{
    Suite *suite = suite_create("journal_record");
    TCase *tcase = tcase_create("journal_record");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_lease_is_taken_over_once);
    tcase_add_test(tcase, a_grant_needs_its_lease);
    tcase_add_test(tcase, bytes_after_a_record_are_ignored);
    tcase_add_test(tcase, a_lease_without_a_value_is_left_out);
    tcase_add_test(tcase, a_short_record_frees_no_key);
    suite_add_tcase(suite, tcase);
    return suite;
}
