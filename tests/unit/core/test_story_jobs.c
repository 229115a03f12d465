/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the terms of a scheduled job: the wait in an outage, the cooldown, and the long ttl.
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
    story_settings(story)->long_ttl_ms = 2000;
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

/* --- the long ttl ----------------------------------------------------------------------------- */

static void run_long_job(int64_t cooldown_ms)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a",
                JOB(.at_least_ms = cooldown_ms, .job_ttl_ms = 5000, .tells_renewals = true));
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
}

START_TEST(the_long_ttl_outlasts_an_outage_and_a_restart)
{
    run_long_job(10000);
    story_restart(story);
    story_until(story, 4000);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 10000\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2 rests 10000\n"
                        "[   0] 1 renewed a fence 100 until 4948\n"
                        "[4000] 1 at_risk a fence 100 lost at 4921\n"
                        "[4000] renew a #1 fences 64 rests 6000\n"
                        "[4000] 1 safe a fence 100 until 8948\n"
                        "[4000] 1 renewed a fence 100 until 8948\n");
}
END_TEST

/* Neither the return to the usual ttl nor a recovery shortens the validity. */
START_TEST(the_long_ttl_ends_with_the_cooldown)
{
    run_long_job(2200);
    story_until(story, 340);
    story_answer(story, 3, ANSWER_OURS);
    story_forget(story);
    story_answer(story, 4, ANSWER_OURS);
    story_all_set(story);
    story_until(story, 680);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue rests 2200\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2 rests 2200\n"
                        "[   0] 1 renewed a fence 100 until 2176\n"
                        "[ 263] renew a #3 rests 1937\n"
                        "[ 340] 1 renewed a fence 100 until 2176\n"
                        "[ 340] renew a #4 restore rests 1860\n"
                        "[ 340] 1 renewed a fence 100 until 2176\n"
                        "[ 603] renew a #5 rests 1597\n"
                        "[ 680] 1 renewed a fence 100 until 2176\n");
}
END_TEST

START_TEST(a_refresh_with_a_ttl_ends_the_long_ttl)
{
    run_long_job(10000);
    story_skip(story);
    story_refresh(story, 1, 2, "a", 0, 1000);
    story_answer(story, 3, ANSWER_OURS);
    story_link(story, LINK_DOWN, "down");
    story_until(story, 5000);
    story_expect(story, "[   0] renew a #3 shorten to 1000 rests 10000\n"
                        "[   0] 1 renewed a fence 100 until 988\n"
                        "[   0] 1:2 refreshed a ttl 1000 until 988\n"
                        "[ 600] 1 at_risk a fence 100 lost at 981\n"
                        "[ 981] 1 lost a fence 100 (expired)\n");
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
    tcase_add_test(tcase, the_long_ttl_outlasts_an_outage_and_a_restart);
    tcase_add_test(tcase, the_long_ttl_ends_with_the_cooldown);
    tcase_add_test(tcase, a_refresh_with_a_ttl_ends_the_long_ttl);
    suite_add_tcase(suite, tcase);
    return suite;
}
