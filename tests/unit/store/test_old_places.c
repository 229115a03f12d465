/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which places in queues the store removes when it reports in a recovery. Redis is a fake;
 * tests/system/recovery/test_recovery.c shows the effect on a real queue.
 */

#include "tests/lib/fixtures/store_stage.h"

Suite *test_old_places_suite(void);

enum { LEASE = 1, RECOVERY = 1000 };

/* Carries out the effect, and waits until Redis has answered it with this reply. */
static void exchange(const struct effect *effect, const char *reply)
{
    store_stage.reply = reply;
    store_carry_out(store_stage.store, effect);
    store_stage_until_seen(store_stage.n_seen + 1);
}

/* A `limit` of 0 is an exclusive lock. A lease that renews has one permit so far. */
static void send_command(enum effect_kind kind, int64_t limit, int64_t n_permits, const char *reply)
{
    struct effect effect = {.kind = kind};
    effect.command = (struct fx_command){
        .lease_id = LEASE,
        .op_id = (uint64_t)store_stage.n_seen + 1,
        .key = "k",
        .key_len = 1,
        .ttl_ms = 30000,
        .limit = limit,
        .n_permits = n_permits,
        .n_more = kind == FX_RENEW ? n_permits - 1 : 0,
        .fence_count = kind == FX_ACQUIRE,
        .may_queue = kind != FX_RELEASE,
    };
    exchange(&effect, reply);
}

static void join_and_leave(void)
{
    send_command(FX_ACQUIRE, 0, 1, "taken queued=1");
    send_command(FX_RELEASE, 0, 0, "taken");
}

/* Returns how many places were removed before the report. The answer to the report is not used. */
static int report(int64_t recovery)
{
    const struct effect effect = {
        .kind = FX_ROLL_CALL,
        .roll_call = {.route_id = ROUTE_ID_MIN, .version = "1", .reported = recovery},
    };
    store_stage.n_removals = 0;
    exchange(&effect, "-BUSY no\r\n");
    return store_stage.n_removals;
}

START_TEST(a_place_is_removed_once_in_each_recovery)
{
    join_and_leave();
    ck_assert_int_eq(report(RECOVERY), 1);
    ck_assert_int_eq(report(RECOVERY), 0);
    ck_assert_int_eq(report(RECOVERY + 1), 1);
}
END_TEST

START_TEST(a_place_is_remembered_longer_than_its_lease)
{
    join_and_leave();
    store_stage_order(FX_FORGET, LEASE, 0);
    ck_assert_int_eq(report(RECOVERY), 1);
}
END_TEST

START_TEST(a_clone_does_not_remove_the_place_of_its_twin)
{
    join_and_leave();
    store_rename(store_stage.store, "fedcba98-7654-3210-fedc-ba9876543210");
    ck_assert_int_eq(report(RECOVERY), 0);
}
END_TEST

START_TEST(a_lease_with_too_few_permits_keeps_its_place_until_its_release)
{
    send_command(FX_ACQUIRE, 5, 3, "ours fence=7 permits=1 queued=1");
    send_command(FX_RENEW, 5, 3, "ours permits=1 queued=1");
    ck_assert_int_eq(report(RECOVERY), 0);
    send_command(FX_RELEASE, 5, 0, "ours");
    ck_assert_int_eq(report(RECOVERY + 1), 1);
}
END_TEST

START_TEST(a_renewal_that_waits_for_more_permits_has_a_place)
{
    send_command(FX_ACQUIRE, 5, 1, "ours fence=7 permits=1");
    send_command(FX_RENEW, 5, 3, "ours permits=1 queued=1");
    send_command(FX_RELEASE, 5, 0, "ours");
    ck_assert_int_eq(report(RECOVERY), 1);
}
END_TEST

START_TEST(a_grant_has_a_place_only_if_it_is_partial)
{
    bool is_partial = _i == 1;
    send_command(FX_ACQUIRE, 5, 3,
                 is_partial ? "ours fence=7 permits=1" : "ours fence=7 permits=3");
    send_command(FX_RELEASE, 5, 0, "ours");
    ck_assert_int_eq(report(RECOVERY), is_partial);
}
END_TEST

Suite *test_old_places_suite(void)
{
    Suite *suite = suite_create("old places");
    TCase *tcase = tcase_create("fake");
    tcase_add_checked_fixture(tcase, store_stage_open_fake, store_stage_close);
    tcase_add_test(tcase, a_place_is_removed_once_in_each_recovery);
    tcase_add_test(tcase, a_place_is_remembered_longer_than_its_lease);
    tcase_add_test(tcase, a_clone_does_not_remove_the_place_of_its_twin);
    tcase_add_test(tcase, a_lease_with_too_few_permits_keeps_its_place_until_its_release);
    tcase_add_test(tcase, a_renewal_that_waits_for_more_permits_has_a_place);
    tcase_add_loop_test(tcase, a_grant_has_a_place_only_if_it_is_partial, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
