/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the commands by which the core keeps the order of arrival among hosts (arrival.h). Time is
 * virtual; see tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_arrival_suite(void);

#define LONG_CLAIM(...) CLAIM(.ttl_ms = 9000, __VA_ARGS__)
#define PATIENT LONG_CLAIM(.retry_interval_ms = 60000)

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void set_up_with_automatic_window(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = 9000;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* Session 1 waits from instant 0 on, and session 2 from `second_at_ms` on. At 510, this host gets
 * the key with command #3 while another host waits. */
static void acquire_beside_another_host(int64_t second_at_ms, struct ev_claim second)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer_taken(story, 1, 9000);
    story_until(story, second_at_ms);
    story_claim(story, 2, 2, "a", second);
    story_answer_taken(story, 2, 9000);
    story_until(story, 510);
    story_offered(story, "a");
    story_answer_wanted(story, 3);
    story_skip(story);
}

/* Session 2 has queued with command #4, and release #5 has no answer yet. */
static void queue_ahead(struct ev_claim second)
{
    acquire_beside_another_host(300, second);
    story_unlock(story, 1, 0, "a", 0);
    story_answer_taken(story, 4, 9000);
    story_skip(story);
}

/* --- the batch -------------------------------------------------------------------------------- */

START_TEST(a_close_claim_shares_the_lease)
{
    acquire_beside_another_host(100, PATIENT);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 510] 2:2 granted a fence 101 until 9418\n");
}
END_TEST

/* The second claim is too recent to queue ahead for its age alone. */
static const int64_t later_arrivals_ms[] = {101, 500};

START_TEST(a_later_claim_queues_ahead_of_the_release)
{
    acquire_beside_another_host(later_arrivals_ms[_i], PATIENT);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 510] lock a #4 ttl 9000 value 2\n"
                        "[ 510] release a #5 value 1\n");
    ck_assert_int_eq(story_command_age_ms(story, 4), 510 - later_arrivals_ms[_i] - 1);
}
END_TEST

/* The other host came after all claims from before its recall. */
START_TEST(a_lease_without_rivals_serves_all_earlier_claims)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 300);
    story_claim(story, 2, 2, "a", PATIENT);
    story_recalled(story, "a");
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 300] 2:2 granted a fence 101 until 8908\n");
}
END_TEST

START_TEST(the_place_of_a_claim_that_has_left_is_not_inherited)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer_taken(story, 1, 9000);
    story_until(story, 300);
    story_claim(story, 2, 2, "a", PATIENT);
    story_answer_taken(story, 2, 9000);
    story_gone(story, 1);
    story_offered(story, "a");
    story_skip(story);
    story_answer_wanted(story, 3);
    story_expect(story, "[ 300] lock a #4 ttl 9000 value 2\n"
                        "[ 300] release a #5 value 1\n");
}
END_TEST

/* --- after the release ------------------------------------------------------------------------ */

START_TEST(the_first_host_acquires_the_key_at_once)
{
    queue_ahead(PATIENT);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[ 510] forget value 1\n"
                        "[ 510] lock a #6 ttl 9000 value 2\n");
    ck_assert_uint_eq(story_stats(story)->attempts_held, 2);
    ck_assert_uint_eq(story_stats(story)->handoffs, 0);
}
END_TEST

START_TEST(a_later_host_retries_when_the_offer_expires)
{
    queue_ahead(PATIENT);
    story_answer_wanted(story, 5);
    story_until(story, 2000);
    story_expect(story, "[ 510] forget value 1\n"
                        "[1511] lock a #6 ttl 9000 value 2\n");
}
END_TEST

/* The claim's only attempt must not be the one that finds this host's own lease. */
START_TEST(queueing_ahead_counts_as_no_attempt)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", LONG_CLAIM(.retry_max = 0, .at_least_ms = 100));
    story_until(story, 300);
    story_unlock(story, 1, 0, "a", 0);
    story_answer_taken(story, 2, 9000);
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[ 300] 2:2 granted a fence 164 until 9208\n");
}
END_TEST

/* The release takes the only place in the throttle. */
START_TEST(the_throttle_does_not_skip_the_attempt)
{
    acquire_beside_another_host(300, PATIENT);
    story_settings(story)->commands_max = 1;
    story_apply(story);
    story_claim(story, 3, 3, "b", PATIENT);
    story_claim(story, 4, 4, "c", PATIENT);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_answer_taken(story, 4, 9000);
    story_expect(story, "[ 510] lock a #5 ttl 9000 value 3\n"
                        "[ 510] release a #6 value 1\n");
}
END_TEST

/* The second claim's ttl needs a wider window, which no roll call has confirmed yet. */
START_TEST(a_claim_queues_ahead_while_the_window_widens)
{
    acquire_beside_another_host(300, CLAIM(.ttl_ms = 100000, .retry_interval_ms = 60000));
    story_hold_roll_call(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 510] lock a #4 ttl 100000 value 2\n"
                        "[ 510] release a #5 value 1\n");
}
END_TEST

/* As after a replacement of the daemon, during which the holder has ended. */
START_TEST(a_release_waits_briefly_for_the_first_roll_call)
{
    acquire_beside_another_host(300, PATIENT);
    story_link(story, LINK_CONNECTING, NULL);
    story_unlock(story, 1, 0, "a", 0);
    story_hold_roll_call(story);
    story_link(story, LINK_UP, NULL);
    story_until(story, 520);
    if (_i == 0) {
        story_answer_roll_call(story);
        story_expect(story, "[ 520] lock a #4 ttl 9000 value 2\n"
                            "[ 520] release a #5 value 1\n");
    } else {
        story_until(story, 700);
        story_expect(story, "[ 610] release a #4 value 1\n");
    }
}
END_TEST

/* --- the age ---------------------------------------------------------------------------------- */

START_TEST(the_age_is_sent_until_the_lease_has_a_place)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_TRANSIENT);
    story_until(story, 100);
    ck_assert_int_eq(story_command_age_ms(story, 2), 99);
    story_answer_taken(story, 2, 9000);
    story_until(story, 200);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[ 100] lock a #2 ttl 1000 value 1\n"
                        "[ 200] lock a #3 ttl 1000 value 1\n");
    ck_assert_int_eq(story_command_age_ms(story, 3), 0);
}
END_TEST

START_TEST(the_age_is_sent_again_after_a_data_loss)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_taken(story, 1, 9000);
    story_forget(story);
    story_until(story, 50);
    story_all_set(story);
    ck_assert_int_eq(story_command_age_ms(story, 2), 49);
}
END_TEST

/* A host whose answers always come too late would otherwise be first at each hand-over. */
START_TEST(a_late_answer_costs_the_place)
{
    story_claim(story, 1, 1, "a", CLAIM(.attempt_timeout_ms = 5000));
    story_answer_taken(story, 1, 9000);
    story_offered(story, "a");
    story_until(story, 2000);
    story_skip(story);
    story_answer_found(story, 2);
    story_answer_wanted(story, 3);
    story_until(story, 2100);
    story_expect(story, "[2000] release a #3 value 1\n"
                        "[2000] forget value 1\n"
                        "[2050] lock a #4 ttl 1000 value 2\n");
    ck_assert_int_eq(story_command_age_ms(story, 4), 0);
}
END_TEST

START_TEST(a_claim_that_needs_another_lease_queues_with_its_own_age)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer_taken(story, 1, 9000);
    story_claim(story, 2, 2, "a", LONG_CLAIM(.at_least_ms = 100, .retry_interval_ms = 60000));
    story_answer_taken(story, 2, 9000);
    story_until(story, 300);
    story_skip(story);
    story_gone(story, 1);
    story_expect(story, "[ 300] lock a #3 ttl 9000 value 2 rests 100\n"
                        "[ 300] release a #4 value 1\n");
    ck_assert_int_eq(story_command_age_ms(story, 3), 299);
}
END_TEST

START_TEST(a_semaphore_queues_at_the_end)
{
    story_claim(story, 1, 1, "a", PATIENT);
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", LONG_CLAIM(.limit = 2));
    story_until(story, 300);
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 300] release a #2 value 1\n"
                        "[ 300] lock a #3 ttl 9000 value 2 limit 2 permits 1\n");
    ck_assert_int_eq(story_command_age_ms(story, 3), 0);
}
END_TEST

Suite *test_story_arrival_suite(void)
{
    Suite *suite = suite_create("story_arrival");
    TCase *tcase = tcase_create("arrival");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_close_claim_shares_the_lease);
    tcase_add_loop_test(tcase, a_later_claim_queues_ahead_of_the_release, 0, 2);
    tcase_add_test(tcase, a_lease_without_rivals_serves_all_earlier_claims);
    tcase_add_test(tcase, the_place_of_a_claim_that_has_left_is_not_inherited);
    tcase_add_test(tcase, the_first_host_acquires_the_key_at_once);
    tcase_add_test(tcase, a_later_host_retries_when_the_offer_expires);
    tcase_add_test(tcase, queueing_ahead_counts_as_no_attempt);
    tcase_add_test(tcase, the_throttle_does_not_skip_the_attempt);
    tcase_add_loop_test(tcase, a_release_waits_briefly_for_the_first_roll_call, 0, 2);
    tcase_add_test(tcase, the_age_is_sent_until_the_lease_has_a_place);
    tcase_add_test(tcase, the_age_is_sent_again_after_a_data_loss);
    tcase_add_test(tcase, a_late_answer_costs_the_place);
    tcase_add_test(tcase, a_claim_that_needs_another_lease_queues_with_its_own_age);
    tcase_add_test(tcase, a_semaphore_queues_at_the_end);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("window");
    tcase_add_checked_fixture(tcase, set_up_with_automatic_window, tear_down);
    tcase_add_test(tcase, a_claim_queues_ahead_while_the_window_widens);
    suite_add_tcase(suite, tcase);
    return suite;
}
