/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the pauses between attempts to connect. Many are drawn, so that their random part shows.
 */

#include "daemon/redis/connection/backoff.h"

#include <check.h>

Suite *test_backoff_suite(void);

enum { MIN_MS = 1000, MAX_MS = 8000, N_DRAWN = 2000 };

/* Draws the n-th pause many times: all are between `low` and `high`, with some in each quarter of
 * that range. */
static void expect_spread(bool is_after_a_break, int n_before, int64_t low_ms, int64_t high_ms)
{
    int n_in_quarter[4] = {0};
    for (int i = 0; i < N_DRAWN; i++) {
        struct backoff backoff;
        backoff_init(&backoff, MIN_MS, MAX_MS);
        if (is_after_a_break) {
            backoff_set_broken(&backoff, MIN_MS);
        }
        for (int j = 0; j < n_before; j++) {
            (void)backoff_next(&backoff);
        }
        int64_t pause_ms = backoff_next(&backoff);
        ck_assert_int_ge(pause_ms, low_ms);
        ck_assert_int_le(pause_ms, high_ms);
        n_in_quarter[(pause_ms - low_ms) * 4 / (high_ms - low_ms + 1)]++;
    }
    for (int i = 0; i < 4; i++) {
        ck_assert_int_gt(n_in_quarter[i], N_DRAWN / 8);
    }
}

/* The first attempt after a break comes at a random moment within the shortest pause. */
START_TEST(the_first_try_is_spread)
{
    expect_spread(true, 0, 0, MIN_MS);
}
END_TEST

/* Then pauses double up to the longest, and a quarter of each is random. */
START_TEST(the_others_are_spread)
{
    static const int64_t pauses_ms[] = {1000, 2000, 4000, 8000, 8000, 8000};
    expect_spread(_i % 2 == 1, _i / 2 + _i % 2, pauses_ms[_i / 2] * 3 / 4, pauses_ms[_i / 2]);
}
END_TEST

/* A connection that lasts for less than the pause before it does not count: the pauses go on
 * growing. */
START_TEST(a_short_success_is_none)
{
    struct backoff backoff;
    backoff_init(&backoff, MIN_MS, MAX_MS);
    ck_assert(!backoff_is_short(&backoff));
    ck_assert_int_ge(backoff_next(&backoff), 750);
    backoff_set_broken(&backoff, 2 * MIN_MS - 1);
    ck_assert(!backoff_is_short(&backoff));
    ck_assert_int_ge(backoff_next(&backoff), 1500);
    backoff_set_broken(&backoff, 4 * MIN_MS);
    ck_assert(backoff_is_short(&backoff));
    ck_assert_int_le(backoff_next(&backoff), MIN_MS);
}
END_TEST

/* New bounds apply at once, however long the pauses were before. */
START_TEST(new_bounds_hold_at_once)
{
    struct backoff backoff;
    backoff_init(&backoff, MIN_MS, MAX_MS);
    backoff.min_ms = 1;
    backoff.max_ms = 10;
    ck_assert(backoff_is_short(&backoff));
    ck_assert_int_eq(backoff_next(&backoff), 1);
    ck_assert_int_le(backoff_next(&backoff), 2);
    for (int i = 0; i < 100; i++) {
        ck_assert_int_le(backoff_next(&backoff), 10);
    }
    backoff.min_ms = 100000;
    backoff.max_ms = 200000;
    ck_assert_int_ge(backoff_next(&backoff), 75000);
    backoff.min_ms = 1;
    backoff.max_ms = 10;
    backoff_set_broken(&backoff, 10);
    ck_assert_int_le(backoff_next(&backoff), 1);
}
END_TEST

Suite *test_backoff_suite(void)
{
    Suite *suite = suite_create("backoff");
    TCase *tcase = tcase_create("backoff");
    tcase_add_test(tcase, the_first_try_is_spread);
    tcase_add_loop_test(tcase, the_others_are_spread, 0, 12);
    tcase_add_test(tcase, a_short_success_is_none);
    tcase_add_test(tcase, new_bounds_hold_at_once);
    suite_add_tcase(suite, tcase);
    return suite;
}
