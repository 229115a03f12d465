/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core with two masters that share the keys: trouble at one does not affect the keys of
 * the other. See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_routes_suite(void);

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->commands_max = 1;
    story_apply(story);
    story_routes(story, "xyz");
    story_link(story, LINK_UP, NULL);
    story_link_2(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

START_TEST(one_that_is_down_lets_its_own_keys_wait)
{
    ck_assert_uint_eq(story_stats(story)->redis_up, 1);
    story_link_2(story, LINK_DOWN, "it has gone");
    ck_assert_uint_eq(story_stats(story)->redis_up, 0);
    story_claim(story, 1, 1, "x", CLAIM());
    story_claim(story, 1, 2, "y", CLAIM(.wait_ms = 0));
    story_claim(story, 1, 3, "a", CLAIM());
    story_expect(story, "[   0] 1:2 refused y unavailable (it has gone)\n"
                        "[   0] lock a #1 ttl 1000 value 1\n");
    story_until(story, 400);
    story_skip(story);
    story_link_2(story, LINK_UP, NULL);
    story_expect(story, "[ 400] lock x #2 ttl 1000 value 2\n");
}
END_TEST

/* A user waits in the queues of both masters. Being served at one does not change its place at the
 * other. */
START_TEST(one_that_is_silent_keeps_its_own_keys_in_line)
{
    story_claim(story, 1, 1, "x", CLAIM(.attempt_timeout_ms = 60000));
    story_claim(story, 1, 2, "y", CLAIM());
    story_claim(story, 1, 3, "a", CLAIM());
    story_claim(story, 1, 4, "b", CLAIM());
    story_expect(story, "[   0] lock x #1 ttl 1000 value 1\n"
                        "[   0] lock a #2 ttl 1000 value 2\n");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 1:3 granted a fence 100 until 988\n"
                        "[   0] lock b #3 ttl 1000 value 3\n");
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_answer(story, 1, ANSWER_TRANSIENT);
    story_expect(story, "[   0] lock y #4 ttl 1000 value 4\n");
}
END_TEST

/* Commands that wait at the old master, for a connection or in the queue, move with the key.
 * Commands that were already sent get their replies as before. */
START_TEST(a_key_changes_sides)
{
    story_claim(story, 1, 1, "x", CLAIM(.attempt_timeout_ms = 60000));
    story_claim(story, 1, 2, "y", CLAIM());
    story_expect(story, "[   0] lock x #1 ttl 1000 value 1\n");
    story_routes(story, "xz");
    story_expect(story, "[   0] lock y #2 ttl 1000 value 2\n");
    story_routes(story, "");
    story_expect(story, "");
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] 1:1 granted x fence 100 until 988\n");
    story_claim(story, 1, 3, "z", CLAIM());
    story_expect(story, "");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 1:2 granted y fence 164 until 988\n"
                        "[   0] lock z #3 ttl 1000 value 3\n");
}
END_TEST

/* Both masters are there: no command is sent too early. */
START_TEST(a_key_that_is_waited_for_changes_sides)
{
    story_claim(story, 1, 1, "x", CLAIM());
    story_answer_taken(story, 1, 5000);
    story_skip(story);
    story_routes(story, "");
    story_expect(story, "");
    story_until(story, 100);
    story_expect(story, "[ 100] lock x #2 ttl 1000 value 1\n");
}
END_TEST

/* The lease is at the master that granted it. That master may lose it before the daemon learns
 * where all slots are. */
START_TEST(a_key_follows_its_command)
{
    story_claim(story, 1, 1, "x", CLAIM());
    story_answer_by(story, 1, 1, "yz");
    story_skip(story);
    story_link_2(story, LINK_CONNECTING, NULL);
    story_until(story, 500);
    story_expect(story, "[ 263] renew x #2\n");
}
END_TEST

/* The old master has not found the lease, and cannot be asked why. The new one decides. */
START_TEST(a_lease_in_question_changes_sides)
{
    story_claim(story, 1, 1, "x", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 300);
    story_link_2(story, LINK_CONNECTING, NULL);
    story_answer(story, 2, ANSWER_GONE);
    story_skip(story);
    story_routes(story, "");
    story_expect(story, "[ 300] 1 lost x fence 100 (deleted)\n"
                        "[ 300] forget value 1\n");
}
END_TEST

/* The second master has left the cluster. A recovery at the first must not wait for this daemon. */
START_TEST(a_stop_leaves_the_list_of_each_master_that_is_up)
{
    story_link_2(story, LINK_CONNECTING, NULL);
    story_stop(story);
    story_expect(story, "[   0] leave the list\n");
}
END_TEST

/* The roll calls might have another slot now, in which a recovery waits for this daemon. */
START_TEST(a_roll_call_follows_within_a_second_when_slots_move)
{
    story_until(story, 2000);
    story_routes(story, "xy");
    story_until(story, 3000);
    for (size_t i = 0; i < story_broker(story)->n_routes; i++) {
        ck_assert_int_eq(story_broker(story)->routes[i]->recovery.answered_at_ms, 3000);
    }
}
END_TEST

Suite *test_story_routes_suite(void)
{
    Suite *suite = suite_create("story_routes");
    TCase *tcase = tcase_create("routes");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, one_that_is_down_lets_its_own_keys_wait);
    tcase_add_test(tcase, one_that_is_silent_keeps_its_own_keys_in_line);
    tcase_add_test(tcase, a_key_changes_sides);
    tcase_add_test(tcase, a_key_that_is_waited_for_changes_sides);
    tcase_add_test(tcase, a_key_follows_its_command);
    tcase_add_test(tcase, a_lease_in_question_changes_sides);
    tcase_add_test(tcase, a_stop_leaves_the_list_of_each_master_that_is_up);
    tcase_add_test(tcase, a_roll_call_follows_within_a_second_when_slots_move);
    suite_add_tcase(suite, tcase);
    return suite;
}
