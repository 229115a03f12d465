/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the core changes the ttl of a lease, by `refresh` or from one holder to the next.
 */

#include "daemon/core/state/state.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_ttl_suite(void);

static struct story *story;

/* Peer 1 holds "a" from the start, with the given terms. */
static void hold(struct ev_claim asked)
{
    story_claim(story, 1, 1, "a", asked);
    story_answer(story, 1, ANSWER_OURS);
}

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* A renewal for a shorter ttl is under way: a request for a longer one waits for its own
 * renewal. */
START_TEST(no_grant_on_a_lease_that_is_being_shortened)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 3000));
    story_until(story, 10);
    story_refresh(story, 1, 0, "a", 0, 300);
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 12);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 14);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 3000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 2968\n"
                        "[  10] renew a #2 shorten to 300\n"
                        "[  12] renew a #3\n"
                        "[  14] 2:2 granted a fence 101 until 2980\n");
}
END_TEST

/* A daemon that is killed before the renewal leaves the ttl to the next run. */
START_TEST(a_ttl_that_waits_for_its_renewal_is_in_the_journal)
{
    story_lasts(story, 1);
    hold(CLAIM(.ttl_ms = 3000));
    story_refresh(story, 1, 0, "a", 0, 4000);
    story_refresh(story, 1, 0, "a", 0, 5000);
    story_skip(story);
    story_refresh(story, 1, 0, "a", 0, 6000);
    story_expect(story, "");
}
END_TEST

/* Another host has reserved the key for this one for a second, which is longer than the requested
 * ttl. */
START_TEST(what_was_offered_for_longer_is_shortened)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 300));
    story_answer_found(story, 1);
    story_until(story, 82);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 164);
    story_expect(story, "[   0] lock a #1 ttl 300 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 295\n"
                        "[  81] renew a #2 shorten to 300\n"
                        "[ 162] renew a #3\n");
}
END_TEST

/* A holder that is not renewed gets its own ttl at once, even if the lease is longer: otherwise
 * others would have to wait that long after a crash. */
START_TEST(without_auto_refresh_a_longer_lease_is_shortened_first)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 20000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 500, .auto_refresh = false));
    story_cancel(story, 1, 3, "a", 1);
    story_until(story, 10);
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 12);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 20000 value 1\n"
                        "[   0] 1:1 refused a cancelled\n"
                        "[   0] 1:3 cancelled a yes\n"
                        "[  10] renew a #2 shorten to 500\n"
                        "[  12] 2:2 granted a fence 100 until 503\n");
}
END_TEST

/* Redis cannot shorten the lease now: the daemon asks again soon, not only when the long lease
 * would be renewed. */
START_TEST(what_could_not_be_shortened_is_tried_again)
{
    hold(CLAIM(.ttl_ms = 30000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 300));
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 102);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 113);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 150);
    story_expect(story, "[   0] lock a #1 ttl 30000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 29698\n"
                        "[   0] 2:2 granted a fence 101 until 295\n"
                        "[ 100] renew a #2 shorten to 300\n"
                        "[ 112] renew a #3 shorten to 300\n");
}
END_TEST

/* A renewal for the last holder failed: the pause after it depends on that holder's ttl, and does
 * not apply to the next one. */
START_TEST(an_earlier_failure_does_not_put_off_the_shortening)
{
    hold(CLAIM(.ttl_ms = 30000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 300));
    story_until(story, 9212);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 9400);
    story_expect(story, "[   0] lock a #1 ttl 30000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 29698\n"
                        "[9210] renew a #2\n"
                        "[9212] 2:2 granted a fence 101 until 9507\n"
                        "[9312] renew a #3 shorten to 300\n"
                        "[9362] renew a #4 shorten to 300\n");
}
END_TEST

/* A renewal was under way when the lock was passed on. The purpose of that renewal must not delay
 * the next one. */
START_TEST(an_earlier_renewal_does_not_put_off_the_shortening)
{
    hold(CLAIM(.ttl_ms = 30000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 300));
    story_until(story, 9212);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 9300);
    story_expect(story, "[   0] lock a #1 ttl 30000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 29698\n"
                        "[9210] renew a #2\n"
                        "[9212] 2:2 granted a fence 101 until 9507\n"
                        "[9291] renew a #3 shorten to 300\n");
}
END_TEST

/* No client is promised more than the ttl that it has asked for, however long the lease is. */
START_TEST(who_has_asked_for_less_is_safe_for_less)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 1900);
    story_link(story, LINK_UP, NULL);
    story_refresh(story, 1, 2, "a", 0, 300);
    story_until(story, 1902);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 1904);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 3000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 2968\n"
                        "[1800] 1 at_risk a fence 100 lost at 2951\n"
                        "[1900] renew a #2\n"
                        "[1902] 1 safe a fence 100 until 2197\n"
                        "[1902] renew a #3 shorten to 300\n"
                        "[1904] 1:2 refreshed a ttl 300 until 2197\n");
}
END_TEST

/* Even after a refresh that failed, renewals use the shorter ttl that it asked for. */
START_TEST(a_refresh_for_less_that_fails_is_made_up_for_soon)
{
    hold(CLAIM(.ttl_ms = 30000));
    story_until(story, 10);
    story_refresh(story, 1, 2, "a", 0, 300);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 92);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 30000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 29698\n"
                        "[  10] renew a #2 shorten to 300\n"
                        "[  10] 1:2 refused a unavailable (it says no)\n"
                        "[  91] renew a #3 shorten to 300\n");
}
END_TEST

/* A lock that is only held needs little memory, also after its ttl was changed. */
START_TEST(a_held_lock_has_no_side_structs)
{
    hold(CLAIM());
    story_claim(story, 1, 2, "b", CLAIM());
    story_answer(story, 2, ANSWER_OURS);
    const struct key *a = broker_find(story_broker(story), "a", 1);
    const struct key *b = broker_find(story_broker(story), "b", 1);
    story_refresh(story, 1, 3, "a", 0, 500);
    ck_assert_ptr_nonnull(a->lease->command);
    story_answer(story, 3, ANSWER_OURS);
    ck_assert_ptr_null(a->lease->command);
    ck_assert_ptr_null(a->lease->release);
    ck_assert_ptr_null(a->grants->wait);
    ck_assert_ptr_eq(a->attempts, b->attempts);
}
END_TEST

Suite *test_story_ttl_suite(void)
{
    Suite *suite = suite_create("story_ttl");
    TCase *tcase = tcase_create("ttl");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, no_grant_on_a_lease_that_is_being_shortened);
    tcase_add_test(tcase, a_ttl_that_waits_for_its_renewal_is_in_the_journal);
    tcase_add_test(tcase, what_was_offered_for_longer_is_shortened);
    tcase_add_test(tcase, without_auto_refresh_a_longer_lease_is_shortened_first);
    tcase_add_test(tcase, what_could_not_be_shortened_is_tried_again);
    tcase_add_test(tcase, an_earlier_failure_does_not_put_off_the_shortening);
    tcase_add_test(tcase, an_earlier_renewal_does_not_put_off_the_shortening);
    tcase_add_test(tcase, who_has_asked_for_less_is_safe_for_less);
    tcase_add_test(tcase, a_refresh_for_less_that_fails_is_made_up_for_soon);
    tcase_add_test(tcase, a_held_lock_has_no_side_structs);
    suite_add_tcase(suite, tcase);
    return suite;
}
