/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the table from number to pointer, compared with a plain array.
 */

#include "daemon/base/id_map.h"

#include "tests/sim/dice.h"

#include <check.h>
#include <stdbool.h>

Suite *test_id_map_suite(void);

enum { IDS_MAX = 5000 };

static char things[IDS_MAX + 1]; /* each is where it is */

static void expect_these(const struct id_map *id_map, const bool *are_in)
{
    size_t n = 0, n_seen = 0;
    for (uint64_t id = 1; id <= IDS_MAX; id++) {
        ck_assert_ptr_eq(id_map_find(id_map, id), are_in[id] ? &things[id] : NULL);
        n += are_in[id];
    }
    for (size_t at = 0; id_map_next(id_map, &at) != NULL;) {
        n_seen++;
    }
    ck_assert_uint_eq(id_map->n_items, n);
    ck_assert_uint_eq(n_seen, n);
}

START_TEST(what_was_added_is_found)
{
    struct dice dice = {.state = (uint64_t)_i};
    struct id_map id_map = {0};
    static bool are_in[IDS_MAX + 1];
    for (int round = 0; round < 20; round++) {
        /* It fills up, and empties. */
        int n_per_1000 = round % 2 == 0 ? 900 : 100;
        for (int i = 0; i < IDS_MAX; i++) {
            uint64_t id = (uint64_t)dice_between(&dice, 1, IDS_MAX);
            bool is_wanted = dice_chance(&dice, n_per_1000);
            if (is_wanted && !are_in[id]) {
                id_map_add(&id_map, id, &things[id]);
            } else if (!is_wanted) {
                ck_assert_ptr_eq(id_map_remove(&id_map, id), are_in[id] ? &things[id] : NULL);
            }
            are_in[id] = is_wanted;
        }
        expect_these(&id_map, are_in);
    }
    id_map_deinit(&id_map);
}
END_TEST

START_TEST(setting_adds_or_replaces)
{
    struct id_map id_map = {0};
    id_map_set(&id_map, 7, &things[1]);
    ck_assert_ptr_eq(id_map_find(&id_map, 7), &things[1]);
    id_map_set(&id_map, 7, &things[2]);
    ck_assert_ptr_eq(id_map_find(&id_map, 7), &things[2]);
    ck_assert_uint_eq(id_map.n_items, 1);
    id_map_deinit(&id_map);
}
END_TEST

START_TEST(memory_is_given_back)
{
    struct id_map id_map = {0};
    id_map_reserve(&id_map, IDS_MAX);
    size_t n_slots = id_map.n_slots;
    for (uint64_t id = 1; id <= IDS_MAX; id++) {
        id_map_add(&id_map, id, things);
    }
    ck_assert_uint_eq(id_map.n_slots, n_slots);
    for (uint64_t id = IDS_MAX; id > 0; id--) {
        id_map_remove(&id_map, id);
    }
    ck_assert_ptr_null(id_map.slots);
    ck_assert_ptr_null(id_map_find(&id_map, 1));
}
END_TEST

Suite *test_id_map_suite(void)
{
    Suite *suite = suite_create("id_map");
    TCase *tcase = tcase_create("id_map");
    tcase_add_loop_test(tcase, what_was_added_is_found, 0, 5);
    tcase_add_test(tcase, setting_adds_or_replaces);
    tcase_add_test(tcase, memory_is_given_back);
    suite_add_tcase(suite, tcase);
    return suite;
}
