/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests when an unlock is answered before Redis has confirmed the release (core/turns/linger.h).
 * See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_early_reply_suite(void);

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
    story_subscribe(story, true);
    linger(LINGER_AUTO);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* Peer 1 gets "a" at the time 50, after an attempt at the time 0. */
static void hold_unnamed(struct ev_claim claim)
{
    story_claim(story, 1, 1, "a", claim);
    story_until(story, 50);
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

/* The same in a named session. */
static void hold(struct ev_claim claim)
{
    claim.from.lock_id = 1;
    hold_unnamed(claim);
}

/* Unlocks at the time 50, and expects that the reply follows Redis's answer. */
static void expect_strict_unlock(void)
{
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[  50] release a #2 value 1\n");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[  50] 1:2 unlocked a after 0\n"
                        "[  50] forget value 1\n");
}

START_TEST(a_short_lock_is_answered_at_once)
{
    static const int64_t limits[] = {0, FOREVER, 2};
    hold(CLAIM(.limit = limits[_i]));
    story_until(story, 149);
    story_unlock(story, 1, 2, "a", 0);
    static const char *const traces[] = {
        "[ 149] 1:2 unlocked a after 99\n[ 149] release a #2 value 1\n",
        "[ 149] 1:2 unlocked a after 99\n[ 149] release a #2 value 1 shared\n",
        "[ 149] 1:2 unlocked a after 99\n[ 149] release a #2 value 1 limit 2 permits 0\n",
    };
    story_expect(story, traces[_i]);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 149] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(an_older_lease_waits_for_its_release)
{
    hold(CLAIM());
    story_until(story, 150);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[ 150] release a #2 value 1\n");
}
END_TEST

START_TEST(a_renewal_makes_the_lease_fresh_again)
{
    hold(CLAIM());
    story_until(story, 400);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[ 400] 1:2 unlocked a after 350\n"
                        "[ 400] release a #3 value 1\n");
}
END_TEST

/* The option is 0 when the key is acquired, or when it is released. */
START_TEST(linger_0_is_strict)
{
    linger(_i == 0 ? 0 : LINGER_AUTO);
    hold(CLAIM());
    linger(_i == 0 ? LINGER_AUTO : 0);
    expect_strict_unlock();
}
END_TEST

START_TEST(a_session_without_a_name_is_strict)
{
    hold_unnamed(CLAIM());
    expect_strict_unlock();
}
END_TEST

START_TEST(a_lock_without_auto_refresh_is_strict)
{
    hold(CLAIM(.auto_refresh = false));
    expect_strict_unlock();
}
END_TEST

START_TEST(a_forced_unlock_waits_for_its_release)
{
    hold(CLAIM());
    story_force(story, 2, 1, "a");
    story_skip(story);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[  50] 2:1 forced a\n"
                        "[  50] forget value 1\n");
}
END_TEST

START_TEST(a_daemon_without_inquiries_is_strict)
{
    story_subscribe(story, false);
    hold(CLAIM());
    expect_strict_unlock();
}
END_TEST

START_TEST(a_key_that_stays_locked_waits_for_its_release)
{
    hold(CLAIM());
    story_unlock_at_least(story, 1, 2, "a", 500);
    story_expect(story, "[  50] release a #2 value 1 rests 500\n");
}
END_TEST

START_TEST(a_missing_lease_is_not_reported_as_unlocked)
{
    hold(CLAIM());
    story_refresh(story, 1, 2, "a", 0, 0);
    story_hold_roll_call(story);
    story_answer(story, 2, ANSWER_TAKEN);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[  50] 1:2 refused a not_held (released)\n"); /* only the refresh */
}
END_TEST

START_TEST(an_unlock_without_a_connection_is_refused)
{
    hold(CLAIM());
    story_link(story, LINK_DOWN, "refused");
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[  50] 1:2 refused a unavailable (refused)\n");
}
END_TEST

static void unlock_early(void)
{
    hold(CLAIM());
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
}

START_TEST(a_failed_release_is_repeated)
{
    unlock_early();
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 100);
    story_expect(story, "[  83] release a #3 value 1\n");
}
END_TEST

START_TEST(the_response_to_an_inquiry_follows_the_release)
{
    unlock_early();
    story_inquiry(story, "a", 7);
    story_until(story, 60);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[  60] forget value 1\n"
                        "[  60] respond a to inquiry 7\n");
}
END_TEST

/* The store had to send the release again, so the attempt finds this host's own lease. */
START_TEST(a_try_on_this_host_waits_for_the_release)
{
    unlock_early();
    story_claim(story, 1, 3, "a", CLAIM(.wait_ms = 0));
    story_answer_taken(story, 3, 900);
    story_until(story, 60);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[  50] lock a #3 ttl 1000 value 2 no queue\n"
                        "[  60] forget value 1\n"
                        "[  60] lock a #4 ttl 1000 value 2 no queue\n"
                        "[  60] 1:3 granted a fence 164 until 1048\n");
}
END_TEST

Suite *test_story_early_reply_suite(void)
{
    Suite *suite = suite_create("story_early_reply");
    TCase *tcase = tcase_create("early reply");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_short_lock_is_answered_at_once, 0, 3);
    tcase_add_test(tcase, an_older_lease_waits_for_its_release);
    tcase_add_test(tcase, a_renewal_makes_the_lease_fresh_again);
    tcase_add_loop_test(tcase, linger_0_is_strict, 0, 2);
    tcase_add_test(tcase, a_session_without_a_name_is_strict);
    tcase_add_test(tcase, a_lock_without_auto_refresh_is_strict);
    tcase_add_test(tcase, a_forced_unlock_waits_for_its_release);
    tcase_add_test(tcase, a_daemon_without_inquiries_is_strict);
    tcase_add_test(tcase, a_key_that_stays_locked_waits_for_its_release);
    tcase_add_test(tcase, a_missing_lease_is_not_reported_as_unlocked);
    tcase_add_test(tcase, an_unlock_without_a_connection_is_refused);
    tcase_add_test(tcase, a_failed_release_is_repeated);
    tcase_add_test(tcase, the_response_to_an_inquiry_follows_the_release);
    tcase_add_test(tcase, a_try_on_this_host_waits_for_the_release);
    suite_add_tcase(suite, tcase);
    return suite;
}
