/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the claims of an ended session end in slices, and what other clients see meanwhile.
 * See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>
#include <stdio.h>

Suite *test_story_departure_suite(void);

enum { GONE = 7, MANY = 2000 };

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->held_per_session_max = MANY;
    story_settings(story)->locks_per_user_max = MANY;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

/* Only the passing of time ends claims, one in each step. */
static void set_up_slow(void)
{
    set_up();
    story_settings(story)->deadlines_max = 1;
    story_apply(story);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* The session acquires the keys g0, g1, ... with the story's first commands. */
static void hold(int n, struct ev_claim claim)
{
    for (int i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "g%d", i);
        story_claim(story, GONE, (uint64_t)i + 1, key, claim);
        story_answer(story, (uint64_t)i + 1, ANSWER_OURS);
    }
    story_skip(story);
}

static size_t n_held(void)
{
    return broker_count_held(story_broker(story), GONE);
}

/* --- the bounds ------------------------------------------------------------------------------- */

START_TEST(a_turn_ends_few_locks_however_many_events_it_has)
{
    hold(MANY / 2, CLAIM());
    story_gone(story, GONE);
    ck_assert_uint_eq(n_held(), MANY / 2 - 4);
    for (int i = 0; i < 100; i++) {
        story_hearing(story);
    }
    ck_assert_uint_eq(n_held(), MANY / 2 - 4 - DEADLINES_MAX);
    story_until(story, 0);
    ck_assert_uint_eq(story_stats(story)->leases_held, 0);
    ck_assert_uint_eq(story_stats(story)->abandoned, MANY / 2);
    ck_assert(!broker_has_departures(story_broker(story)));
}
END_TEST

START_TEST(a_user_at_its_limit_gets_a_lock_at_once)
{
    story_settings(story)->locks_per_user_max = 200;
    story_apply(story);
    hold(200, CLAIM());
    story_gone(story, GONE);
    for (uint64_t id = 1; id <= 200; id++) {
        story_claim(story, 100 + id, 1, "k", CLAIM());
    }
    ck_assert_uint_eq(story_stats(story)->claims_waiting, 200);
    story_skip(story);
    story_claim(story, 1, 1, "k", CLAIM());
    story_expect(story, "[   0] 1:1 refused k limit locks_per_user\n");
}
END_TEST

/* All sessions belong to one user. */
START_TEST(the_releases_delay_no_other_command)
{
    hold(100, CLAIM(.ttl_ms = 60000));
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 60000));
    story_answer(story, 101, ANSWER_OURS);
    story_claim(story, 1, 2, "b", CLAIM());
    story_answer(story, 102, ANSWER_OURS);
    story_gone(story, GONE);
    story_until(story, 400);
    story_unlock(story, 1, 3, "a", 0);
    story_claim(story, 1, 4, "g99", CLAIM());
    story_skip(story);
    for (uint64_t op_id = 103; op_id < 108; op_id++) {
        story_answer(story, op_id, ANSWER_OURS);
    }
    story_expect(story, "[ 400] forget value 1\n"
                        "[ 400] release g48 #151 value 49\n"
                        "[ 400] forget value 2\n"
                        "[ 400] renew b #152\n"
                        "[ 400] forget value 3\n"
                        "[ 400] release a #153 value 101\n"
                        "[ 400] forget value 4\n"
                        "[ 400] release g49 #154 value 50\n"
                        "[ 400] forget value 5\n"
                        "[ 400] release g99 #155 value 100\n"
                        "[ 400] lock g99 #156 ttl 1000 value 103\n");
}
END_TEST

/* --- between the slices ----------------------------------------------------------------------- */

START_TEST(a_try_gets_the_key_before_its_slice)
{
    hold(3, CLAIM());
    story_gone(story, GONE);
    story_claim(story, 1, 1, "g2", CLAIM(.wait_ms = 0));
    story_expect(story, "[   0] release g2 #4 value 3\n"
                        "[   0] lock g2 #5 ttl 1000 value 4 no queue\n"
                        "[   0] release g0 #6 value 1\n");
    ck_assert_uint_eq(n_held(), 1);
}
END_TEST

START_TEST(a_try_for_several_keys_gets_them_too)
{
    story_claim(story, GONE, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_gone(story, GONE);
    story_skip(story);
    story_claim_keys(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_expect(story, "[   0] 1:1 granted a, a fence 101 until 988\n");
}
END_TEST

START_TEST(the_key_passes_a_waiter_that_has_gone)
{
    hold(1, CLAIM());
    story_claim(story, 1, 1, "g0", CLAIM());
    story_claim(story, 2, 1, "g0", CLAIM());
    story_gone(story, GONE);
    story_gone(story, 1);
    story_until(story, 0);
    story_expect(story, "[   0] 2:1 granted g0 fence 101 until 988\n");
}
END_TEST

START_TEST(a_session_that_has_gone_gets_no_lock)
{
    hold(2, CLAIM());
    story_gone(story, GONE);
    story_claim(story, GONE, 9, "a", CLAIM());
    story_expect(story, "[   0] 7:9 refused a cancelled\n");
}
END_TEST

START_TEST(a_waiter_that_has_gone_is_not_refused)
{
    story_claim(story, GONE, 1, "a", CLAIM());
    story_claim(story, 1, 1, "a", CLAIM());
    story_gone(story, GONE);
    story_skip(story);
    story_stop(story);
    story_expect(story, "[   0] 1:1 refused a shutting_down\n");
}
END_TEST

/* The renewal of "a" is due before the first slice. */
START_TEST(orphans_make_room_while_other_deadlines_are_overdue)
{
    story_settings(story)->locks_per_user_max = 3;
    story_apply(story);
    hold(2, CLAIM(.ttl_ms = 60000));
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 3, ANSWER_OURS);
    story_sleep_until(story, 500);
    story_gone(story, GONE);
    story_claim(story, 1, 2, "b", CLAIM());
    ck_assert_uint_eq(story_stats(story)->claims_waiting, 1);
    story_skip(story);
}
END_TEST

START_TEST(orphans_do_not_count_against_their_rule)
{
    hold(3, CLAIM());
    struct ev_claim asked = CLAIM();
    asked.quota_id = 7;
    asked.quota_max = 1;
    story_claim(story, GONE, 4, "a", asked);
    story_claim(story, GONE, 5, "b", CLAIM());
    story_gone(story, GONE);
    story_claim(story, 1, 1, "c", asked);
    story_until(story, 0);
    ck_assert_uint_eq(story_stats(story)->claims_waiting, 1);
    story_skip(story);
    story_claim(story, 1, 2, "d", asked);
    story_expect(story, "[   0] 1:2 refused d limit max_locks\n");
}
END_TEST

START_TEST(a_lock_that_expires_before_its_slice_is_not_lost)
{
    hold(3, CLAIM(.max_hold_ms = 10));
    story_gone(story, GONE);
    story_sleep_until(story, 20);
    story_stop(story);
    ck_assert_uint_eq(stats_sum(story_stats(story)->lost), 0);
    ck_assert_uint_eq(story_stats(story)->abandoned, 3);
}
END_TEST

START_TEST(a_stop_waits_for_locks_that_would_outlive_it)
{
    story_lasts(story, GONE);
    hold(2, CLAIM());
    story_gone(story, GONE);
    story_stop(story);
    ck_assert(!broker_is_idle(story_broker(story)));
    story_until(story, 0);
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect_nothing_left(story);
}
END_TEST

Suite *test_story_departure_suite(void)
{
    Suite *suite = suite_create("story_departure");
    TCase *bounds = tcase_create("bounds"), *between = tcase_create("between");
    tcase_set_timeout(bounds, 600);
    tcase_add_checked_fixture(bounds, set_up, tear_down);
    tcase_add_test(bounds, a_turn_ends_few_locks_however_many_events_it_has);
    tcase_add_test(bounds, a_user_at_its_limit_gets_a_lock_at_once);
    tcase_add_test(bounds, the_releases_delay_no_other_command);
    suite_add_tcase(suite, bounds);
    tcase_add_checked_fixture(between, set_up_slow, tear_down);
    tcase_add_test(between, a_try_gets_the_key_before_its_slice);
    tcase_add_test(between, a_try_for_several_keys_gets_them_too);
    tcase_add_test(between, the_key_passes_a_waiter_that_has_gone);
    tcase_add_test(between, a_session_that_has_gone_gets_no_lock);
    tcase_add_test(between, a_waiter_that_has_gone_is_not_refused);
    tcase_add_test(between, orphans_make_room_while_other_deadlines_are_overdue);
    tcase_add_test(between, orphans_do_not_count_against_their_rule);
    tcase_add_test(between, a_lock_that_expires_before_its_slice_is_not_lost);
    tcase_add_test(between, a_stop_waits_for_locks_that_would_outlive_it);
    suite_add_tcase(suite, between);
    return suite;
}
