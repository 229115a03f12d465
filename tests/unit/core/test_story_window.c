/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the window of daemon/core/recovery/window.h: which leases widen it, when it narrows, and
 * for how long a renewal counts while a replica confirms nothing. See tests/lib/fixtures/story.h
 * for how to read a trace.
 */

#include "daemon/core/broker.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_window_suite(void);

enum { DEFAULT_MS = 30000, MINUTE_MS = 60000, LONG_MS = 300000 };

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = DEFAULT_MS;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

static int64_t window_ms(void)
{
    return story_broker(story)->routes[0]->recovery.secured_window_ms;
}

static void hold(int64_t ttl_ms, int64_t limit)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = ttl_ms, .limit = limit));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

START_TEST(test_the_window_after_a_lease)
{
    static const struct {
        int64_t default_ms, pause_ms, split_ms, ttl_ms, window_ms;
    } rows[] = {
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 0, 1000, 30000},
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 0, 120000, 150000},
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 0, 120001, 30000},
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 0, 86400000, 30000},
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 5000, 30000, 35000},
        {DEFAULT_MS, FAILOVER_PAUSE_AUTO, 5000, 32000, 45000},
        {LONG_MS, FAILOVER_PAUSE_AUTO, 0, LONG_MS, LONG_MS},
        {DEFAULT_MS, 7000, 5000, MINUTE_MS, 12000},
    };
    story_settings(story)->ttl_ms = rows[_i].default_ms;
    story_settings(story)->failover_pause_ms = rows[_i].pause_ms;
    story_settings(story)->split_ms = rows[_i].split_ms;
    story_apply(story);
    hold(rows[_i].ttl_ms, 0);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
    ck_assert_int_eq(window_ms(), rows[_i].window_ms);
}
END_TEST

START_TEST(test_the_window_ends_with_the_setting_that_asked_for_it)
{
    story_settings(story)->failover_pause_ms = 86400000;
    story_apply(story);
    ck_assert_int_eq(window_ms(), 86400000);
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_apply(story);
    ck_assert_int_eq(window_ms(), DEFAULT_MS);
}
END_TEST

START_TEST(test_a_long_lease_is_no_part_of_the_next_window)
{
    hold(MINUTE_MS * 2 + 1, 0);
    story_settings(story)->ttl_ms = DEFAULT_MS + 1000;
    story_apply(story);
    ck_assert_int_eq(window_ms(), DEFAULT_MS + 1000);
}
END_TEST

/* The roll call in flight has the former window, so its answer says nothing about the wider one. */
START_TEST(test_a_lease_waits_for_the_roll_call_with_its_window)
{
    story_hold_roll_call(story);
    story_hearing(story);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = MINUTE_MS));
    story_dead_replica(story, true);
    story_answer_roll_call(story);
    story_expect(story, "");
}
END_TEST

/* The request for a has one retry, which is due after a second. */
START_TEST(test_a_wider_window_uses_up_no_retry)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 1000, .retry_max = 1));
    story_answer_taken(story, 1, 5000);
    story_skip(story);
    story_claim(story, 2, 2, "b", CLAIM(.ttl_ms = MINUTE_MS));
    story_answer_taken(story, 2, 5000);
    story_answer_taken(story, 3, 5000);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1\n"
                        "[   0] lock b #3 ttl 60000 value 2\n");
}
END_TEST

START_TEST(test_a_wider_window_waits_for_the_replica)
{
    story_dead_replica(story, true);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = MINUTE_MS));
    story_until(story, 250);
    story_expect(story, "");
    story_dead_replica(story, false);
    story_until(story, 300);
    story_expect(story, "[ 300] lock a #1 ttl 60000 value 1\n");
}
END_TEST

START_TEST(test_a_slow_replica_stops_new_locks_for_a_minute_at_most)
{
    story_dead_replica(story, true);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = MINUTE_MS));
    story_until(story, MINUTE_MS);
    story_expect(story, "[60000] lock a #1 ttl 60000 value 1\n");
}
END_TEST

START_TEST(test_a_default_lock_does_not_wait_for_the_replica)
{
    story_dead_replica(story, true);
    story_hearing(story);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = DEFAULT_MS));
    story_expect(story, "[   0] lock a #1 ttl 30000 value 1\n");
}
END_TEST

START_TEST(test_a_refresh_waits_for_a_wider_window)
{
    hold(DEFAULT_MS, 0);
    story_hold_roll_call(story);
    story_refresh(story, 1, 2, "a", 0, MINUTE_MS);
    story_expect(story, "");
    story_answer_roll_call(story);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2\n"
                        "[   0] 1:2 refreshed a ttl 60000 until 59398\n");
}
END_TEST

/* The holder keeps its lock, but each renewal counts only for the window that the replica has. */
START_TEST(test_a_lease_is_renewed_while_its_window_is_unconfirmed)
{
    hold(DEFAULT_MS, 0);
    story_dead_replica(story, true);
    story_refresh(story, 1, 2, "a", 0, MINUTE_MS);
    story_until(story, 9300); /* the regular renewal is sent at 9210 */
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 30000);
    story_expect(story, "[27210] 1 at_risk a fence 100 lost at 38758\n");
}
END_TEST

START_TEST(test_an_unconfirmed_renewal_counts_for_the_window)
{
    hold(LONG_MS, 0);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 290000);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_answer_unconfirmed(story, 2);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 310000);
    story_expect(story, "[290000] 1 safe a fence 100 until 319698\n"
                        "[308000] 1 at_risk a fence 100 lost at 319548\n");
}
END_TEST

/* The wait for the replica outlasts the short lease, and would fill the room for commands. */
START_TEST(test_a_wait_for_the_replica_costs_no_lock)
{
    hold(300, 0);
    story_refresh(story, 1, 0, "a", 0, LONG_MS);
    story_skip(story);
    story_answer_interim(story, 2);
    ck_assert_uint_eq(story_broker(story)->routes[0]->n_under_way, 0);
    story_until(story, 400);
    story_expect(story, "");
}
END_TEST

/* The master has executed the shorter renewal, which therefore cannot overtake the longer one. */
START_TEST(test_a_shorter_renewal_that_waits_for_the_replica_limits_no_refresh)
{
    hold(2 * LONG_MS, 0);
    story_refresh(story, 1, 0, "a", 0, LONG_MS);
    story_answer_interim(story, 2);
    story_until(story, 9300); /* the renewal is given up, and repeated */
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_refresh(story, 1, 2, "a", 0, 2 * LONG_MS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[9300] renew a #4\n"
                        "[9300] 1:2 refreshed a ttl 600000 until 603298\n");
}
END_TEST

START_TEST(test_an_unconfirmed_refresh_is_refused)
{
    hold(DEFAULT_MS, 0);
    story_refresh(story, 1, 2, "a", 0, LONG_MS);
    story_answer_unconfirmed(story, 2);
    story_expect(story, "[   0] renew a #2\n"
                        "[   0] 1:2 refused a unavailable (no replica has it)\n");
}
END_TEST

/* The new holder would share the long validity, which the replica has for one permit only. */
START_TEST(test_an_unconfirmed_renewal_adds_no_permit)
{
    hold(LONG_MS, 3);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 3));
    story_skip(story);
    story_answer_unconfirmed(story, 2);
    story_expect(story, "");
}
END_TEST

/* Key a is valid for the window only, which is far less than the request has asked for. */
START_TEST(test_several_keys_wait_for_a_confirmed_renewal)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.ttl_ms = LONG_MS));
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, LONG_MS);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 290000);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    story_answer_unconfirmed(story, 3);
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 299300);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story,
                 "[290000] renew a #3\n"
                 "[290000] lock b #4 ttl 300000 value 2\n"
                 "[299220] renew a #5\n"
                 "[299300] 1:1 granted a, a fence 100 until 596218, b fence 164 until 586998\n");
}
END_TEST

/* A daemon that was replaced during a recovery has no secured window, so key a is restored for the
 * default ttl only. */
START_TEST(test_several_keys_do_not_wait_for_a_regular_renewal)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.ttl_ms = MINUTE_MS));
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, MINUTE_MS);
    story_broker(story)->routes[0]->recovery.secured_window_ms = 0;
    story_forget(story);
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_all_set(story);
    story_expect(story, "[   0] renew a #4\n"
                        "[   0] lock b #5 ttl 60000 value 2\n");
}
END_TEST

/* Redis loses its data and recovers while the answer waits for the replica. */
START_TEST(test_a_lease_from_before_a_recovery_is_not_granted)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = LONG_MS));
    story_forget(story);
    story_all_set(story);
    story_answer(story, 1, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 0);
}
END_TEST

/* The restored lease of b is renewed while the long lease of a delays the report, but never beyond
 * the time for which the recovery waits for this daemon. */
START_TEST(test_a_slow_restore_costs_no_other_lock)
{
    static const struct {
        int64_t ttl_ms;
        const char *trace;
    } rows[] = {{3000, "[ 756] renew b #5\n"}, {DEFAULT_MS, ""}};
    story_settings(story)->redis_timeout_ms = 20000;
    story_apply(story);
    hold(LONG_MS, 0);
    story_claim(story, 2, 2, "b", CLAIM(.ttl_ms = rows[_i].ttl_ms));
    story_answer(story, 2, ANSWER_OURS);
    story_forget(story);
    story_answer(story, 4, ANSWER_OURS);
    story_skip(story);
    story_until(story, rows[_i].ttl_ms / 3);
    story_expect(story, rows[_i].trace);
}
END_TEST

static enum recovery_state recovery_state(void)
{
    return story_broker(story)->routes[0]->recovery.state;
}

/* A silent replica would delay the report, and the renewals that wait for it, by up to a second. */
START_TEST(test_the_report_does_not_wait_for_the_replica)
{
    hold(LONG_MS, 0);
    story_forget(story);
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_answer_interim(story, 2);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
}
END_TEST

START_TEST(test_the_restoring_does_not_wait_for_the_replica)
{
    hold(LONG_MS, 0);
    story_refresh(story, 1, 0, "a", 0, 0);
    story_answer_interim(story, 2);
    story_skip(story);
    story_forget(story);
    story_expect(story, "[   0] renew a #3 restore\n");
}
END_TEST

/* Redis loses data again while the final answer to the first restoring waits for the replica. */
START_TEST(test_an_earlier_restoring_does_not_count_for_the_next_recovery)
{
    hold(LONG_MS, 0);
    story_forget(story);
    story_until(story, 500); /* the first command has timed out, and is repeated */
    story_answer(story, 2, ANSWER_OURS);
    story_all_set(story);
    story_forget(story);
    if (_i == 0) {
        story_answer(story, 3, ANSWER_OURS);
    } else {
        story_answer_doubt(story, 3); /* the first recovery was over when the command arrived */
    }
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_answer(story, 4, ANSWER_OURS);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
}
END_TEST

START_TEST(test_a_failed_restoring_does_not_wait_for_the_replica)
{
    hold(LONG_MS, 0);
    story_forget(story);
    story_answer_taken_interim(story, 2);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
    ck_assert_uint_eq(story_stats(story)->leases_held, 0);
}
END_TEST

/* The long renewal is lost with the data, and the lease is restored for the ttl that the holder has
 * asked for since. */
START_TEST(test_a_renewal_from_before_the_recovery_does_not_count)
{
    bool is_executed_before = _i == 1, is_executed_after = _i == 2;
    hold(DEFAULT_MS, 0);
    story_until(story, 50); /* so that the renewal would extend the lease */
    story_refresh(story, 1, 0, "a", 0, LONG_MS);
    if (is_executed_before) {
        story_answer_interim(story, 2);
    }
    story_refresh(story, 1, 0, "a", 0, DEFAULT_MS);
    story_until(story, 100);
    story_forget(story);
    const struct lease *lease = story_broker(story)->keys.all->lease;
    int64_t valid_until_ms = lease->times.valid_until_ms;
    if (is_executed_after) {
        story_answer_interim(story, 2);
    }
    story_answer(story, 2, ANSWER_OURS);
    ck_assert_int_eq(lease->times.valid_until_ms, valid_until_ms);
}
END_TEST

/* After a failover, another daemon can use the old master for five more seconds. */
START_TEST(test_a_lease_near_its_end_waits_for_the_recovery)
{
    static const struct {
        int64_t failover_at_ms;
        bool ends; /* all daemons have moved to the new master */
        const char *trace;
    } rows[] = {
        {24000, false, ""},
        {26000, true, ""},
        {26000, false, "[29548] 1 lost a fence 100 (expired)\n[29698] forget value 1\n"},
    };
    story_settings(story)->split_ms = 5000;
    story_settings(story)->redis_timeout_ms = 5000;
    story_apply(story);
    hold(DEFAULT_MS, 0);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, rows[_i].failover_at_ms);
    story_forget(story);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 2, ANSWER_OURS);
    if (rows[_i].ends) {
        story_all_set(story);
        story_answer(story, 3, ANSWER_OURS);
    }
    story_until(story, 29000);
    story_skip(story);
    story_until(story, 30000);
    story_expect(story, rows[_i].trace);
}
END_TEST

/* --- narrowing -------------------------------------------------------------------------------- */

enum {
    WIDE_TTL_MS = 2 * MINUTE_MS,
    WIDE_MS = 150000,
    /* The time from the last use of a ttl until the window has narrowed. */
    NARROWING_MS_MIN = 10 * MINUTE_MS,
    NARROWING_MS_MAX = 16 * MINUTE_MS,
};

static uint64_t last_command_id(void)
{
    return story_broker(story)->last_command_id;
}

static void lock_and_unlock(int64_t ttl_ms)
{
    story_claim(story, 2, 1, "b", CLAIM(.ttl_ms = ttl_ms));
    story_answer(story, last_command_id(), ANSWER_OURS);
    story_unlock(story, 2, 2, "b", 0);
    story_answer(story, last_command_id(), ANSWER_OURS);
    story_skip(story);
}

/* Lets time pass, and confirms each renewal of the only lease. */
static void renew_until(int64_t at_ms)
{
    const struct lease *lease = story_broker(story)->keys.all->lease;
    while (lease->times.renew_at_ms <= at_ms) {
        story_until(story, lease->times.renew_at_ms);
        if (lease->ttl_ms > WIDE_TTL_MS) {
            story_answer_interim(story, last_command_id());
            story_answer_confirmed(story, last_command_id());
        } else {
            story_answer(story, last_command_id(), ANSWER_OURS);
        }
    }
    story_until(story, at_ms);
}

START_TEST(test_the_window_narrows_after_its_last_use)
{
    int64_t used_at_ms = (int64_t)_i * MINUTE_MS;
    story_until(story, used_at_ms);
    lock_and_unlock(WIDE_TTL_MS);
    story_until(story, used_at_ms + NARROWING_MS_MIN);
    ck_assert_int_eq(window_ms(), WIDE_MS);
    story_until(story, used_at_ms + NARROWING_MS_MAX);
    ck_assert_int_eq(window_ms(), DEFAULT_MS);
}
END_TEST

START_TEST(test_the_window_narrows_to_what_a_held_lease_needs)
{
    static const struct {
        int64_t ttl_ms, window_ms;
    } rows[] = {{WIDE_TTL_MS, WIDE_MS}, {100000, 125000}, {WIDE_TTL_MS + 1, DEFAULT_MS}};
    hold(WIDE_TTL_MS, 0);
    story_refresh(story, 1, 2, "a", 0, rows[_i].ttl_ms);
    story_answer(story, 2, ANSWER_OURS);
    renew_until(NARROWING_MS_MAX);
    ck_assert_int_eq(window_ms(), rows[_i].window_ms);
}
END_TEST

START_TEST(test_a_recurring_ttl_keeps_its_window)
{
    lock_and_unlock(WIDE_TTL_MS);
    for (int64_t at_ms = 0; at_ms < 120 * MINUTE_MS; at_ms += NARROWING_MS_MIN) {
        story_until(story, at_ms);
        ck_assert_int_eq(window_ms(), at_ms < NARROWING_MS_MAX ? WIDE_MS : 50000);
        lock_and_unlock(40000);
    }
}
END_TEST

START_TEST(test_a_fixed_window_does_not_narrow)
{
    story_settings(story)->failover_pause_ms = MINUTE_MS;
    story_apply(story);
    story_until(story, NARROWING_MS_MAX);
    ck_assert_int_eq(window_ms(), MINUTE_MS);
}
END_TEST

/* Ten default ttls are far less than the validity of the lock. */
START_TEST(test_the_window_outlasts_a_lease_without_renewals)
{
    story_settings(story)->ttl_ms = 1000;
    story_apply(story);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = WIDE_TTL_MS, .auto_refresh = false));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, WIDE_TTL_MS);
    ck_assert_int_eq(window_ms(), WIDE_MS);
}
END_TEST

START_TEST(test_no_unconfirmed_renewal_outlasts_the_narrowed_window)
{
    hold(WIDE_TTL_MS + 1, 0);
    lock_and_unlock(WIDE_TTL_MS);
    renew_until(NARROWING_MS_MIN + 2 * MINUTE_MS);
    const struct broker *broker = story_broker(story);
    const struct lease *lease = broker->keys.all->lease;
    while (window_ms() == WIDE_MS) {
        ck_assert_int_lt(broker->now_ms, NARROWING_MS_MAX);
        story_until(story, lease->times.renew_at_ms);
        story_answer_unconfirmed(story, last_command_id());
    }
    ck_assert_int_le(lease->times.valid_until_ms, broker->now_ms + DEFAULT_MS);
}
END_TEST

START_TEST(test_only_the_widening_waits_for_the_replica)
{
    lock_and_unlock(WIDE_TTL_MS);
    story_dead_replica(story, true);
    for (int64_t at_ms = 0; at_ms < NARROWING_MS_MAX; at_ms += 1000) {
        story_until(story, at_ms);
        ck_assert_int_eq(recovery_state(), RECOVERY_OPEN);
    }
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = WIDE_TTL_MS));
    ck_assert_int_eq(recovery_state(), RECOVERY_CONFIRMING);
    story_expect(story, "");
}
END_TEST

/* Otherwise the second master would cover a lease whose slot can move to the first. */
START_TEST(test_the_window_also_narrows_at_a_master_that_is_down)
{
    story_routes(story, "z");
    story_link_2(story, LINK_UP, NULL);
    lock_and_unlock(WIDE_TTL_MS);
    story_link_2(story, LINK_DOWN, "connection refused");
    story_until(story, NARROWING_MS_MAX);
    story_link_2(story, LINK_UP, NULL);
    ck_assert_int_eq(window_ms(), DEFAULT_MS);
    ck_assert_int_eq(story_broker(story)->routes[1]->recovery.secured_window_ms, DEFAULT_MS);
}
END_TEST

/* The next run does not know which ttls the holders of the last run were granted. */
START_TEST(test_an_inherited_window_narrows_after_the_restart)
{
    story_lasts(story, 1);
    story_until(story, NARROWING_MS_MAX);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = WIDE_TTL_MS));
    story_answer(story, 1, ANSWER_OURS);
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_gone(story, 1);
    story_answer(story, last_command_id(), ANSWER_OURS);
    story_until(story, NARROWING_MS_MAX + NARROWING_MS_MIN);
    ck_assert_int_ge(window_ms(), WIDE_TTL_MS);
    story_until(story, 2 * NARROWING_MS_MAX);
    ck_assert_int_eq(window_ms(), DEFAULT_MS);
}
END_TEST

Suite *test_story_window_suite(void)
{
    Suite *suite = suite_create("story_window");
    TCase *tcase = tcase_create("window");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_the_window_after_a_lease, 0, 8);
    tcase_add_test(tcase, test_the_window_ends_with_the_setting_that_asked_for_it);
    tcase_add_test(tcase, test_a_long_lease_is_no_part_of_the_next_window);
    tcase_add_test(tcase, test_a_lease_waits_for_the_roll_call_with_its_window);
    tcase_add_test(tcase, test_a_wider_window_uses_up_no_retry);
    tcase_add_test(tcase, test_a_wider_window_waits_for_the_replica);
    tcase_add_test(tcase, test_a_slow_replica_stops_new_locks_for_a_minute_at_most);
    tcase_add_test(tcase, test_a_default_lock_does_not_wait_for_the_replica);
    tcase_add_test(tcase, test_a_refresh_waits_for_a_wider_window);
    tcase_add_test(tcase, test_a_lease_is_renewed_while_its_window_is_unconfirmed);
    tcase_add_test(tcase, test_an_unconfirmed_renewal_counts_for_the_window);
    tcase_add_test(tcase, test_a_wait_for_the_replica_costs_no_lock);
    tcase_add_test(tcase, test_a_shorter_renewal_that_waits_for_the_replica_limits_no_refresh);
    tcase_add_test(tcase, test_an_unconfirmed_refresh_is_refused);
    tcase_add_test(tcase, test_an_unconfirmed_renewal_adds_no_permit);
    tcase_add_test(tcase, test_several_keys_wait_for_a_confirmed_renewal);
    tcase_add_test(tcase, test_several_keys_do_not_wait_for_a_regular_renewal);
    tcase_add_test(tcase, test_a_lease_from_before_a_recovery_is_not_granted);
    tcase_add_loop_test(tcase, test_a_slow_restore_costs_no_other_lock, 0, 2);
    tcase_add_test(tcase, test_a_failed_restoring_does_not_wait_for_the_replica);
    tcase_add_loop_test(tcase, test_a_renewal_from_before_the_recovery_does_not_count, 0, 3);
    tcase_add_test(tcase, test_the_report_does_not_wait_for_the_replica);
    tcase_add_test(tcase, test_the_restoring_does_not_wait_for_the_replica);
    tcase_add_loop_test(tcase, test_an_earlier_restoring_does_not_count_for_the_next_recovery, 0,
                        2);
    tcase_add_loop_test(tcase, test_a_lease_near_its_end_waits_for_the_recovery, 0, 3);
    tcase_add_loop_test(tcase, test_the_window_narrows_after_its_last_use, 0, 6);
    tcase_add_loop_test(tcase, test_the_window_narrows_to_what_a_held_lease_needs, 0, 3);
    tcase_add_test(tcase, test_a_recurring_ttl_keeps_its_window);
    tcase_add_test(tcase, test_a_fixed_window_does_not_narrow);
    tcase_add_test(tcase, test_the_window_outlasts_a_lease_without_renewals);
    tcase_add_test(tcase, test_no_unconfirmed_renewal_outlasts_the_narrowed_window);
    tcase_add_test(tcase, test_only_the_widening_waits_for_the_replica);
    tcase_add_test(tcase, test_the_window_also_narrows_at_a_master_that_is_down);
    tcase_add_test(tcase, test_an_inherited_window_narrows_after_the_restart);
    suite_add_tcase(suite, tcase);
    return suite;
}
