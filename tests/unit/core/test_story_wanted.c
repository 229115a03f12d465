/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Stories about `wanted`: a holder that asks for it is told when somebody begins to wait for its
 * key while nobody did before.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_wanted_suite(void);

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story_free(story);
}

/* Session 1 holds the key and has asked to be told. */
static void hold(void)
{
    story_claim(story, 1, 1, "a", CLAIM(.tells_wanted = true));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

START_TEST(a_holder_is_told_when_the_first_one_begins_to_wait)
{
    hold();
    story_until(story, 10);
    story_claim(story, 2, 2, "a", CLAIM());
    story_expect(story, "[  10] 1 wanted a fence 100\n");
    story_claim(story, 3, 3, "a", CLAIM());
    story_gone(story, 2);
    story_expect(story, "");
    story_gone(story, 3);
    story_until(story, 20);
    story_claim(story, 4, 4, "a", CLAIM());
    story_expect(story, "[  20] 1 wanted a fence 100\n");
}
END_TEST

START_TEST(a_holder_is_told_at_once_if_somebody_waits_already)
{
    story_claim(story, 1, 1, "a", CLAIM(.tells_wanted = true));
    story_claim(story, 2, 2, "a", CLAIM(.tells_wanted = true));
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1 wanted a fence 100\n");
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   0] 2:2 granted a fence 101 until 988\n");
}
END_TEST

START_TEST(a_holder_is_told_of_another_host)
{
    hold();
    story_recalled(story, "a");
    story_expect(story, "[   0] 1 wanted a fence 100\n");
    story_recalled(story, "a"); /* it tries again */
    story_expect(story, "");
}
END_TEST

START_TEST(the_next_holder_is_told_of_another_host_too)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM(.tells_wanted = true));
    story_recalled(story, "a");
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] 2 wanted a fence 101\n");
}
END_TEST

/* The renewal tells that the other host has left. A message that came after the renewal was sent is
 * about a later one. */
START_TEST(when_the_other_host_has_left_the_next_one_counts_again)
{
    hold();
    story_recalled(story, "a");
    story_until(story, 333);
    story_recalled(story, "a");
    story_answer(story, 2, ANSWER_OURS);
    story_recalled(story, "a");
    story_until(story, 666);
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_recalled(story, "a");
    story_expect(story, "[ 666] 1 wanted a fence 100\n");
}
END_TEST

START_TEST(if_the_message_is_lost_the_renewal_tells)
{
    hold();
    story_until(story, 333);
    story_skip(story);
    story_answer_wanted(story, 2);
    story_expect(story, "[ 333] 1 wanted a fence 100\n");
}
END_TEST

START_TEST(an_attempt_does_not_wait)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0));
    story_tried(story, "a");
    story_expect(story, "[   0] 2:2 refused a held remaining 988\n");
}
END_TEST

/* Readers let each other in. Somebody who wants to write has to wait. */
START_TEST(who_shares_the_lock_does_not_wait)
{
    story_claim(story, 1, 1, "a", CLAIM(.tells_wanted = true, .limit = FOREVER));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.tells_wanted = true, .limit = FOREVER));
    story_expect(story, "[   0] 2:2 granted a fence 101 until 988\n");
    story_claim(story, 3, 3, "a", CLAIM());
    story_expect(story, "[   0] lock a #2 ttl 1000 value 2\n"
                        "[   0] 1 wanted a fence 100\n"
                        "[   0] 2 wanted a fence 101\n");
}
END_TEST

START_TEST(of_several_keys_a_holder_is_told_when_it_has_all)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.tells_wanted = true));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] lock b #2 ttl 1000 value 2\n");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 1:1 granted a, a fence 100 until 988, b fence 164 until 988\n"
                        "[   0] 1 wanted a fence 100\n");
}
END_TEST

START_TEST(after_a_restart_a_holder_is_not_told_again)
{
    story_lasts(story, 1);
    hold();
    story_recalled(story, "a");
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_recalled(story, "a");
    story_expect(story, "");
}
END_TEST

Suite *test_story_wanted_suite(void)
{
    Suite *suite = suite_create("story_wanted");
    TCase *tcase = tcase_create("wanted");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_holder_is_told_when_the_first_one_begins_to_wait);
    tcase_add_test(tcase, a_holder_is_told_at_once_if_somebody_waits_already);
    tcase_add_test(tcase, a_holder_is_told_of_another_host);
    tcase_add_test(tcase, the_next_holder_is_told_of_another_host_too);
    tcase_add_test(tcase, when_the_other_host_has_left_the_next_one_counts_again);
    tcase_add_test(tcase, if_the_message_is_lost_the_renewal_tells);
    tcase_add_test(tcase, an_attempt_does_not_wait);
    tcase_add_test(tcase, who_shares_the_lock_does_not_wait);
    tcase_add_test(tcase, of_several_keys_a_holder_is_told_when_it_has_all);
    tcase_add_test(tcase, after_a_restart_a_holder_is_not_told_again);
    suite_add_tcase(suite, tcase);
    return suite;
}
