/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests when the loop stays awake after a reply, in virtual time.
 */

#include "daemon/clients/socket/busy_poll.h"

#include <check.h>

Suite *test_busy_poll_suite(void);

enum { N_REQUESTS = 10000, SLOW_US = 10 * BUSY_POLL_US };

static const char clients[2];
static struct busy_poll poll;
static int64_t now_us;

static void begin(void)
{
    poll = (struct busy_poll){0};
    now_us = 0;
}

/* So many clients ask in turns, each pause_us after the last reply. Returns for how many µs the
 * loop has polled. */
static int serve(int n_requests, int n_clients, int pause_us)
{
    int polled_us = 0;
    for (int i = 0; i < n_requests; i++) {
        busy_poll_replied(&poll, &clients[i % n_clients], now_us);
        for (int waited_us = 0; waited_us < pause_us; waited_us++) {
            polled_us += busy_poll_goes_on(&poll, now_us++);
        }
        busy_poll_asked(&poll, &clients[(i + 1) % n_clients]);
        ck_assert(!busy_poll_goes_on(&poll, now_us));
    }
    return polled_us;
}

START_TEST(test_a_quick_client_finds_the_loop_awake)
{
    ck_assert_int_eq(serve(N_REQUESTS, 1, BUSY_POLL_US), N_REQUESTS * BUSY_POLL_US);
}
END_TEST

/* A client that unlocks at once, and locks again much later. */
START_TEST(test_one_poll_in_vain_skips_nothing)
{
    for (int i = 0; i < 10; i++) {
        ck_assert_int_eq(serve(1, 1, SLOW_US), BUSY_POLL_US);
        ck_assert_int_eq(serve(1, 1, 10), 10);
    }
}
END_TEST

START_TEST(test_a_slow_client_costs_little)
{
    ck_assert_int_lt(serve(N_REQUESTS, 1, SLOW_US), N_REQUESTS * BUSY_POLL_US / 100);
}
END_TEST

START_TEST(test_clients_in_turns_cost_little)
{
    ck_assert_int_lt(serve(N_REQUESTS, 2, BUSY_POLL_US), N_REQUESTS * BUSY_POLL_US / 100);
}
END_TEST

START_TEST(test_polling_begins_again)
{
    (void)serve(N_REQUESTS, 1, SLOW_US);
    (void)serve(BUSY_POLL_SKIPS_MAX, 1, 10);
    ck_assert_int_eq(serve(100, 1, 10), 100 * 10);
}
END_TEST

/* Notices go on, and nobody asks. */
START_TEST(test_more_output_does_not_lengthen_a_poll)
{
    busy_poll_replied(&poll, &clients[0], 0);
    busy_poll_replied(&poll, &clients[0], BUSY_POLL_US - 1);
    ck_assert(!busy_poll_goes_on(&poll, BUSY_POLL_US));
}
END_TEST

Suite *test_busy_poll_suite(void)
{
    Suite *suite = suite_create("busy_poll");
    TCase *tcase = tcase_create("busy_poll");
    tcase_add_checked_fixture(tcase, begin, NULL);
    tcase_add_test(tcase, test_a_quick_client_finds_the_loop_awake);
    tcase_add_test(tcase, test_one_poll_in_vain_skips_nothing);
    tcase_add_test(tcase, test_a_slow_client_costs_little);
    tcase_add_test(tcase, test_clients_in_turns_cost_little);
    tcase_add_test(tcase, test_polling_begins_again);
    tcase_add_test(tcase, test_more_output_does_not_lengthen_a_poll);
    suite_add_tcase(suite, tcase);
    return suite;
}
