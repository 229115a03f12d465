/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core when answers of Redis are late, lost or refused, and when the state of a lease is
 * uncertain. See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "daemon/base/stats.h"
#include "daemon/base/user.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_doubt_suite(void);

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

/* Peer 1 holds "a" from the start. */
static void hold(struct ev_claim asked)
{
    story_claim(story, 1, 1, "a", asked);
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

/* --- attempts --------------------------------------------------------------------------------- */

/* The first attempts after a lease was lost may fail without counting for any request, but this
 * does not go on for ever. */
START_TEST(who_waits_behind_a_lost_lease_uses_up_the_attempts)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.retry_max = 2));
    story_until(story, 250);
    story_link(story, LINK_DOWN, "gone");
    story_until(story, 30000);
    story_expect(story, "[ 600] 1 at_risk a fence 100 lost at 981\n"
                        "[ 981] 1 lost a fence 100 (expired)\n"
                        "[ 988] forget value 1\n"
                        "[1331] 2:2 refused a unavailable (gone)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The reply comes too late to end the attempt, but says when the key is free. */
START_TEST(a_late_no_still_tells_when_to_come)
{
    story_claim(story, 1, 1, "a", CLAIM(.attempt_timeout_ms = 1));
    story_until(story, 3);
    story_answer_taken(story, 1, 11);
    story_until(story, 15);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[  15] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* Other requests come meanwhile and have attempts of their own: this does not extend the time. */
START_TEST(a_try_among_many_is_made_again_only_once)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    for (uint64_t peer = 1; peer <= 5; peer++) {
        story_claim(story, peer, peer, "a", CLAIM(.wait_ms = 0));
        story_until(story, (int64_t)peer * 5);
        story_answer_told(story, peer);
    }
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   5] lock a #2 ttl 1000 value 1 no queue\n"
                        "[  10] lock a #3 ttl 1000 value 1 no queue\n"
                        "[  15] lock a #4 ttl 1000 value 1 no queue\n"
                        "[  20] lock a #5 ttl 1000 value 1 no queue\n"
                        "[  25] 1:1 refused a held remaining 5000\n"
                        "[  25] lock a #6 ttl 1000 value 1 no queue\n");
}
END_TEST

/* A reply that was given in a step stays valid, whatever else happens in that step. */
START_TEST(who_is_told_why_is_told_so_to_the_end_of_the_step)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 150));
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer(story, 1, ANSWER_TRANSIENT);
    story_until(story, 100);
    story_skip(story);
    story_sleep_until(story, 150);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 150] 1:1 refused a timeout (it says no)\n"
                        "[ 150] 2:2 granted a fence 100 until 1088\n");
}
END_TEST

/* --- another run ------------------------------------------------------------------------------ */

/* Another host waited when the daemon was killed: later requests come after it. */
START_TEST(a_recall_outlives_the_daemon)
{
    story_lasts(story, 1);
    hold(CLAIM());
    story_claim(story, 2, 1, "a", CLAIM());
    story_claim(story, 3, 1, "a", CLAIM());
    story_recalled(story, "a");
    story_gone(story, 2);
    story_gone(story, 3);
    story_skip(story);
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_claim(story, 4, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* Its holder had no session, so nobody has it now. A client may still believe in it for a while. */
START_TEST(a_lease_without_holder_is_given_back_by_the_next_run)
{
    story_until(story, 5000);
    hold(CLAIM());
    story_lasts(story, 2);
    story_claim(story, 2, 2, "a", CLAIM());
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_until(story, 6000);
    story_expect(story, "[5988] release a #1 value 1\n");
}
END_TEST

/* Of two readers only one has a session. The other may believe in the lease until its known end. */
START_TEST(a_reader_without_session_keeps_its_place_in_the_next_run)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a", CLAIM(.limit = FOREVER));
    story_claim(story, 2, 2, "a", CLAIM(.limit = FOREVER));
    story_answer(story, 1, ANSWER_OURS);
    story_restart(story);
    story_until(story, 100);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 3, "a", 0);
    story_skip(story);
    story_until(story, 1000);
    story_expect(story, "[ 988] release a #2 value 1 shared\n");
}
END_TEST

/* A request for several keys had got one of them. Its client was told nothing, so that key is given
 * back at once, and so is the attempt for the other key. */
START_TEST(a_key_of_a_waiting_request_is_given_back_at_once_by_the_next_run)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_restart(story);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    story_until(story, 10);
    story_expect(story, "[   0] release a #1 value 1\n"
                        "[   0] release b #2 value 2\n");
}
END_TEST

/* --- releases --------------------------------------------------------------------------------- */

/* The key may have been left free or not: in both cases it is offered to the waiting hosts before
 * the daemon forgets them. */
START_TEST(what_may_have_been_left_free_is_offered)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 200);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_until(story, 710);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 700] release a #3 value 1\n"
                        "[ 710] forget value 1\n");
}
END_TEST

/* The error of a renewal is forgotten with the next one: after that, others hold the key. */
START_TEST(who_times_out_behind_a_holder_hears_of_no_error_that_is_over)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 5000));
    story_claim(story, 3, 3, "a", CLAIM(.wait_ms = 100));
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 40);
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    story_until(story, 100);
    story_expect(story, "[ 100] 3:3 refused a timeout\n");
}
END_TEST

/* The attempt found the key held, and there is no time for another one. */
START_TEST(a_try_that_may_not_wait_for_another_attempt_is_refused)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0, .attempt_timeout_ms = 5));
    story_until(story, 3);
    story_answer_told(story, 1);
    story_until(story, 20);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   5] 1:1 refused a held remaining 4998\n"
                        "[   5] forget value 1\n");
}
END_TEST

START_TEST(a_try_that_waits_for_a_renewal_hears_that_it_was_not_answered)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    hold(CLAIM());
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 700);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0, .attempt_timeout_ms = 5));
    story_until(story, 705);
    story_expect(story, "[ 705] 2:2 refused a unavailable (no answer from Redis in time)\n");
}
END_TEST

/* --- renewals that shorten -------------------------------------------------------------------- */

/* The daemon cannot know whether the renewal was executed, so it renews the lease within the time
 * that it may have left. */
START_TEST(what_may_have_been_shortened_is_renewed_in_time)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_until(story, 10);
    story_refresh(story, 1, 2, "a", 0, 300);
    story_until(story, 12);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_until(story, 150);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 180);
    story_expect(story, "[  10] renew a #2 shorten to 300\n"
                        "[  12] 1:2 refused a unavailable (it says no)\n"
                        "[  91] renew a #3 shorten to 300\n"
                        "[ 141] renew a #4 shorten to 300\n");
}
END_TEST

/* The lease may be shortened at any time from now on, so a request for a longer one gets another
 * lease. */
START_TEST(nobody_is_granted_what_may_be_shortened)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 3000));
    story_refresh(story, 1, 3, "a", 0, 300);
    story_until(story, 10);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_unlock(story, 1, 4, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2 shorten to 300\n"
                        "[  10] 1:3 refused a unavailable (it says no)\n"
                        "[  10] release a #3 value 1\n"
                        "[  10] lock a #4 ttl 3000 value 2\n"
                        "[  10] 1:4 unlocked a after 10\n"
                        "[  10] forget value 1\n"
                        "[  10] 2:2 granted a fence 164 until 2978\n");
}
END_TEST

/* While the renewal is under way, the daemon waits for its reply. */
START_TEST(a_hand_over_waits_for_what_shortens)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 3000));
    story_refresh(story, 1, 0, "a", 0, 300);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 10);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2 shorten to 300\n"
                        "[   0] renew a #3\n"
                        "[  10] 1:3 unlocked a after 0\n"
                        "[  10] 2:2 granted a fence 101 until 2968\n");
}
END_TEST

/* The holder is told the real end, not a moment that has passed. */
START_TEST(a_refresh_of_what_may_be_shortened_is_worth_what_it_says)
{
    hold(CLAIM(.ttl_ms = 3000, .auto_refresh = false));
    story_refresh(story, 1, 2, "a", 0, 100);
    story_until(story, 2);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_refresh(story, 1, 3, "a", 0, 60000);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 99);
    story_expect(story, "[   0] renew a #2 shorten to 100\n"
                        "[   2] 1:2 refused a unavailable (it says no)\n"
                        "[   2] renew a #3\n"
                        "[   2] 1:3 refreshed a ttl 60000 until 99\n"
                        "[  97] 1 lost a fence 100 (ttl)\n"
                        "[  99] forget value 1\n");
}
END_TEST

/* It does not count from a renewal that was sent before anybody had asked for it. */
START_TEST(a_shorter_life_counts_from_its_request)
{
    hold(CLAIM(.ttl_ms = 3000, .auto_refresh = false));
    story_until(story, 100);
    story_refresh(story, 1, 2, "a", 0, 0);
    story_until(story, 400);
    story_refresh(story, 1, 3, "a", 0, 350);
    story_until(story, 500);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 510);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[ 100] renew a #2\n"
                        "[ 500] 1:2 refreshed a ttl 350 until 745\n"
                        "[ 500] renew a #3 shorten to 350\n"
                        "[ 510] 1:3 refreshed a ttl 350 until 845\n");
}
END_TEST

/* A command that was never sent cannot be executed. Only the one without a reply can. */
START_TEST(what_was_not_sent_does_not_shorten)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_refresh(story, 1, 2, "a", 0, 1000);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_refresh(story, 1, 3, "a", 0, 300);
    story_answer(story, 3, ANSWER_UNSENT);
    story_refresh(story, 1, 4, "a", 0, 800);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2 shorten to 1000\n"
                        "[   0] 1:2 refused a unavailable (it says no)\n"
                        "[   0] renew a #3 shorten to 300\n"
                        "[   0] 1:3 refused a unavailable (it was not sent)\n"
                        "[   0] renew a #4 shorten to 800\n"
                        "[   0] 1:4 refreshed a ttl 800 until 790\n");
}
END_TEST

/* Redis has given a reason, and then the connection breaks: the request gets that reason. */
START_TEST(what_was_not_sent_does_not_hide_the_reason)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 150));
    story_answer(story, 1, ANSWER_TRANSIENT);
    story_until(story, 100);
    story_answer(story, 2, ANSWER_UNSENT);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 150);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[ 100] lock a #2 ttl 1000 value 1\n"
                        "[ 150] 1:1 refused a timeout (it says no)\n"
                        "[ 150] forget value 1\n");
}
END_TEST

/* --- endings ---------------------------------------------------------------------------------- */

/* A lease that lingers was last renewed some time ago, for nobody. */
START_TEST(without_auto_refresh_it_lasts_its_ttl_from_the_grant_on)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    hold(CLAIM());
    story_unlock(story, 1, 2, "a", 0);
    story_until(story, 270);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 500);
    story_skip(story);
    story_claim(story, 2, 3, "a", CLAIM(.auto_refresh = false));
    story_until(story, 510);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[ 500] renew a #3\n"
                        "[ 510] 2:3 granted a fence 101 until 1488\n");
}
END_TEST

/* After the notice of the shutdown, the holder still had the lock until it expired. */
START_TEST(what_ends_by_itself_after_the_stop_is_remembered)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_claim(story, 2, 2, "a", CLAIM(.auto_refresh = false));
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_stop(story);
    story_until(story, 1100);
    story_unlock(story, 2, 3, "a", 0);
    story_expect(story, "[   0] 2 lost a fence 101 (shutdown)\n"
                        "[ 988] forget value 1\n"
                        "[ 988] leave the list\n"
                        "[1100] 2:3 refused a not_held (ttl)\n");
}
END_TEST

/* Redis has reported the result, so there is no doubt. */
START_TEST(an_unlock_that_waits_hears_that_the_lock_was_lost)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 650);
    story_unlock(story, 1, 3, "a", 0);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_answer(story, 2, ANSWER_GONE);
    story_expect(story, "[ 650] 1:3 refused a not_held (deleted)\n"
                        "[ 650] forget value 1\n"
                        "[ 650] lock a #3 ttl 1000 value 2\n");
}
END_TEST

START_TEST(an_unlock_that_waits_hears_of_an_answer_that_did_not_come)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 650);
    story_unlock(story, 1, 3, "a", 0);
    story_skip(story);
    story_until(story, 1151); /* the release, from 981 on, might have had a reply */
    story_expect(story, "[1150] 1:3 refused a unavailable (no answer from Redis in time)\n");
}
END_TEST

Suite *test_story_doubt_suite(void)
{
    Suite *suite = suite_create("story_doubt");
    TCase *tcase = tcase_create("doubt");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, who_waits_behind_a_lost_lease_uses_up_the_attempts);
    tcase_add_test(tcase, a_late_no_still_tells_when_to_come);
    tcase_add_test(tcase, a_try_among_many_is_made_again_only_once);
    tcase_add_test(tcase, a_recall_outlives_the_daemon);
    tcase_add_test(tcase, a_lease_without_holder_is_given_back_by_the_next_run);
    tcase_add_test(tcase, a_reader_without_session_keeps_its_place_in_the_next_run);
    tcase_add_test(tcase, a_key_of_a_waiting_request_is_given_back_at_once_by_the_next_run);
    tcase_add_test(tcase, what_may_have_been_shortened_is_renewed_in_time);
    tcase_add_test(tcase, nobody_is_granted_what_may_be_shortened);
    tcase_add_test(tcase, a_hand_over_waits_for_what_shortens);
    tcase_add_test(tcase, a_shorter_life_counts_from_its_request);
    tcase_add_test(tcase, what_was_not_sent_does_not_shorten);
    tcase_add_test(tcase, what_was_not_sent_does_not_hide_the_reason);
    tcase_add_test(tcase, a_refresh_of_what_may_be_shortened_is_worth_what_it_says);
    tcase_add_test(tcase, what_ends_by_itself_after_the_stop_is_remembered);
    tcase_add_test(tcase, an_unlock_that_waits_hears_that_the_lock_was_lost);
    tcase_add_test(tcase, an_unlock_that_waits_hears_of_an_answer_that_did_not_come);
    tcase_add_test(tcase, who_is_told_why_is_told_so_to_the_end_of_the_step);
    tcase_add_test(tcase, without_auto_refresh_it_lasts_its_ttl_from_the_grant_on);
    tcase_add_test(tcase, what_may_have_been_left_free_is_offered);
    tcase_add_test(tcase, who_times_out_behind_a_holder_hears_of_no_error_that_is_over);
    tcase_add_test(tcase, a_try_that_may_not_wait_for_another_attempt_is_refused);
    tcase_add_test(tcase, a_try_that_waits_for_a_renewal_hears_that_it_was_not_answered);
    suite_add_tcase(suite, tcase);
    return suite;
}
