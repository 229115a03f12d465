/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the core keeps leases over time: renewal, risk, loss, breaks of the connection, and the
 * end of the daemon. With a ttl of 1 s: renewal from 250 ms on, at risk at 600, lost at 981, valid
 * until 988.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_leases_suite(void);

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

START_TEST(a_lease_is_renewed_for_as_long_as_it_is_held)
{
    hold(CLAIM());
    story_until(story, 310);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 620);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 700);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 526] renew a #3\n");
}
END_TEST

/* Temporary errors do not end a lock, and neither does silence. */
START_TEST(a_renewal_that_fails_is_repeated)
{
    hold(CLAIM());
    story_until(story, 310);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 350);
    story_answer(story, 3, ANSWER_REFUSED);
    story_until(story, 560);
    story_answer(story, 5, ANSWER_OURS);
    story_until(story, 600);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 343] renew a #3\n"
                        "[ 383] renew a #4\n"
                        "[ 549] renew a #5\n");
}
END_TEST

START_TEST(the_holder_is_told_of_risk_and_of_rescue)
{
    hold(CLAIM());
    story_until(story, 310);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 650);
    story_link(story, LINK_UP, NULL);
    story_until(story, 652);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 600] 1 at_risk a fence 100 lost at 981\n"
                        "[ 650] renew a #3\n"
                        "[ 652] 1 safe a fence 100 until 1638\n");
}
END_TEST

/* ... and of the loss, before the key can expire in Redis. Nobody gets a grant on this lease. */
START_TEST(the_holder_is_told_of_the_loss_in_time)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_link(story, LINK_DOWN, "refused");
    story_until(story, 1100);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 600] 1 at_risk a fence 100 lost at 981\n"
                        "[ 981] 1 lost a fence 100 (expired)\n"
                        "[ 988] forget value 1\n"
                        "[1100] 1:3 refused a not_held (expired)\n");
}
END_TEST

START_TEST(another_value_ends_a_lease_at_once)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 310);
    story_answer(story, 2, ANSWER_TAKEN);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 310] 1 lost a fence 100 (taken)\n"
                        "[ 310] forget value 1\n"
                        "[ 310] lock a #3 ttl 1000 value 2\n"
                        "[ 310] 1:3 refused a not_held (taken)\n");
}
END_TEST

START_TEST(a_missing_key_ends_a_lease_at_once)
{
    hold(CLAIM());
    story_until(story, 310);
    story_answer(story, 2, ANSWER_GONE);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 310] 1 lost a fence 100 (deleted)\n"
                        "[ 310] forget value 1\n"
                        "[ 310] 1:3 refused a not_held (deleted)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* Time comes first: after a pause, expired leases are handled before anything else. */
START_TEST(after_a_pause_the_loss_comes_first)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 0));
    story_claim(story, 3, 3, "a", CLAIM());
    story_sleep_until(story, 5000);
    story_unlock(story, 1, 4, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 2:2 refused a held remaining 988\n"
                        "[5000] 1 lost a fence 100 (expired)\n"
                        "[5000] forget value 1\n"
                        "[5000] lock a #2 ttl 1000 value 2\n"
                        "[5000] 1:4 refused a not_held (expired)\n");
}
END_TEST

/* A reply to a renewal that came during the pause proves nothing any more. */
START_TEST(after_a_pause_an_old_answer_saves_nothing)
{
    hold(CLAIM());
    story_until(story, 310);
    story_sleep_until(story, 5000);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[5000] 1 lost a fence 100 (expired)\n"
                        "[5000] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* A hand-over waits for a renewal if the lease is at risk. */
START_TEST(no_grant_on_a_lease_at_risk)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 650);
    story_unlock(story, 1, 3, "a", 0);
    story_until(story, 660);
    story_link(story, LINK_UP, NULL);
    story_until(story, 661);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 600] 1 at_risk a fence 100 lost at 981\n"
                        "[ 660] renew a #2\n"
                        "[ 661] 1:3 unlocked a after 650\n"
                        "[ 661] 2:2 granted a fence 101 until 1648\n");
}
END_TEST

/* The key stays in Redis until the holder is known to have been told: it may still believe that it
 * has the lock. */
START_TEST(max_hold_takes_the_lock_away_but_gives_it_to_nobody)
{
    hold(CLAIM(.max_hold_ms = 200));
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 250);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] 1 lost a fence 100 (max_hold)\n"
                        "[ 250] 1:3 refused a not_held (max_hold)\n"
                        "[ 250] 2:2 granted a fence 101 until 988\n");
}
END_TEST

START_TEST(who_never_heard_keeps_it_from_others_until_the_lease_is_over)
{
    hold(CLAIM(.max_hold_ms = 200));
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 982);
    story_answer_taken(story, 2, 18);
    story_until(story, 1100);
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] 1 lost a fence 100 (max_hold)\n"
                        "[ 981] lock a #2 ttl 1000 value 2\n"
                        "[ 988] forget value 1\n"
                        "[1001] lock a #3 ttl 1000 value 2\n"
                        "[1100] 2:2 granted a fence 164 until 1989\n"
                        "[1100] 1:3 refused a not_held (max_hold)\n");
}
END_TEST

START_TEST(who_asks_anew_has_heard)
{
    hold(CLAIM(.max_hold_ms = 200));
    story_until(story, 250);
    story_claim(story, 1, 2, "a", CLAIM());
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] 1 lost a fence 100 (max_hold)\n"
                        "[ 250] 1:2 granted a fence 101 until 988\n");
}
END_TEST

START_TEST(who_tries_anew_has_heard)
{
    hold(CLAIM(.max_hold_ms = 200));
    story_until(story, 250);
    story_claim(story, 1, 2, "a", CLAIM(.wait_ms = 0));
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] 1 lost a fence 100 (max_hold)\n"
                        "[ 250] 1:2 granted a fence 101 until 988\n");
}
END_TEST

START_TEST(without_auto_refresh_it_ends_after_its_ttl)
{
    hold(CLAIM(.auto_refresh = false));
    story_until(story, 900);
    story_refresh(story, 1, 2, "a", 0, 0);
    story_until(story, 901);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 1900);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 900] renew a #2\n"
                        "[ 901] 1:2 refreshed a ttl 1000 until 1888\n"
                        "[1881] 1 lost a fence 100 (ttl)\n"
                        "[1888] forget value 1\n"
                        "[1900] 1:3 refused a not_held (ttl)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The ttl counts from the grant, so this lock is passed on only after a renewal. */
START_TEST(without_auto_refresh_a_hand_over_is_renewed_first)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.auto_refresh = false));
    story_until(story, 200);
    story_unlock(story, 1, 3, "a", 0);
    story_until(story, 201);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 1300);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] renew a #2\n"
                        "[ 201] 1:3 unlocked a after 200\n"
                        "[ 201] 2:2 granted a fence 101 until 1188\n"
                        "[1181] 2 lost a fence 101 (ttl)\n"
                        "[1188] forget value 1\n");
}
END_TEST

START_TEST(a_refresh_waits_for_redis)
{
    hold(CLAIM());
    story_until(story, 100);
    story_refresh(story, 1, 2, "a", 100, 5000);
    story_until(story, 101);
    story_answer(story, 2, ANSWER_OURS);
    story_refresh(story, 1, 3, "a", 99, 0);
    story_refresh(story, 2, 4, "a", 0, 0);
    story_refresh(story, 1, 5, "a", 0, 0);
    story_answer(story, 3, ANSWER_TRANSIENT);
    story_refresh(story, 1, 6, "a", 0, 0);
    story_until(story, 650);
    story_link(story, LINK_DOWN, "refused");
    story_refresh(story, 1, 7, "a", 0, 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 100] renew a #2\n"
                        "[ 101] 1:2 refreshed a ttl 5000 until 5048\n"
                        "[ 101] 1:3 refused a not_held (stale_fence)\n"
                        "[ 101] 2:4 refused a not_held (never)\n"
                        "[ 101] renew a #3\n"
                        "[ 101] 1:5 refused a unavailable (it says no)\n"
                        "[ 101] renew a #4\n"
                        "[ 601] 1:6 refused a unavailable (no answer from Redis in time)\n"
                        "[ 601] renew a #5\n"
                        "[ 650] 1:7 refused a unavailable (refused)\n");
}
END_TEST

START_TEST(a_refresh_finds_out_that_the_lock_is_lost)
{
    hold(CLAIM());
    story_refresh(story, 1, 2, "a", 0, 0);
    story_answer(story, 2, ANSWER_GONE);
    story_refresh(story, 1, 3, "a", 0, 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2\n"
                        "[   0] 1 lost a fence 100 (deleted)\n"
                        "[   0] 1:2 refused a not_held (deleted)\n"
                        "[   0] forget value 1\n"
                        "[   0] 1:3 refused a not_held (deleted)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* An unlock comes during a renewal: the reply to the renewal must not restore the lease. */
START_TEST(an_unlock_overtakes_a_renewal)
{
    hold(CLAIM());
    story_until(story, 310);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 3000);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 263] renew a #2\n"
                        "[ 310] release a #3 value 1\n"
                        "[ 310] 1:2 unlocked a after 310\n"
                        "[ 310] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* Peers 1 and 2 pass the lock back and forth, beginning with peer 1. */
static void hand_over(uint64_t n_turns)
{
    for (uint64_t turn = 0; turn < n_turns; turn++) {
        uint64_t holder = 1 + turn % 2;
        story_claim(story, 3 - holder, 100 + turn, "a", CLAIM());
        story_unlock(story, holder, 0, "a", 0);
    }
}

/* Each hand-over uses one fence of the block. When half of them are gone, a renewal brings a larger
 * block. */
START_TEST(fences_grow_through_hand_overs)
{
    hold(CLAIM());
    hand_over(30);
    story_skip(story);
    hand_over(2);
    story_answer(story, 2, ANSWER_OURS);
    hand_over(2);
    story_expect(story, "[   0] 2:100 granted a fence 131 until 988\n"
                        "[   0] renew a #2 fences 256\n"
                        "[   0] 1:101 granted a fence 132 until 988\n"
                        "[   0] 2:100 granted a fence 164 until 988\n"
                        "[   0] 1:101 granted a fence 165 until 988\n");
}
END_TEST

/* ... and if there are none left, a grant waits for one. */
START_TEST(no_grant_without_a_fence)
{
    hold(CLAIM());
    hand_over(62);
    story_skip(story);
    hand_over(2);
    story_until(story, 10);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] 2:100 granted a fence 163 until 988\n"
                        "[  10] 1:101 granted a fence 164 until 988\n");
}
END_TEST

/* After a break everything is due at once: renewals, attempts and releases. */
START_TEST(after_a_break_everything_is_due_at_once)
{
    hold(CLAIM());
    story_claim(story, 1, 2, "b", CLAIM());
    story_claim(story, 1, 3, "c", CLAIM());
    story_answer(story, 2, ANSWER_OURS);
    story_answer_taken(story, 3, 5000);
    story_unlock(story, 1, 0, "b", 0);
    story_answer(story, 4, ANSWER_UNKNOWN);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 20);
    story_link(story, LINK_UP, NULL);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] lock b #2 ttl 1000 value 2\n"
                        "[   0] lock c #3 ttl 1000 value 3\n"
                        "[   0] 1:2 granted b fence 164 until 988\n"
                        "[   0] release b #4 value 2\n"
                        "[  20] release b #5 value 2\n"
                        "[  20] renew a #6\n"
                        "[  20] lock c #7 ttl 1000 value 3\n");
}
END_TEST

/* While the link is connecting, an attempt waits for the result. If the link is down, the attempt
 * fails, and with fail_fast also the request. */
START_TEST(without_a_link_attempts_wait_or_fail)
{
    story_link(story, LINK_CONNECTING, NULL);
    story_claim(story, 1, 1, "a", CLAIM(.fail_fast = true));
    story_claim(story, 2, 2, "b", CLAIM(.attempt_timeout_ms = 30, .wait_ms = 0));
    story_claim(story, 3, 3, "c", CLAIM(.wait_ms = 500));
    story_until(story, 50);
    story_link(story, LINK_DOWN, "refused");
    story_claim(story, 4, 4, "d", CLAIM(.wait_ms = 0));
    story_claim(story, 5, 5, "e", CLAIM(.retry_max = 2));
    story_until(story, 300);
    story_link(story, LINK_UP, NULL);
    story_until(story, 301);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[  30] 2:2 refused b unavailable (not connected to Redis yet)\n"
                        "[  50] 1:1 refused a unavailable (refused)\n"
                        "[  50] 4:4 refused d unavailable (refused)\n"
                        "[ 250] 5:5 refused e unavailable (refused)\n"
                        "[ 300] lock c #1 ttl 1000 value 1\n"
                        "[ 301] 3:3 granted c fence 100 until 1288\n");
}
END_TEST

/* The holder is told that the daemon stops, and may still unlock. A lock that is not unlocked is
 * left to expire. */
START_TEST(the_daemon_stops)
{
    hold(CLAIM());
    story_claim(story, 1, 2, "b", CLAIM());
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 2, 3, "a", CLAIM());
    story_stop(story);
    story_claim(story, 3, 4, "c", CLAIM());
    story_refresh(story, 1, 5, "a", 0, 0);
    story_unlock(story, 1, 6, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 900);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] lock b #2 ttl 1000 value 2\n"
                        "[   0] 1:2 granted b fence 164 until 988\n"
                        "[   0] 2:3 refused a shutting_down\n"
                        "[   0] 1 lost a fence 100 (shutdown)\n"
                        "[   0] 1 lost b fence 164 (shutdown)\n"
                        "[   0] 3:4 refused c shutting_down\n"
                        "[   0] 1:5 refused a shutting_down\n"
                        "[   0] release a #3 value 1\n"
                        "[   0] 1:6 unlocked a after 0\n"
                        "[   0] forget value 1\n");
}
END_TEST

START_TEST(force_unlock_takes_it_from_a_local_holder)
{
    hold(CLAIM());
    story_force(story, 9, 2, "a");
    story_answer(story, 2, ANSWER_OURS);
    story_unlock(story, 1, 3, "a", 0);
    story_force(story, 9, 4, "b");
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1 lost a fence 100 (forced)\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] 9:2 forced a\n"
                        "[   0] forget value 1\n"
                        "[   0] 1:3 refused a not_held (forced)\n"
                        "[   0] force b\n");
}
END_TEST

/* An administrator, on this host or another one, takes the lock away. Its holder may need time to
 * clean up. The next client gets the key when that is done, ... */
START_TEST(what_is_taken_away_is_free_when_its_holder_has_ended)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    if (_i == 0) {
        story_take_away(story, 9, 9, "a");
        story_expect(story, "[   0] 1 lost a fence 100 (forced)\n"
                            "[   0] 9:9 forced a\n");
    } else {
        story_revoked(story, 1);
        story_answer_revoked(story, 2);
        story_expect(story, "[   0] 1 lost a fence 100 (forced)\n"
                            "[   0] renew a #2\n");
    }
    story_until(story, 500);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, _i == 0 ? "[ 500] 1:3 refused a not_held (forced)\n"
                                  "[ 500] lock a #2 ttl 1000 value 2\n"
                                  "[ 500] release a #3 value 1\n"
                                : "[ 500] 1:3 refused a not_held (forced)\n"
                                  "[ 500] lock a #3 ttl 1000 value 2\n"
                                  "[ 500] release a #4 value 1\n");
}
END_TEST

/* The reply to the unlock waits for the renewal that the next claim needs. */
START_TEST(an_unlock_is_answered_when_its_lease_is_taken_away)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.auto_refresh = false, .ttl_ms = 900));
    story_unlock(story, 1, 3, "a", 0);
    story_skip(story);
    story_force(story, 9, 9, "a");
    story_expect(story, "[   0] 1:3 unlocked a after 0\n"
                        "[   0] release a #3 value 1\n"
                        "[   0] lock a #4 ttl 900 value 2\n");
}
END_TEST

/* At the latest, the key is free when the validity that its holder knows has expired. */
START_TEST(what_is_taken_away_runs_out_if_its_holder_does_not_answer)
{
    hold(CLAIM());
    story_take_away(story, 9, 9, "a");
    story_skip(story);
    story_until(story, 5000);
    story_expect(story, "[ 988] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* Another thread of the same client might be working under the lock. */
START_TEST(what_is_taken_away_from_oneself_waits_for_the_unlock)
{
    hold(CLAIM());
    story_skip(story);
    story_take_away(story, 1, 2, "a");
    story_expect(story, "[   0] 1 lost a fence 100 (forced)\n"
                        "[   0] 1:2 forced a\n");
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] 1:3 refused a not_held (forced)\n"
                        "[   0] release a #2 value 1\n");
}
END_TEST

/* The message comes before the reply to the attempt. Nobody gets a lock that Redis does not
 * have. */
START_TEST(what_is_taken_away_before_it_is_there_is_given_back)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_skip(story);
    story_revoked(story, 1);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* An unlock gets its reply when the lock has been passed on, or when its state cannot be known. */
START_TEST(an_unlock_waits_for_the_hand_over)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 650);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_until(story, 660);
    story_link(story, LINK_DOWN, "refused");
    story_until(story, 1000);
    story_expect(story, "[ 660] 1:3 refused a unavailable (refused)\n");
    /* Nobody used the lease at its end: it is given back, because a renewal may have reached
     * Redis. */
    story_link(story, LINK_UP, NULL);
    story_expect(story, "[1000] lock a #2 ttl 1000 value 2\n"
                        "[1000] release a #3 value 1\n");
}
END_TEST

/* Without auto_refresh, Redis must have the requested ttl before the grant. */
START_TEST(without_auto_refresh_a_shorter_lease_is_not_enough)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 1000));
    story_gone(story, 1);
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 60000, .auto_refresh = false));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 1);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] renew a #2\n"
                        "[   1] 2:2 granted a fence 100 until 59398\n");
}
END_TEST

/* ... and a longer lease is shortened as requested. The end that the holder was told does not
 * change. */
START_TEST(without_auto_refresh_a_longer_lease_ends_no_later)
{
    hold(CLAIM(.ttl_ms = 20000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 500, .auto_refresh = false));
    story_claim(story, 3, 3, "a", CLAIM());
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 600);
    story_expect(story, "[   0] lock a #1 ttl 20000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 19798\n"
                        "[   0] renew a #2 shorten to 500\n"
                        "[   0] 2:2 granted a fence 101 until 493\n"
                        "[ 489] 2 lost a fence 101 (ttl)\n"
                        "[ 489] lock a #3 ttl 1000 value 2\n"
                        "[ 493] forget value 1\n");
}
END_TEST

/* Redis confirms the lease, but its counter gives no fences: the daemon asks again, with pauses. */
START_TEST(without_fences_the_waiting_goes_on_slowly)
{
    hold(CLAIM());
    hand_over(62);
    story_claim(story, 2, 300, "a", CLAIM(.wait_ms = 100));
    story_unlock(story, 1, 0, "a", 0);
    story_claim(story, 1, 301, "a", CLAIM(.wait_ms = 100));
    story_skip(story);
    story_unlock(story, 2, 0, "a", 0);
    story_answer_without_fences(story, 2);
    story_until(story, 40);
    story_answer_without_fences(story, 3);
    story_until(story, 110);
    story_expect(story, "[  33] renew a #3 fences 256\n"
                        "[  73] renew a #4 fences 256\n"
                        "[ 100] 1:301 refused a timeout (Redis did not issue a fencing token)\n"
                        "[ 100] release a #5 value 1\n");
}
END_TEST

/* force_unlock comes while a lock command is under way. */
START_TEST(force_unlock_overtakes_nothing)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_force(story, 9, 2, "a");
    story_answer(story, 1, ANSWER_OURS);
    story_forced(story, 9, 2, "a");
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] force a\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1 lost a fence 100 (forced)\n"
                        "[   0] forget value 1\n"
                        "[   0] 9:2 forced a\n"
                        "[   0] 1:3 refused a not_held (forced)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* A lock that was reported lost at the shutdown, and then ran out, is remembered. */
START_TEST(an_unlock_after_the_stop_may_come_too_late)
{
    hold(CLAIM());
    story_stop(story);
    story_until(story, 1200);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1 lost a fence 100 (shutdown)\n"
                        "[ 988] forget value 1\n"
                        "[ 988] leave the list\n"
                        "[1200] 1:2 refused a not_held (expired)\n");
    story_expect_nothing_left(story);
}
END_TEST

/* An unlock of another grant does not affect this one. */
START_TEST(a_stale_unlock_tells_nothing_of_a_revoked_grant)
{
    hold(CLAIM(.max_hold_ms = 200));
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 250);
    story_unlock(story, 1, 3, "a", 99);
    story_unlock(story, 1, 4, "a", 100);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 200] 1 lost a fence 100 (max_hold)\n"
                        "[ 250] 1:3 refused a not_held (max_hold)\n"
                        "[ 250] 1:4 refused a not_held (max_hold)\n"
                        "[ 250] 2:2 granted a fence 101 until 988\n");
}
END_TEST

/* The ttl of the current holder decides how long others must wait if this host fails, so Redis is
 * told soon. A holder that wants a longer ttl than that of the lease waits for a renewal. */
START_TEST(a_hand_over_to_another_ttl)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 300));
    story_claim(story, 3, 3, "a", CLAIM(.ttl_ms = 9000));
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 110);
    story_answer(story, 2, ANSWER_OURS);
    story_unlock(story, 2, 0, "a", 0);
    story_until(story, 115);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 3000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 2968\n"
                        "[   0] 2:2 granted a fence 101 until 295\n"
                        "[ 100] renew a #2 shorten to 300\n"
                        "[ 110] renew a #3\n"
                        "[ 115] 3:3 granted a fence 102 until 9018\n");
}
END_TEST

/* A renewal that may shorten the lease has no reply. It may have been executed, or may still be, so
 * nobody relies on the lease for longer than it says, whatever another renewal has promised
 * meanwhile. */
START_TEST(a_renewal_that_shortens_may_come_late)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_until(story, 10);
    story_refresh(story, 1, 2, "a", 0, 300);
    story_until(story, 20);
    story_refresh(story, 1, 3, "a", 0, 3000);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 110);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 3000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 2968\n"
                        "[  10] renew a #2 shorten to 300\n"
                        "[  20] 1:2 refused a unavailable (it says no)\n"
                        "[  20] renew a #3\n"
                        "[  20] 1:3 refreshed a ttl 3000 until 315\n"
                        "[ 101] renew a #4\n");
    story_until(story, 389);
    story_expect(story, "[ 182] renew a #5\n"
                        "[ 232] renew a #6\n"
                        "[ 281] 1 at_risk a fence 100 lost at 393\n"
                        "[ 282] renew a #7\n"
                        "[ 332] renew a #8\n"
                        "[ 382] renew a #9\n");
}
END_TEST

/* If the reply comes later, the renewal has been executed, and cannot do more harm. */
START_TEST(a_renewal_that_shortens_is_answered_late)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_until(story, 10);
    story_refresh(story, 1, 0, "a", 0, 300);
    story_until(story, 60);
    story_refresh(story, 1, 3, "a", 0, 3000);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 3000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 2968\n"
                        "[  10] renew a #2 shorten to 300\n"
                        "[  60] renew a #3 shorten to 300\n"
                        "[  60] renew a #4\n"
                        "[  60] 1:3 refreshed a ttl 3000 until 3028\n");
}
END_TEST

/* If it was not executed, nothing has changed. */
START_TEST(a_renewal_that_shortens_is_refused)
{
    hold(CLAIM(.ttl_ms = 3000));
    story_until(story, 10);
    story_refresh(story, 1, 2, "a", 0, 300);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_skip(story);
    story_link(story, LINK_DOWN, "gone");
    story_until(story, 1900);
    story_expect(story, "[1800] 1 at_risk a fence 100 lost at 2951\n");
}
END_TEST

/* For as long as the key may exist. */
START_TEST(a_release_is_repeated_for_the_longest_ttl_that_redis_may_know)
{
    hold(CLAIM(.ttl_ms = 3600000));
    story_until(story, 10);
    story_refresh(story, 1, 2, "a", 0, 100);
    story_until(story, 12);
    story_answer(story, 2, ANSWER_UNKNOWN);
    story_link(story, LINK_CONNECTING, NULL);
    story_unlock(story, 1, 3, "a", 0);
    story_until(story, 3000);
    story_link(story, LINK_UP, NULL);
    story_until(story, 3100);
    story_expect(story, "[   0] lock a #1 ttl 3600000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 3563998\n"
                        "[  10] renew a #2 shorten to 100\n"
                        "[  12] 1:2 refused a unavailable (it says no)\n"
                        "[ 512] 1:3 refused a unavailable (no answer from Redis in time)\n"
                        "[3000] release a #3 value 1\n");
}
END_TEST

START_TEST(a_release_of_what_was_shortened_is_soon_over)
{
    hold(CLAIM(.ttl_ms = 3600000));
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 1000));
    story_unlock(story, 1, 0, "a", 0);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 100);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 2, ANSWER_OURS);
    story_link(story, LINK_DOWN, "refused");
    story_gone(story, 2);
    story_until(story, 5000);
    story_expect(story, "[   0] lock a #1 ttl 3600000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 3563998\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[ 100] renew a #2 shorten to 1000\n"
                        "[2122] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The time of the notices depends on the ttl that the holder was promised, not on the one that it
 * asks for. */
START_TEST(who_asks_for_more_time_does_not_lose_what_is_left)
{
    hold(CLAIM(.ttl_ms = 300, .auto_refresh = false));
    story_until(story, 200);
    story_refresh(story, 1, 2, "a", 0, 60000);
    story_until(story, 202);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 59400);
    story_expect(story, "[   0] lock a #1 ttl 300 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 295\n"
                        "[ 200] renew a #2\n"
                        "[ 202] 1:2 refreshed a ttl 60000 until 59598\n");
    story_until(story, 59600);
    story_expect(story, "[59448] 1 lost a fence 100 (ttl)\n"
                        "[59598] forget value 1\n");
}
END_TEST

/* The pause after a refusal depends on the current ttl of the lease, not on the future one. */
START_TEST(a_short_lease_that_is_to_be_a_long_one_is_tried_in_time)
{
    hold(CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 30000));
    story_until(story, 100);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_until(story, 150);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 100] renew a #2\n"
                        "[ 133] renew a #3\n"
                        "[ 150] 2:2 granted a fence 101 until 29831\n");
}
END_TEST

/* The attempt with the late reply makes a lease. The next attempt is still under way, after the
 * DEL. */
START_TEST(what_is_forced_while_another_attempt_is_under_way_is_given_back)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_until(story, 550);
    story_force(story, 9, 9, "a");
    story_until(story, 610);
    story_answer(story, 1, ANSWER_OURS);
    story_gone(story, 1);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[ 550] force a\n"
                        "[ 600] lock a #2 ttl 1000 value 1\n"
                        "[ 610] renew a #3\n"
                        "[ 610] release a #4 value 1\n");
}
END_TEST

START_TEST(what_was_taken_may_have_queued_and_is_given_back)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_until(story, 600);
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_answer_taken(story, 2, 1000);
    story_expect(story, "[ 600] lock a #4 ttl 1000 value 2\n"
                        "[ 600] release a #5 value 1\n");
}
END_TEST

/* Not before 988: until then a holder may believe that it has the lock. */
START_TEST(what_has_run_out_but_may_be_set_again_is_given_back_at_its_end)
{
    story_claim(story, 1, 1, "a", CLAIM(.attempt_timeout_ms = 100));
    story_until(story, 250);
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_until(story, 980);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 982);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_until(story, 1000);
    story_expect(story, "[ 988] release a #8 value 1\n");
}
END_TEST

Suite *test_story_leases_suite(void)
{
    Suite *suite = suite_create("story_leases");
    TCase *tcase = tcase_create("leases");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_lease_is_renewed_for_as_long_as_it_is_held);
    tcase_add_test(tcase, a_renewal_that_fails_is_repeated);
    tcase_add_test(tcase, the_holder_is_told_of_risk_and_of_rescue);
    tcase_add_test(tcase, the_holder_is_told_of_the_loss_in_time);
    tcase_add_test(tcase, another_value_ends_a_lease_at_once);
    tcase_add_test(tcase, a_missing_key_ends_a_lease_at_once);
    tcase_add_test(tcase, after_a_pause_the_loss_comes_first);
    tcase_add_test(tcase, after_a_pause_an_old_answer_saves_nothing);
    tcase_add_test(tcase, no_grant_on_a_lease_at_risk);
    tcase_add_test(tcase, max_hold_takes_the_lock_away_but_gives_it_to_nobody);
    tcase_add_test(tcase, who_never_heard_keeps_it_from_others_until_the_lease_is_over);
    tcase_add_test(tcase, who_asks_anew_has_heard);
    tcase_add_test(tcase, who_tries_anew_has_heard);
    tcase_add_test(tcase, without_auto_refresh_it_ends_after_its_ttl);
    tcase_add_test(tcase, without_auto_refresh_a_hand_over_is_renewed_first);
    tcase_add_test(tcase, a_refresh_waits_for_redis);
    tcase_add_test(tcase, a_refresh_finds_out_that_the_lock_is_lost);
    tcase_add_test(tcase, an_unlock_overtakes_a_renewal);
    tcase_add_test(tcase, fences_grow_through_hand_overs);
    tcase_add_test(tcase, no_grant_without_a_fence);
    tcase_add_test(tcase, after_a_break_everything_is_due_at_once);
    tcase_add_test(tcase, without_a_link_attempts_wait_or_fail);
    tcase_add_test(tcase, the_daemon_stops);
    tcase_add_test(tcase, force_unlock_takes_it_from_a_local_holder);
    tcase_add_test(tcase, an_unlock_is_answered_when_its_lease_is_taken_away);
    tcase_add_loop_test(tcase, what_is_taken_away_is_free_when_its_holder_has_ended, 0, 2);
    tcase_add_test(tcase, what_is_taken_away_runs_out_if_its_holder_does_not_answer);
    tcase_add_test(tcase, what_is_taken_away_from_oneself_waits_for_the_unlock);
    tcase_add_test(tcase, what_is_taken_away_before_it_is_there_is_given_back);
    tcase_add_test(tcase, an_unlock_waits_for_the_hand_over);
    tcase_add_test(tcase, without_auto_refresh_a_shorter_lease_is_not_enough);
    tcase_add_test(tcase, without_auto_refresh_a_longer_lease_ends_no_later);
    tcase_add_test(tcase, without_fences_the_waiting_goes_on_slowly);
    tcase_add_test(tcase, force_unlock_overtakes_nothing);
    tcase_add_test(tcase, an_unlock_after_the_stop_may_come_too_late);
    tcase_add_test(tcase, a_stale_unlock_tells_nothing_of_a_revoked_grant);
    tcase_add_test(tcase, a_hand_over_to_another_ttl);
    tcase_add_test(tcase, a_renewal_that_shortens_may_come_late);
    tcase_add_test(tcase, a_renewal_that_shortens_is_answered_late);
    tcase_add_test(tcase, a_renewal_that_shortens_is_refused);
    tcase_add_test(tcase, a_release_is_repeated_for_the_longest_ttl_that_redis_may_know);
    tcase_add_test(tcase, a_release_of_what_was_shortened_is_soon_over);
    tcase_add_test(tcase, who_asks_for_more_time_does_not_lose_what_is_left);
    tcase_add_test(tcase, a_short_lease_that_is_to_be_a_long_one_is_tried_in_time);
    tcase_add_test(tcase, what_is_forced_while_another_attempt_is_under_way_is_given_back);
    tcase_add_test(tcase, what_was_taken_may_have_queued_and_is_given_back);
    tcase_add_test(tcase, what_has_run_out_but_may_be_set_again_is_given_back_at_its_end);
    suite_add_tcase(suite, tcase);
    return suite;
}
