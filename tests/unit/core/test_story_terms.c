/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core with requests on special terms: a single attempt, an error at once if Redis is
 * away, other hosts' lingering leases, and a wait behind a local holder first. See
 * tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_terms_suite(void);

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

static void linger(int64_t linger_ms)
{
    story_settings(story)->linger_ms = linger_ms;
    story_apply(story);
}

/* Peer 1 holds "a", with a lease of a second. */
static void hold(void)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
}

/* --- without Redis ---------------------------------------------------------------------------- */

START_TEST(what_is_passed_on_is_unlocked_though_redis_is_away)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_link(story, LINK_DOWN, "gone");
    story_until(story, 10);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[  10] 1:3 unlocked a after 10\n"
                        "[  10] 2:2 granted a fence 101 until 988\n");
}
END_TEST

START_TEST(an_unlock_that_nobody_takes_over_is_not_confirmed_without_redis)
{
    hold();
    story_skip(story);
    story_link(story, LINK_DOWN, "gone");
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] 1:3 refused a unavailable (gone)\n");
}
END_TEST

/* They would wait for its renewal, but Redis is known to be away. */
START_TEST(who_is_hasty_does_not_wait_for_an_idle_lease_at_risk)
{
    linger(5000);
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_link(story, LINK_DOWN, "gone");
    story_until(story, 700);
    story_skip(story);
    story_claim(story, 2, 3, "a", CLAIM(.fail_fast = true));
    story_claim(story, 2, 4, "a", CLAIM(.wait_ms = 0));
    story_claim(story, 2, 5, "a", CLAIM());
    story_claim(story, 3, 6, "a", CLAIM(.fail_fast = true));
    story_expect(story, "[ 700] 2:3 refused a unavailable (gone)\n"
                        "[ 700] 2:4 refused a unavailable (gone)\n"
                        "[ 700] 3:6 refused a unavailable (gone)\n");
}
END_TEST

START_TEST(who_is_hasty_hears_that_the_renewal_failed)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 5000, .fail_fast = true));
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 1);
    story_expect(story, "[   0] 2:2 refused a unavailable (it says no)\n"
                        "[   0] release a #3 value 1\n");
}
END_TEST

/* The warning belongs to the holder, not to the lease: the next holder is warned, too. */
START_TEST(the_next_holder_is_warned_as_well)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 650);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 1250);
    story_expect(story, "[ 650] 2:2 granted a fence 101 until 1583\n"
                        "[ 858] renew a #5\n"
                        "[1024] renew a #6\n"
                        "[1190] renew a #7\n"
                        "[1195] 2 at_risk a fence 101 lost at 1576\n");
}
END_TEST

/* --- tries ------------------------------------------------------------------------------------ */

START_TEST(a_try_elsewhere_ends_the_lingering)
{
    linger(5000);
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
    story_tried(story, "a");
    story_expect(story, "[   0] release a #2 value 1\n");
}
END_TEST

START_TEST(a_try_elsewhere_does_not_end_a_turn)
{
    linger(5000);
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_tried(story, "a");
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] 1:3 unlocked a after 0\n"
                        "[   0] 2:2 granted a fence 101 until 988\n");
}
END_TEST

/* A key that only lingers on another host is given back because of the attempt, and is free for the
 * next one. */
START_TEST(a_try_is_made_again_where_leases_linger)
{
    linger(5000);
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_until(story, 3);
    story_answer_told(story, 1);
    story_until(story, 12);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[  11] lock a #2 ttl 1000 value 1 no queue\n"
                        "[  12] 1:1 granted a fence 100 until 999\n");
}
END_TEST

START_TEST(a_try_is_made_again_only_once)
{
    linger(5000);
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_answer_told(story, 1);
    story_until(story, 3);
    story_answer_told(story, 2);
    story_until(story, 100);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   2] lock a #2 ttl 1000 value 1 no queue\n"
                        "[   3] 1:1 refused a held remaining 5000\n"
                        "[   3] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_try_is_made_once_where_nothing_lingers)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_answer_told(story, 1);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   0] 1:1 refused a held remaining 5000\n"
                        "[   0] forget value 1\n");
}
END_TEST

/* --- behind a local holder -------------------------------------------------------------------- */

/* This request has had no attempt yet. The one that would put it into the queue is repeated until
 * Redis replies. */
START_TEST(who_waited_here_queues_as_soon_as_redis_can)
{
    hold();
    story_recalled(story, "a");
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000, .retry_max = 0));
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 3, ANSWER_TRANSIENT);
    story_until(story, 60);
    story_answer(story, 4, ANSWER_TRANSIENT);
    story_until(story, 200);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n"
                        "[   0] forget value 1\n"
                        "[  50] lock a #4 ttl 1000 value 2\n"
                        "[ 160] lock a #5 ttl 1000 value 2\n"
                        "[ 200] 2:2 granted a fence 164 until 1148\n");
}
END_TEST

START_TEST(who_waited_here_and_got_no_answer_asks_again_soon)
{
    hold();
    story_recalled(story, "a");
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000, .retry_max = 0));
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_until(story, 600);
    story_expect(story, "[ 550] lock a #4 ttl 1000 value 2\n");
}
END_TEST

Suite *test_story_terms_suite(void)
{
    Suite *suite = suite_create("story_terms");
    TCase *tcase = tcase_create("terms");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, what_is_passed_on_is_unlocked_though_redis_is_away);
    tcase_add_test(tcase, an_unlock_that_nobody_takes_over_is_not_confirmed_without_redis);
    tcase_add_test(tcase, who_is_hasty_does_not_wait_for_an_idle_lease_at_risk);
    tcase_add_test(tcase, who_is_hasty_hears_that_the_renewal_failed);
    tcase_add_test(tcase, the_next_holder_is_warned_as_well);
    tcase_add_test(tcase, a_try_elsewhere_ends_the_lingering);
    tcase_add_test(tcase, a_try_elsewhere_does_not_end_a_turn);
    tcase_add_test(tcase, a_try_is_made_again_where_leases_linger);
    tcase_add_test(tcase, a_try_is_made_again_only_once);
    tcase_add_test(tcase, a_try_is_made_once_where_nothing_lingers);
    tcase_add_test(tcase, who_waited_here_queues_as_soon_as_redis_can);
    tcase_add_test(tcase, who_waited_here_and_got_no_answer_asks_again_soon);
    suite_add_tcase(suite, tcase);
    return suite;
}
