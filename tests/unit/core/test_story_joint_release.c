/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which releases wait for each other on a busy host, and for how long (core/turns/linger.h).
 * See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_joint_release_suite(void);

static struct story *story;
static uint64_t n_commands;

static void linger(int64_t linger_ms)
{
    story_settings(story)->linger_ms = linger_ms;
    story_apply(story);
}

static void set_up(void)
{
    n_commands = 0;
    story = story_new();
    story_link(story, LINK_UP, NULL);
    story_subscribe(story, true);
    linger(LINGER_AUTO);
    story_until(story, 100);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* The keys have one letter. "a" is held by session 1, "b" by session 2, and so on. */
static uint64_t session_of(const char *key)
{
    return (uint64_t)(key[0] - 'a') + 1;
}

static void hold_unnamed(const char *key, struct ev_claim claim)
{
    story_claim(story, session_of(key), 1, key, claim);
    story_answer(story, ++n_commands, ANSWER_OURS);
    story_skip(story);
}

static void hold(const char *key, struct ev_claim claim)
{
    claim.from.lock_id = 1;
    hold_unnamed(key, claim);
}

static void unlock_at(int64_t at_ms, const char *key)
{
    story_until(story, at_ms);
    story_unlock(story, session_of(key), 2, key, 0);
}

/* Makes the host busy at this time: "a" has been released, and "b" waits for 10 ms. */
static void make_busy(int64_t at_ms)
{
    story_until(story, at_ms - 1);
    hold("a", CLAIM());
    hold("b", CLAIM());
    unlock_at(at_ms - 1, "a");
    story_answer(story, ++n_commands, ANSWER_OURS);
    unlock_at(at_ms, "b");
    story_skip(story);
}

START_TEST(early_releases_leave_together_within_10_ms)
{
    hold("a", CLAIM());
    hold("b", CLAIM());
    hold("c", CLAIM(.limit = FOREVER));
    hold("d", CLAIM());
    unlock_at(100, "a");
    unlock_at(109, "b");
    unlock_at(118, "c");
    unlock_at(119, "d");
    story_until(story, 200);
    story_expect(story, "[ 100] 1:2 unlocked a after 0\n"
                        "[ 100] release a #5 value 1\n"
                        "[ 109] 2:2 unlocked b after 9\n"
                        "[ 118] 3:2 unlocked c after 18\n"
                        "[ 119] release b #6 value 2\n"
                        "[ 119] release c #7 value 3 shared\n"
                        "[ 119] 4:2 unlocked d after 19\n"
                        "[ 129] release d #8 value 4\n");
    for (uint64_t op_id = 5; op_id <= 8; op_id++) {
        story_answer(story, op_id, ANSWER_OURS);
    }
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_quiet_host_releases_at_once)
{
    hold("a", CLAIM());
    hold("b", CLAIM());
    unlock_at(100, "a");
    story_skip(story);
    unlock_at(110, "b");
    story_expect(story, "[ 110] 2:2 unlocked b after 10\n"
                        "[ 110] release b #4 value 2\n");
}
END_TEST

START_TEST(a_lock_of_several_keys_does_not_make_the_host_busy)
{
    struct ev_claim claim = CLAIM();
    claim.from.lock_id = 1;
    story_claim_keys(story, 1, 1, "ab", claim);
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_unlock_by_id(story, 1, 2, 1);
    story_skip(story);
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(an_unlock_without_an_early_reply_does_not_wait)
{
    switch (_i) {
    case 0:
        hold_unnamed("c", CLAIM());
        break;
    case 1:
        hold("c", CLAIM(.auto_refresh = false));
        break;
    case 2: /* the lease is too old */
        hold("c", CLAIM());
        story_until(story, 200);
        break;
    default: /* other hosts cannot inquire */
        story_subscribe(story, false);
        hold("c", CLAIM());
        story_subscribe(story, true);
        break;
    }
    make_busy(_i == 2 ? 205 : 105);
    story_unlock(story, 3, 2, "c", 0);
    story_expect(story,
                 _i == 2 ? "[ 205] release c #5 value 1\n" : "[ 105] release c #5 value 1\n");
}
END_TEST

START_TEST(the_lock_of_a_client_that_is_gone_does_not_wait)
{
    hold("c", CLAIM());
    make_busy(105);
    story_gone(story, 3);
    story_expect(story, "[ 105] release c #5 value 1\n");
}
END_TEST

START_TEST(a_key_that_another_program_uses_does_not_wait)
{
    struct ev_claim claim = CLAIM();
    claim.from.lock_id = 1;
    story_claim(story, 3, 1, "c", claim);
    story_answer_foreign(story, ++n_commands);
    story_until(story, 250);
    story_answer(story, ++n_commands, ANSWER_OURS);
    make_busy(255);
    story_unlock(story, 3, 2, "c", 0);
    story_expect(story, "[ 255] 3:2 unlocked c after 5\n"
                        "[ 255] release c #6 value 1\n");
}
END_TEST

START_TEST(a_key_that_another_host_wants_does_not_wait)
{
    hold("c", CLAIM());
    story_recalled(story, "c");
    make_busy(105);
    story_unlock(story, 3, 2, "c", 0);
    story_expect(story, "[ 105] 3:2 unlocked c after 5\n"
                        "[ 105] release c #5 value 1\n");
}
END_TEST

START_TEST(the_wait_ends_as_soon_as_there_is_a_reason)
{
    make_busy(105);
    story_until(story, 107);
    switch (_i) {
    case 0:
        story_recalled(story, "b");
        break;
    case 1:
        story_tried(story, "b");
        break;
    case 2:
        story_inquiry(story, "b", 7);
        break;
    case 3:
        linger(0);
        break;
    default:
        story_stop(story);
        break;
    }
    story_expect(story, "[ 107] release b #4 value 2\n");
}
END_TEST

START_TEST(a_local_claim_cancels_the_release)
{
    make_busy(105);
    story_claim(story, 9, 1, "b", CLAIM());
    story_until(story, 200);
    story_expect(story, "[ 105] 9:1 granted b fence 165 until 1092\n");
}
END_TEST

Suite *test_story_joint_release_suite(void)
{
    Suite *suite = suite_create("story_joint_release");
    TCase *tcase = tcase_create("joint release");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, early_releases_leave_together_within_10_ms);
    tcase_add_test(tcase, a_quiet_host_releases_at_once);
    tcase_add_test(tcase, a_lock_of_several_keys_does_not_make_the_host_busy);
    tcase_add_loop_test(tcase, an_unlock_without_an_early_reply_does_not_wait, 0, 4);
    tcase_add_test(tcase, the_lock_of_a_client_that_is_gone_does_not_wait);
    tcase_add_test(tcase, a_key_that_another_program_uses_does_not_wait);
    tcase_add_test(tcase, a_key_that_another_host_wants_does_not_wait);
    tcase_add_loop_test(tcase, the_wait_ends_as_soon_as_there_is_a_reason, 0, 5);
    tcase_add_test(tcase, a_local_claim_cancels_the_release);
    suite_add_tcase(suite, tcase);
    return suite;
}
