/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests both sides of a try for a key that another host has: the host that inquires
 * (core/turns/tries.h) and the host that responds (core/turns/inquiry.h). See
 * tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_tries_suite(void);

static struct story *story;

static void linger(int64_t linger_ms)
{
    story_settings(story)->linger_ms = linger_ms;
    story_apply(story);
}

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
    linger(5000);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* --- the host that tries ---------------------------------------------------------------------- */

/* Peer 1 tries "a", and so many daemons receive the inquiry of command 1. */
static void inquire(uint32_t n_daemons)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_answer_inquired(story, 1, n_daemons, false);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n");
}

/* It does not matter whether leases linger on this host. */
START_TEST(the_last_attempt_follows_the_response)
{
    linger(_i == 0 ? 0 : 5000);
    inquire(1);
    story_until(story, 249);
    story_response(story, "a", 1);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 249] lock a #2 ttl 1000 value 1 no queue quiet\n"
                        "[ 249] 1:1 granted a fence 100 until 1237\n");
}
END_TEST

START_TEST(a_held_key_is_refused_without_a_pause)
{
    inquire(1);
    story_response(story, "a", 1);
    story_answer_taken(story, 2, 5000);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1 no queue quiet\n"
                        "[   0] 1:1 refused a held remaining 5000\n"
                        "[   0] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_lost_response_costs_half_of_the_timeout)
{
    inquire(1);
    story_until(story, 251);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 250] lock a #2 ttl 1000 value 1 no queue quiet\n"
                        "[ 251] 1:1 granted a fence 100 until 1238\n");
}
END_TEST

START_TEST(all_daemons_must_respond)
{
    inquire(2);
    story_response(story, "a", 1);
    story_until(story, 100);
    story_response(story, "a", 1);
    story_expect(story, "[ 100] lock a #2 ttl 1000 value 1 no queue quiet\n");
}
END_TEST

START_TEST(a_response_can_overtake_the_answer_of_redis)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_response(story, "a", 1);
    story_until(story, 3);
    story_answer_inquired(story, 1, 1, false);
    story_until(story, 4);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   3] lock a #2 ttl 1000 value 1 no queue quiet\n");
}
END_TEST

START_TEST(a_lease_without_a_mark_gets_its_time_beside_a_response)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_until(story, 3);
    story_answer_inquired(story, 1, 1, true);
    story_response(story, "a", 1);
    story_until(story, 20);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[  11] lock a #2 ttl 1000 value 1 no queue quiet\n");
}
END_TEST

/* The key might have been unlocked after the first response, and before the second try. */
START_TEST(each_try_waits_for_its_own_response)
{
    inquire(1);
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0));
    story_answer_inquired(story, 2, 1, false);
    story_until(story, 10);
    story_response(story, "a", 1);
    story_answer_taken(story, 3, 5000);
    story_until(story, 20);
    story_response(story, "a", 2);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1 no queue\n"
                        "[  10] lock a #3 ttl 1000 value 1 no queue quiet\n"
                        "[  10] 1:1 refused a held remaining 5000\n"
                        "[  20] lock a #4 ttl 1000 value 1 no queue quiet\n"
                        "[  20] 2:2 granted a fence 100 until 1008\n");
}
END_TEST

START_TEST(an_attempt_that_is_older_than_a_try_does_not_refuse_it)
{
    linger(0);
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_until(story, 10);
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0));
    story_answer_taken(story, 1, 5000);
    story_until(story, 11);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[  10] 1:1 refused a held remaining 5000\n"
                        "[  10] lock a #2 ttl 1000 value 1 no queue\n"
                        "[  11] 2:2 granted a fence 100 until 998\n");
}
END_TEST

START_TEST(the_attempt_of_a_later_claim_does_not_refuse_a_try)
{
    inquire(1);
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer_queued(story, 2, 1);
    story_until(story, 50);
    story_offered(story, "a");
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1 quiet\n"
                        "[  50] lock a #3 ttl 1000 value 1 quiet\n"
                        "[  50] 1:1 granted a fence 100 until 1038\n");
}
END_TEST

START_TEST(a_new_connection_does_not_end_the_wait)
{
    inquire(1);
    story_link(story, LINK_CONNECTING, NULL);
    story_link(story, LINK_UP, NULL);
    story_answer_taken(story, 2, 5000);
    story_until(story, 250);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1 no queue quiet\n"
                        "[ 250] lock a #3 ttl 1000 value 1 no queue quiet\n");
}
END_TEST

START_TEST(a_try_does_not_wait_behind_a_claim_that_waits)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0));
    story_answer_queued(story, 1, 1);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 2:2 refused a held remaining 5000\n");
}
END_TEST

START_TEST(tries_for_permits_wait_together)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 3));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 3, .wait_ms = 0));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 3, .wait_ms = 0));
    story_answer_inquired(story, 2, 1, false);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2 limit 3 permits 2\n"
                        "[   0] renew a #3 limit 3 permits 3\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] 3:3 granted a fence 102 until 988\n");
}
END_TEST

/* --- the host that has the key ---------------------------------------------------------------- */

/* Peer 1 holds "a". */
static void hold(struct ev_claim claim)
{
    story_claim(story, 1, 1, "a", claim);
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

static void let_linger(void)
{
    hold(CLAIM());
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] 1:2 unlocked a after 0\n");
}

START_TEST(a_holder_keeps_its_key_and_the_response_is_immediate)
{
    static const int64_t limits[] = {0, FOREVER, 2};
    hold(CLAIM(.limit = limits[_i]));
    story_inquiry(story, "a", 7);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] respond a to inquiry 7\n"
                        "[   0] 1:2 unlocked a after 0\n");
}
END_TEST

START_TEST(an_unknown_key_gets_a_response)
{
    story_inquiry(story, "a", 7);
    story_expect(story, "[   0] respond a to inquiry 7\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(responses_follow_the_confirmed_release)
{
    let_linger();
    story_inquiry(story, "a", 7);
    story_until(story, 50);
    story_inquiry(story, "a", 8);
    story_until(story, 99);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[  99] forget value 1\n"
                        "[  99] respond a to inquiry 7\n"
                        "[  99] respond a to inquiry 8\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(the_response_follows_the_release_of_spare_permits)
{
    hold(CLAIM(.limit = 3, .permits = 3));
    story_unlock(story, 1, 2, "a", 0);
    story_claim(story, 2, 3, "a", CLAIM(.limit = 3));
    story_skip(story);
    story_inquiry(story, "a", 7);
    story_until(story, 10);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[  10] respond a to inquiry 7\n");
}
END_TEST

START_TEST(a_lease_that_nobody_wants_any_more_is_released_first)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_gone(story, 1);
    story_skip(story);
    story_inquiry(story, "a", 7);
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] forget value 1\n"
                        "[   0] respond a to inquiry 7\n");
}
END_TEST

START_TEST(an_inquiry_is_dropped_if_redis_does_not_confirm)
{
    let_linger();
    story_inquiry(story, "a", 7);
    story_until(story, 500);
    story_skip(story);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 500] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* Its value tells other hosts that they need not wait for a response. */
START_TEST(a_lease_from_before_lingering_was_allowed_does_not_linger)
{
    linger(0);
    hold(CLAIM());
    linger(5000);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] release a #2 value 1\n");
}
END_TEST

Suite *test_story_tries_suite(void)
{
    Suite *suite = suite_create("story_tries");
    TCase *tcase = tcase_create("tries");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, the_last_attempt_follows_the_response, 0, 2);
    tcase_add_test(tcase, a_held_key_is_refused_without_a_pause);
    tcase_add_test(tcase, a_lost_response_costs_half_of_the_timeout);
    tcase_add_test(tcase, all_daemons_must_respond);
    tcase_add_test(tcase, a_response_can_overtake_the_answer_of_redis);
    tcase_add_test(tcase, a_lease_without_a_mark_gets_its_time_beside_a_response);
    tcase_add_test(tcase, each_try_waits_for_its_own_response);
    tcase_add_test(tcase, an_attempt_that_is_older_than_a_try_does_not_refuse_it);
    tcase_add_test(tcase, the_attempt_of_a_later_claim_does_not_refuse_a_try);
    tcase_add_test(tcase, a_new_connection_does_not_end_the_wait);
    tcase_add_test(tcase, a_try_does_not_wait_behind_a_claim_that_waits);
    tcase_add_test(tcase, tries_for_permits_wait_together);
    tcase_add_loop_test(tcase, a_holder_keeps_its_key_and_the_response_is_immediate, 0, 3);
    tcase_add_test(tcase, an_unknown_key_gets_a_response);
    tcase_add_test(tcase, responses_follow_the_confirmed_release);
    tcase_add_test(tcase, the_response_follows_the_release_of_spare_permits);
    tcase_add_test(tcase, a_lease_that_nobody_wants_any_more_is_released_first);
    tcase_add_test(tcase, an_inquiry_is_dropped_if_redis_does_not_confirm);
    tcase_add_test(tcase, a_lease_from_before_lingering_was_allowed_does_not_linger);
    suite_add_tcase(suite, tcase);
    return suite;
}
