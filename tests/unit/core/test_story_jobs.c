/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the terms of a scheduled job: the wait in an outage, and the cooldown.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_jobs_suite(void);

/* A job whose period ends 10 seconds after its request. */
#define JOB(...)                                                                           \
    CLAIM(.wait_ms = 0, .once_per_ms = 20000, .at_least_ms = 10000, .outage_wait_ms = 800, \
          __VA_ARGS__)

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->ttl_ms = 1000;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* --- outages ---------------------------------------------------------------------------------- */

/* The retry has the same value, and so finds the key that the unanswered attempt has set. */
START_TEST(a_late_grant_does_not_move_the_cooldown)
{
    story_claim(story, 1, 1, "a", JOB());
    story_answer(story, 1, ANSWER_UNKNOWN);
    story_until(story, 100);
    story_answer_found(story, 2);
    story_until(story, 200);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 10000\n"
                        "[ 100] lock a #2 ttl 1000 value 1 no queue rests 9900\n"
                        "[ 100] 1:1 granted a fence 100 until 1088\n"
                        "[ 200] release a #3 value 1 rests 9800\n");
}
END_TEST

START_TEST(a_permanent_error_ends_the_wait)
{
    story_claim(story, 1, 1, "a", JOB());
    story_answer(story, 1, ANSWER_REFUSED);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 10000\n"
                        "[   0] 1:1 refused a unavailable (it says no)\n"
                        "[   0] forget value 1\n");
}
END_TEST

/* The key might only have lingered, so no host runs the job. */
START_TEST(an_unanswered_last_attempt_is_no_skip)
{
    story_claim(story, 1, 1, "a", JOB());
    story_until(story, 400);
    story_answer_inquired(story, 1, 1, false);
    story_response(story, "a", 1);
    story_until(story, 800);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 10000\n"
                        "[ 400] lock a #2 ttl 1000 value 1 no queue quiet rests 9600\n"
                        "[ 800] 1:1 refused a unavailable (no answer from Redis in time)\n");
}
END_TEST

/* Redis has the lease of a cancelled request, and does not execute its release. */
START_TEST(a_pending_release_is_no_skip)
{
    story_claim(story, 1, 1, "a", JOB());
    story_answer(story, 1, ANSWER_UNKNOWN);
    story_cancel(story, 1, 2, "a", 1);
    story_skip(story);
    story_claim(story, 1, 3, "a", JOB(.outage_wait_ms = 500, .retry_interval_ms = 300));
    story_answer_taken(story, 3, 10000);
    story_until(story, 300);
    story_answer_taken(story, 4, 9700);
    story_until(story, 500);
    story_expect(story, "[   0] lock a #3 ttl 1000 value 2 no queue rests 10000\n"
                        "[ 300] lock a #4 ttl 1000 value 2 no queue rests 9700\n"
                        "[ 500] 1:3 refused a unavailable\n"
                        "[ 500] forget value 2\n");
}
END_TEST

START_TEST(a_short_wait_leaves_time_for_a_lingering_key)
{
    story_claim(story, 1, 1, "a", JOB(.outage_wait_ms = 1));
    story_answer_inquired(story, 1, 1, false);
    story_until(story, 200);
    story_response(story, "a", 1);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 10000\n"
                        "[ 200] lock a #2 ttl 1000 value 1 no queue quiet rests 9800\n"
                        "[ 200] 1:1 granted a fence 100 until 1188\n");
}
END_TEST

Suite *test_story_jobs_suite(void)
{
    Suite *suite = suite_create("story_jobs");
    TCase *tcase = tcase_create("jobs");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_late_grant_does_not_move_the_cooldown);
    tcase_add_test(tcase, a_permanent_error_ends_the_wait);
    tcase_add_test(tcase, an_unanswered_last_attempt_is_no_skip);
    tcase_add_test(tcase, a_pending_release_is_no_skip);
    tcase_add_test(tcase, a_short_wait_leaves_time_for_a_lingering_key);
    suite_add_tcase(suite, tcase);
    return suite;
}
