/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The memory of the index of grants, and its tolerance of damaged records. test_story_named.c tests
 * the requests that use the index.
 */

#include "daemon/core/state/charge.h"
#include "daemon/core/state/grant_index.h"

#include <check.h>

Suite *test_grant_index_suite(void);

enum { N_READERS = 1000 };

static struct broker broker;
static struct key key;
static struct claim readers[N_READERS];

static void add_reader(int64_t fence)
{
    struct claim *reader = &readers[key.n_grants++];
    *reader = (struct claim){.key = &key, .fence = fence, .terms.limit = FOREVER};
    DL_APPEND(key.grants, reader);
    grant_index_add(&broker, reader);
}

static void remove_oldest_reader(void)
{
    struct claim *reader = key.grants;
    DL_DELETE(key.grants, reader);
    key.n_grants--;
    grant_index_remove(&broker, reader);
}

static void tear_down(void)
{
    while (key.grants != NULL) {
        remove_oldest_reader();
    }
    ck_assert_uint_eq(broker.grant_tables.n_items, 0);
    id_map_deinit(&broker.grant_tables);
}

static void expect_that_the_readers_pay(void)
{
    size_t n_bytes = key.n_grants * sizeof(struct claim);
    const struct id_map *table = id_map_find(&broker.grant_tables, (uintptr_t)&key);
    if (table != NULL) {
        n_bytes += sizeof(*table) + table->n_slots * sizeof(*table->slots);
    }
    ck_assert_uint_le(n_bytes, key.n_grants * charge_for_claim(&readers[0]));
}

START_TEST(the_charge_covers_a_table_that_grows_and_shrinks)
{
    for (int64_t fence = 1; fence <= N_READERS; fence++) {
        add_reader(fence);
        expect_that_the_readers_pay();
    }
    while (key.grants != NULL) {
        remove_oldest_reader();
        expect_that_the_readers_pay();
    }
}
END_TEST

START_TEST(a_grant_without_a_fence_does_not_disturb_the_others)
{
    enum { DAMAGED = N_READERS / 2 };
    for (int i = 0; i < N_READERS; i++) {
        add_reader(i == DAMAGED ? 0 : i + 1);
    }
    for (int i = 0; i < N_READERS; i++) {
        ck_assert_ptr_eq(grant_index_find(&broker, &key, i + 1), i == DAMAGED ? NULL : &readers[i]);
    }
}
END_TEST

Suite *test_grant_index_suite(void)
{
    Suite *suite = suite_create("grant_index");
    TCase *tcase = tcase_create("grant_index");
    tcase_add_checked_fixture(tcase, NULL, tear_down);
    tcase_add_test(tcase, the_charge_covers_a_table_that_grows_and_shrinks);
    tcase_add_test(tcase, a_grant_without_a_fence_does_not_disturb_the_others);
    suite_add_tcase(suite, tcase);
    return suite;
}
