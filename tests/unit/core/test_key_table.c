/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the table of keys, compared with a plain array.
 */

#include "daemon/core/state/key_table.h"

#include "tests/sim/dice.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_key_table_suite(void);

enum { KEYS_MAX = 2000, NAME_CAP = 8 };

/* The names are numbers, so many begin with another name. */
static struct key *key_numbered(int number)
{
    struct key *key = alloc_zeroed(1, sizeof(*key) + NAME_CAP);
    key->name_len = (uint16_t)snprintf(key->name, NAME_CAP, "%d", number);
    return key;
}

/* added_at: when each key was added; 0: it is not in the table. */
static void expect_these(const struct key_table *table, struct key **keys, const int *added_at)
{
    size_t n = 0, n_listed = 0;
    int last_at = 0;
    for (int i = 0; i < KEYS_MAX; i++) {
        ck_assert_ptr_eq(key_table_find(table, keys[i]->name, keys[i]->name_len),
                         added_at[i] != 0 ? keys[i] : NULL);
        n += added_at[i] != 0;
    }
    for (const struct key *key = table->all; key != NULL; key = key->next, n_listed++) {
        int at = added_at[strtol(key->name, NULL, 10)];
        ck_assert_int_gt(at, last_at);
        last_at = at;
    }
    ck_assert_uint_eq(table->n_keys, n);
    ck_assert_uint_eq(n_listed, n);
    ck_assert_uint_ge(2 * table->n_buckets, n);
}

START_TEST(keys_are_found_and_keep_their_order)
{
    struct dice dice = {.state = (uint64_t)_i};
    struct key_table table = {0};
    static struct key *keys[KEYS_MAX];
    static int added_at[KEYS_MAX];
    for (int i = 0; i < KEYS_MAX; i++) {
        keys[i] = key_numbered(i);
    }
    for (int step = 1; step <= 10 * KEYS_MAX; step++) {
        int64_t i = dice_between(&dice, 0, KEYS_MAX - 1);
        /* It fills up, and empties. */
        bool is_wanted = dice_chance(&dice, step / KEYS_MAX % 2 == 0 ? 900 : 100);
        if (is_wanted && added_at[i] == 0) {
            key_table_add(&table, keys[i]);
            added_at[i] = step;
        } else if (!is_wanted && added_at[i] != 0) {
            key_table_remove(&table, keys[i]);
            added_at[i] = 0;
        }
        if (step % KEYS_MAX == 0) {
            expect_these(&table, keys, added_at);
        }
    }
    for (int i = 0; i < KEYS_MAX; i++) {
        if (added_at[i] != 0) {
            key_table_remove(&table, keys[i]);
        }
        free(keys[i]);
        added_at[i] = 0;
    }
    ck_assert_ptr_null(table.buckets);
    ck_assert_ptr_null(key_table_find(&table, "1", 1));
}
END_TEST

Suite *test_key_table_suite(void)
{
    Suite *suite = suite_create("key_table");
    TCase *tcase = tcase_create("key_table");
    tcase_add_loop_test(tcase, keys_are_found_and_keep_their_order, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite;
}
