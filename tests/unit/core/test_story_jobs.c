/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the terms of a scheduled job: the wait in an outage or for a leftover, the consent, and the
 * cooldown.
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
                        "[ 400] lock a #2 ttl 1000 value 1 no queue quiet examine rests 9600\n"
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
                        "[ 200] lock a #2 ttl 1000 value 1 no queue quiet examine rests 9800\n"
                        "[ 200] 1:1 granted a fence 100 until 1188\n");
}
END_TEST

/* --- leftovers -------------------------------------------------------------------------------- */

/* A job that has a minute to wait, half a minute after its period of an hour has begun. */
static struct ev_claim hourly_job(void)
{
    return CLAIM(.wait_ms = 0, .once_per_ms = 3600000, .period_past_ms = 30000,
                 .period_left_ms = 3570000, .at_least_ms = 3570000, .outage_wait_ms = 60000);
}

/* The cooldown ends too late to be taken for the last period's by its end alone. */
START_TEST(a_cooldown_is_a_leftover_if_it_began_before_the_period)
{
    bool is_leftover = _i == 1;
    int64_t length_ms = is_leftover ? 90000 : 60000;
    story_claim(story, 1, 1, "a", hourly_job());
    story_answer_resting(story, 1, 40000, length_ms);
    story_answer_resting(story, 2, 40000, length_ms);
    ck_assert_int_eq(story_stats(story)->claims_waiting, is_leftover);
}
END_TEST

/* The holder's daemon responds just after it has released the key of the last period's run. */
START_TEST(a_response_does_not_hide_a_leftover)
{
    static const int64_t lengths_ms[] = {0, 3600000};
    story_claim(story, 1, 1, "a", hourly_job());
    story_answer_inquired(story, 1, 1, false);
    story_response(story, "a", 1);
    story_answer_resting(story, 2, 40, lengths_ms[_i]);
    ck_assert_int_eq(story_stats(story)->claims_waiting, 1);
    story_answer_resting(story, 3, 40, lengths_ms[_i]);
    story_until(story, 41);
    story_skip(story);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[  41] 1:1 granted a fence 100 until 1029\n");
}
END_TEST

/* --- consent ---------------------------------------------------------------------------------- */

static struct ev_claim with_consent(struct ev_claim claim)
{
    claim.needs_consent = true;
    return claim;
}

static void reserve(void)
{
    story_claim(story, 1, 1, "a", with_consent(JOB()));
    story_skip(story);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] 1 reserved a fence 100\n");
}

START_TEST(the_grant_follows_the_consent)
{
    reserve();
    story_until(story, 2);
    story_consent(story, 1, "a", 100, CONSENT_GIVEN);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   2] 1:1 granted a fence 100 until 988\n"
                        "[   2] release a #2 value 1 rests 9998\n");
}
END_TEST

START_TEST(a_forbidden_start_leaves_no_cooldown)
{
    reserve();
    story_consent(story, 1, "a", 100, _i == 0 ? CONSENT_HAS_RUN : CONSENT_PAUSED);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 1:1 refused a held\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* A crashed holder would leave a rest_after_loss. */
START_TEST(a_client_that_dies_before_the_consent_leaves_no_cooldown)
{
    story_settings(story)->rest_after_loss_ms = 500;
    story_apply(story);
    reserve();
    story_gone(story, 1);
    story_consent(story, 1, "a", 100, CONSENT_GIVEN);
    story_expect(story, "[   0] release a #2 value 1\n");
}
END_TEST

START_TEST(the_consent_for_a_cancelled_start_does_not_count_for_the_next)
{
    reserve();
    story_cancel(story, 1, 2, "a", 1);
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 1, 3, "a", with_consent(JOB()));
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_consent(story, 1, "a", 100, CONSENT_GIVEN);
    story_expect(story, "");
}
END_TEST

/* The lingering lease would keep the key for ten seconds if the host died. */
START_TEST(a_start_without_auto_refresh_gets_its_own_ttl)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 10000));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
    story_claim(story, 1, 3, "a", with_consent(CLAIM(.auto_refresh = false)));
    story_expect(story, "[   0] renew a #2 shorten to 1000\n");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 1 reserved a fence 101\n");
}
END_TEST

/* --- the cooldown ----------------------------------------------------------------------------- */

/* An administrator has ended the cooldown while the daemon could not receive messages. */
START_TEST(an_ended_cooldown_is_not_restored)
{
    story_claim(story, 1, 1, "a", JOB());
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 100);
    story_skip(story);
    story_hearing(story);
    story_answer(story, 3, ANSWER_TAKEN);
    story_forget(story);
    story_expect(story, "[ 100] release a #3 value 1 rests 9900\n"
                        "[ 100] forget value 1\n");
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
    tcase_add_loop_test(tcase, a_cooldown_is_a_leftover_if_it_began_before_the_period, 0, 2);
    tcase_add_loop_test(tcase, a_response_does_not_hide_a_leftover, 0, 2);
    tcase_add_test(tcase, the_grant_follows_the_consent);
    tcase_add_loop_test(tcase, a_forbidden_start_leaves_no_cooldown, 0, 2);
    tcase_add_test(tcase, a_client_that_dies_before_the_consent_leaves_no_cooldown);
    tcase_add_test(tcase, the_consent_for_a_cancelled_start_does_not_count_for_the_next);
    tcase_add_test(tcase, a_start_without_auto_refresh_gets_its_own_ttl);
    tcase_add_test(tcase, an_ended_cooldown_is_not_restored);
    suite_add_tcase(suite, tcase);
    return suite;
}
