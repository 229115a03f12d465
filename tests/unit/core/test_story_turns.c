/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the core shares a key with other hosts: recall, passing on, offers, and leases that
 * linger. Time is virtual; see tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_turns_suite(void);

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void set_up_lingering(void)
{
    set_up();
    story_settings(story)->linger_ms = 500;
    story_apply(story);
}

static void tear_down(void)
{
    story = story_free(story);
}

/* Peer 1 holds the key "a", with value 1, from instant 0 on. */
static void hold(void)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

/* --- turns ------------------------------------------------------------------------------------ */

/* A thousand hosts would keep Redis busy, if each asked at its interval. */
START_TEST(many_hosts_that_wait_ask_less_often)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_queued(story, 1, 11);
    story_until(story, 100);
    story_answer_queued(story, 2, 31);
    story_until(story, 400);
    story_answer_queued(story, 3, 1);
    story_until(story, 450);
    story_offered(story, "a"); /* this is not put off */
    story_answer_found(story, 4);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[ 100] lock a #2 ttl 1000 value 1\n"
                        "[ 400] lock a #3 ttl 1000 value 1\n"
                        "[ 450] lock a #4 ttl 1000 value 1\n"
                        "[ 450] 1:1 granted a fence 100 until 1438\n");
}
END_TEST

START_TEST(recalled_it_serves_those_who_had_asked)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 10);
    story_recalled(story, "a");
    story_claim(story, 3, 3, "a", CLAIM());
    story_recalled(story, "a"); /* says nothing new */
    story_unlock(story, 1, 4, "a", 0);
    story_unlock(story, 2, 5, "a", 0);
    story_answer_wanted(story, 2);
    story_answer_taken(story, 3, 900);
    story_expect(story, "[  10] 1:4 unlocked a after 10\n"
                        "[  10] 2:2 granted a fence 101 until 988\n"
                        "[  10] release a #2 value 1\n"
                        "[  10] lock a #3 ttl 1000 value 2\n"
                        "[  10] 2:5 unlocked a after 0\n"
                        "[  10] forget value 1\n");
    ck_assert_uint_eq(story_stats(story)->recalls, 2);
    ck_assert_uint_eq(story_stats(story)->handoffs, 1);
}
END_TEST

/* Nobody waits on this host: the key is passed on at the unlock, and not before. */
START_TEST(recalled_from_its_holder)
{
    hold();
    story_recalled(story, "a");
    story_until(story, 20);
    story_expect(story, "");
    story_unlock(story, 1, 2, "a", 0);
    story_answer_wanted(story, 2);
    story_expect(story, "[  20] release a #2 value 1\n"
                        "[  20] 1:2 unlocked a after 20\n"
                        "[  20] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_host_that_gets_its_turn_serves_those_it_has_then)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_claim(story, 3, 3, "a", CLAIM());
    story_unlock(story, 1, 0, "a", 0);
    story_unlock(story, 2, 0, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* The message may overtake the answer to the attempt. */
START_TEST(recalled_before_the_answer_came)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_recalled(story, "a");
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* But a message about an earlier holder has no effect. */
START_TEST(recalled_and_then_refused)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_recalled(story, "a");
    story_answer_taken(story, 1, 900);
    story_until(story, 100);
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[ 100] 2:2 granted a fence 101 until 1088\n");
}
END_TEST

/* If the message is lost, the next renewal finds out. */
START_TEST(a_renewal_tells_of_other_hosts)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 333);
    story_answer_wanted(story, 2);
    story_claim(story, 3, 3, "a", CLAIM());
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_unlock(story, 2, 0, "a", 0);
    story_expect(story, "[ 333] 2:2 granted a fence 101 until 1251\n"
                        "[ 333] release a #3 value 1\n"
                        "[ 333] lock a #4 ttl 1000 value 2\n");
}
END_TEST

/* Without other hosts there is no limit, and no command. */
START_TEST(alone_it_goes_on_without_end)
{
    hold();
    for (uint64_t i = 2; i < 50; i++) {
        story_claim(story, i, i, "a", CLAIM());
        story_unlock(story, i - 1, 0, "a", 0);
    }
    ck_assert_uint_eq(story_stats(story)->handovers, 48);
    ck_assert_uint_eq(story_stats(story)->handoffs, 0);
}
END_TEST

/* If a claim from before the recall leaves, claims from after the recall do not take its place. */
START_TEST(the_batch_shrinks_with_those_who_leave)
{
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_recalled(story, "a");
    story_claim(story, 3, 3, "a", CLAIM());
    story_gone(story, 2);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* The remaining requests join the queue in Redis at once, even if they have tried a moment
 * before. */
START_TEST(the_rest_does_not_wait_for_its_interval)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 5000));
    story_answer_taken(story, 1, 9000);
    story_gone(story, 1);
    story_claim(story, 3, 3, "a", CLAIM(.retry_interval_ms = 5000));
    story_answer(story, 2, ANSWER_OURS); /* the attempt for peer 3 */
    story_skip(story);
    story_recalled(story, "a");
    story_claim(story, 4, 4, "a", CLAIM(.retry_interval_ms = 5000));
    story_unlock(story, 2, 0, "a", 0);
    story_unlock(story, 3, 0, "a", 0);
    story_expect(story, "[   0] 3:3 granted a fence 101 until 988\n"
                        "[   0] release a #3 value 1\n"
                        "[   0] lock a #4 ttl 1000 value 2\n");
}
END_TEST

/* --- waiting for one's turn ------------------------------------------------------------------- */

START_TEST(offered_it_asks_at_once)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000, .retry_max = 0, .wait_ms = 50));
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000, .retry_max = 1));
    story_answer_taken(story, 1, 30000);
    story_until(story, 20);
    story_offered(story, "a");
    story_answer_found(story, 2);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 refused a held remaining 30000\n"
                        "[  20] lock a #2 ttl 1000 value 1\n"
                        "[  20] 2:2 granted a fence 100 until 1008\n");
    ck_assert_uint_eq(story_stats(story)->offers, 1);
    ck_assert_uint_eq(story_stats(story)->offers_missed, 0);
}
END_TEST

/* The daemon does not trust the message: Redis says that another host has the key. This does not
 * count as an attempt. */
START_TEST(offered_but_not_so)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_max = 1));
    story_answer_taken(story, 1, 30000);
    for (uint64_t op_id = 2; op_id < 6; op_id++) {
        story_offered(story, "a");
        story_answer_taken(story, op_id, 30000);
    }
    story_skip(story);
    story_until(story, 100);
    story_answer_taken(story, 6, 30000);
    story_expect(story, "[ 100] lock a #6 ttl 1000 value 1\n"
                        "[ 100] 1:1 refused a held remaining 30000\n"
                        "[ 100] release a #7 value 1\n");
}
END_TEST

/* The attempt that is under way may have been too early. */
START_TEST(offered_while_an_attempt_is_under_way)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_offered(story, "a");
    story_answer_taken(story, 1, 30000);
    story_answer_found(story, 2);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] lock a #2 ttl 1000 value 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n");
}
END_TEST

/* Nobody here wants the key (any more), or this host already has it: there is nothing to do. */
START_TEST(offered_in_vain)
{
    story_offered(story, "a");
    story_recalled(story, "a");
    story_expect_nothing_left(story);
    hold();
    story_offered(story, "a");
    story_expect(story, "");
}
END_TEST

/* The message was lost. The next attempt finds the key, which is counted. */
START_TEST(an_offer_that_was_missed)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_taken(story, 1, 30000);
    story_until(story, 100);
    story_answer_found(story, 2);
    ck_assert_uint_eq(story_stats(story)->offers_missed, 1);
}
END_TEST

/* This host's own attempt without a reply is not an offer. */
START_TEST(what_an_own_attempt_has_set_is_no_offer)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_until(story, 600);
    story_answer_found(story, 2);
    ck_assert_uint_eq(story_stats(story)->offers_missed, 0);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
}
END_TEST

START_TEST(after_a_break_of_the_ear_all_is_looked_at)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_claim(story, 1, 2, "b", CLAIM());
    story_answer_taken(story, 1, 30000);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_hearing(story);
    story_expect(story, "[   0] lock a #3 ttl 1000 value 1\n");
}
END_TEST

/* A host that has crashed delays the others by its ttl, but not by another interval. */
START_TEST(an_attempt_comes_when_the_lease_ends)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 700);
    story_until(story, 705);
    story_answer_taken(story, 2, 400); /* the lease was renewed, or there is another one */
    story_until(story, 10000);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[ 701] lock a #2 ttl 1000 value 1\n"
                        "[1106] lock a #3 ttl 1000 value 1\n");
}
END_TEST

/* A claim that leaves the queue here also leaves the one in Redis. */
START_TEST(who_leaves_waits_nowhere)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_taken(story, 1, 30000);
    story_gone(story, 1);
    story_until(story, 5);
    story_answer(story, 2, ANSWER_TAKEN);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] release a #2 value 1\n"
                        "[   5] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* If the daemon cannot leave the queue now, it keeps the place and tries again later. */
START_TEST(who_may_not_leave_says_so_again)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_taken(story, 1, 30000);
    story_gone(story, 1);
    story_answer(story, 2, ANSWER_REFUSED);
    story_skip(story);
    story_until(story, 40);
    story_answer(story, 3, ANSWER_TAKEN);
    story_expect(story, "[  33] release a #3 value 1\n"
                        "[  40] forget value 1\n");
}
END_TEST

/* `try_lock` does not join the queue. A waiting request that comes meanwhile does, at once. */
START_TEST(a_try_does_not_queue)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer_taken(story, 1, 30000);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   0] 1:1 refused a held remaining 30000\n"
                        "[   0] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* --- programs without a queue ----------------------------------------------------------------- */

/* The key has been passed from host to host for 200 ms: it is left free for a moment before the
 * next one gets it. */
START_TEST(now_and_then_it_is_left_free)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 200);
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 300);
    story_answer_wanted(story, 3);
    story_expect(story, "[ 200] release a #2 value 1 left free\n"
                        "[ 200] 1:3 unlocked a after 200\n"
                        "[ 203] release a #3 value 1\n"
                        "[ 203] lock a #4 ttl 1000 value 2\n"
                        "[ 300] forget value 1\n");
}
END_TEST

/* Not at every turn. */
START_TEST(mostly_it_is_offered_at_once)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 99);
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[  99] release a #2 value 1\n"
                        "[  99] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* A program has taken the key in that moment. */
START_TEST(what_is_left_free_may_be_taken)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 150);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 160);
    story_answer(story, 3, ANSWER_TAKEN);
    story_expect(story, "[ 150] release a #2 value 1 left free\n"
                        "[ 150] 1:3 unlocked a after 150\n"
                        "[ 152] release a #3 value 1\n"
                        "[ 160] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The link breaks in that moment: this does not delay the waiting requests. */
START_TEST(left_free_when_the_link_breaks)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 200);
    story_claim(story, 2, 2, "a", CLAIM(.fail_fast = true));
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_link(story, LINK_CONNECTING, NULL);
    story_link(story, LINK_DOWN, "gone");
    story_expect(story, "[ 200] 2:2 refused a unavailable (gone)\n");
    story_until(story, 250);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 3, ANSWER_GONE);
    story_expect(story, "[ 250] release a #3 value 1\n"
                        "[ 250] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The key could not be left free: this delays nothing, and the next release offers it. */
START_TEST(left_free_in_vain)
{
    static const enum answer answers[] = {ANSWER_TRANSIENT, ANSWER_UNKNOWN, ANSWER_REFUSED};
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_wanted(story, 1);
    story_until(story, 150);
    story_claim(story, 2, 2, "a", CLAIM());
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, answers[_i]);
    story_expect(story, "[ 150] release a #2 value 1 left free\n"
                        "[ 150] release a #3 value 1\n"
                        "[ 150] lock a #4 ttl 1000 value 2\n");
}
END_TEST

/* The attempt that only joins the queue does not count for the request. */
START_TEST(who_may_try_once_tries_when_the_expired_lease_is_gone)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.retry_max = 0));
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 980);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_until(story, 982);
    story_answer_taken(story, 3, 20);
    story_until(story, 1003);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[ 981] 1 lost a fence 100 (expired)\n"
                        "[ 981] lock a #3 ttl 1000 value 2\n"
                        "[ 988] forget value 1\n"
                        "[1003] lock a #4 ttl 1000 value 2\n"
                        "[1003] 2:2 granted a fence 164 until 1991\n");
}
END_TEST

/* The same for an attempt that is made because the link is back. */
START_TEST(who_may_try_once_outlasts_a_break_of_the_link)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.retry_max = 0));
    story_link(story, LINK_DOWN, "refused");
    story_until(story, 985);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    story_until(story, 987);
    story_answer_taken(story, 2, 25);
    story_until(story, 1020);
    story_expect(story, "[ 985] lock a #2 ttl 1000 value 2\n"
                        "[ 988] forget value 1\n"
                        "[1013] lock a #3 ttl 1000 value 2\n");
}
END_TEST

/* The attempt that is under way does not join the queue, and the daemon does not wait for it any
 * longer. */
START_TEST(who_comes_behind_an_impatient_try_queues_at_once)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0, .attempt_timeout_ms = 1));
    story_cancel(story, 1, 0, "a", 1);
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000));
    story_until(story, 2);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 no queue\n"
                        "[   0] 1:1 refused a cancelled\n"
                        "[   1] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* Nobody waits when the message comes, but an attempt is under way, and a request begins to wait
 * before its reply. */
START_TEST(an_offer_to_who_has_just_left_is_for_who_comes_then)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_cancel(story, 1, 0, "a", 1);
    story_offered(story, "a");
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 1000);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 refused a cancelled\n"
                        "[   0] lock a #2 ttl 1000 value 1\n");
}
END_TEST

START_TEST(an_ear_that_opens_when_one_has_just_left_is_for_who_comes_then)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_cancel(story, 1, 0, "a", 1);
    story_hearing(story);
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 1000);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] 1:1 refused a cancelled\n"
                        "[   0] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* The lease is gone, and so is its value in every queue: waiting requests ask again at once. */
START_TEST(who_waits_behind_a_lost_lease_asks_at_once)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 30000);
    story_until(story, 20);
    story_offered(story, "a");
    story_answer_found(story, 2);
    story_until(story, 300);
    story_skip(story);
    if (_i == 0) {
        story_answer(story, 3, ANSWER_GONE);
        story_expect(story, "[ 300] 1 lost a fence 100 (deleted)\n"
                            "[ 300] forget value 1\n"
                            "[ 300] lock a #4 ttl 1000 value 2\n");
    } else {
        story_force(story, 9, 9, "a");
        story_expect(story, "[ 300] 1 lost a fence 100 (forced)\n"
                            "[ 300] lock a #4 ttl 1000 value 2\n"
                            "[ 300] release a #5 value 1\n");
    }
}
END_TEST

/* The lease expired: waiting requests join the queue at once, behind it, and ask again when Redis
 * has dropped the key. */
START_TEST(who_waits_behind_an_expired_lease_queues_and_asks_when_it_is_gone)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_claim(story, 2, 2, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 30000);
    story_offered(story, "a");
    story_answer_found(story, 2);
    story_until(story, 980);
    story_skip(story);
    story_until(story, 982);
    story_answer_taken(story, 8, 20);
    story_until(story, 1100);
    story_expect(story, "[ 981] 1 lost a fence 100 (expired)\n"
                        "[ 981] lock a #8 ttl 1000 value 2\n"
                        "[ 988] forget value 1\n"
                        "[1003] lock a #9 ttl 1000 value 2\n");
}
END_TEST

/* An administrator has deleted the key while another host held it: waiting requests ask at once. */
START_TEST(who_waits_for_what_was_forced_asks_at_once)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 60000));
    story_answer_taken(story, 1, 30000);
    story_force(story, 9, 9, "a");
    story_skip(story);
    story_forced(story, 9, 9, "a");
    story_expect(story, "[   0] 9:9 forced a\n"
                        "[   0] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* --- lingering -------------------------------------------------------------------------------- */

START_TEST(a_lease_lingers)
{
    hold();
    story_until(story, 10);
    story_unlock(story, 1, 2, "a", 0);
    story_until(story, 400); /* renewed meanwhile */
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 2, 3, "a", CLAIM());
    story_unlock(story, 2, 4, "a", 0);
    story_claim(story, 3, 5, "a", CLAIM(.wait_ms = 0));
    story_until(story, 500);
    story_unlock(story, 3, 6, "a", 0);
    story_until(story, 640);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 800);
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 1010);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[  10] 1:2 unlocked a after 10\n"
                        "[ 263] renew a #2\n"
                        "[ 400] 2:3 granted a fence 101 until 1251\n"
                        "[ 400] 2:4 unlocked a after 0\n"
                        "[ 400] 3:5 granted a fence 102 until 1251\n"
                        "[ 500] 3:6 unlocked a after 100\n"
                        "[ 526] renew a #3\n"
                        "[ 789] renew a #4\n"
                        "[1000] release a #5 value 1\n"
                        "[1010] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(recalled_it_lingers_no_more)
{
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_until(story, 100);
    story_skip(story);
    story_recalled(story, "a");
    story_answer_wanted(story, 2);
    story_expect(story, "[ 100] release a #2 value 1\n"
                        "[ 100] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_reload_may_end_the_lingering)
{
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_until(story, 100);
    story_skip(story);
    story_settings(story)->linger_ms = 0;
    story_apply(story);
    story_expect(story, "[ 100] release a #2 value 1\n");
}
END_TEST

/* Acquires and unlocks "a" at this time. The acquire is command number `op_id`. */
static void use_at(int64_t at_ms, uint64_t op_id)
{
    story_until(story, at_ms);
    story_claim(story, 1, op_id, "a", CLAIM());
    story_answer(story, op_id, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 100, "a", 0);
}

START_TEST(a_recalled_key_does_not_linger_for_250_ms)
{
    story_settings(story)->linger_ms = _i == 0 ? LINGER_AUTO : 1000;
    story_apply(story);
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_recalled(story, "a");
    story_unlock(story, 1, 0, "a", 0);
    story_answer_wanted(story, 2);

    use_at(220, 3);
    story_expect(story, "[ 220] release a #4 value 2\n");
    story_answer(story, 4, ANSWER_OURS);
    use_at(249, 5);
    story_expect(story, "[ 249] release a #6 value 3\n");
    story_answer(story, 6, ANSWER_OURS);
    use_at(250, 7);
    story_expect(story, "[ 250] 1:100 unlocked a after 0\n");
}
END_TEST

START_TEST(what_lingers_is_given_up_at_the_end)
{
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
    story_stop(story);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] forget value 1\n"
                        "[   0] leave the list\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(what_lingers_obeys_the_configuration)
{
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
    story_settings(story)->linger_ms = 0;
    story_apply(story);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] forget value 1\n");
}
END_TEST

/* The lingering lease could not be renewed: nobody gets a grant on it, and nobody is told. */
START_TEST(what_lingers_may_run_out)
{
    story_settings(story)->linger_ms = 5000;
    story_apply(story);
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_link(story, LINK_DOWN, "gone");
    story_until(story, 700);
    story_skip(story);
    story_claim(story, 2, 3, "a", CLAIM(.wait_ms = 100));
    story_until(story, 1000);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 2, ANSWER_GONE);
    story_expect(story, "[ 800] 2:3 refused a timeout (gone)\n"
                        "[1000] release a #2 value 1\n"
                        "[1000] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(an_operator_ends_the_lingering)
{
    hold();
    story_unlock(story, 1, 2, "a", 0);
    story_skip(story);
    story_force(story, 9, 9, "a");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #2 value 1\n"
                        "[   0] 9:9 forced a\n"
                        "[   0] forget value 1\n");
}
END_TEST

/* The same happens if the client dies. */
START_TEST(after_a_death_it_lingers_too)
{
    hold();
    story_gone(story, 1);
    story_expect(story, "");
    story_claim(story, 2, 2, "a", CLAIM());
    story_expect(story, "[   0] 2:2 granted a fence 101 until 988\n");
}
END_TEST

/* The daemon finds out how long to keep a key: one that is taken once is not kept; one that is
 * taken again and again is kept for some of its usual pauses. */
START_TEST(lingering_by_itself)
{
    story_settings(story)->linger_ms = LINGER_AUTO;
    story_apply(story);
    hold();
    story_until(story, 1);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 9);
    story_claim(story, 1, 3, "a", CLAIM());
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   1] release a #2 value 1\n"
                        "[   1] forget value 1\n"
                        "[   9] lock a #3 ttl 1000 value 2\n"
                        "[   9] 1:3 granted a fence 164 until 997\n");
    story_until(story, 44);
    story_expect(story, "");
    story_until(story, 45);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[  45] release a #4 value 2\n"
                        "[  45] forget value 2\n");
    story_expect_nothing_left(story);
}
END_TEST

/* A client that asks again at once keeps its key while it waits for a processor. */
START_TEST(lingering_outlasts_a_time_slice)
{
    story_settings(story)->linger_ms = LINGER_AUTO;
    story_apply(story);
    hold();
    story_until(story, 1);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 1, 3, "a", CLAIM());
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_until(story, 26);
    story_expect(story, "[  26] release a #4 value 2\n");
}
END_TEST

/* Clients of one host pass a key on among themselves without end: programs without a queue still
 * get a chance. */
START_TEST(a_key_is_left_free_now_and_then)
{
    story_settings(story)->free_every_ms = 320;
    story_apply(story);
    hold();
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 319);
    story_unlock(story, 1, 0, "a", 0);
    story_claim(story, 1, 3, "a", CLAIM());
    story_until(story, 320);
    story_unlock(story, 2, 0, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 325);
    story_answer(story, 4, ANSWER_OURS);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[ 263] renew a #2\n"
                        "[ 319] 2:2 granted a fence 101 until 988\n"
                        "[ 320] release a #3 value 1 left free\n"
                        "[ 325] release a #4 value 1\n"
                        "[ 325] lock a #5 ttl 1000 value 2\n"
                        "[ 325] forget value 1\n"
                        "[ 325] 1:3 granted a fence 164 until 1313\n");
}
END_TEST

static void leave_free_every_second(void)
{
    story_settings(story)->free_every_ms = 1000;
    story_apply(story);
}

/* Session 1 holds the key "a" from 900 on, with command 1 and value 1. */
static void hold_from_900(void)
{
    leave_free_every_second();
    story_until(story, 900);
    hold();
}

/* Session 1 finds the key with another program, and holds it from 900 on, with command 2. */
static void hold_after_another_program(void)
{
    leave_free_every_second();
    story_until(story, 800);
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer_foreign(story, 1);
    story_until(story, 900);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
}

/* Session 1 releases the key at that time, and Redis confirms that. */
static void unlock_at(int64_t at_ms, uint64_t op_id)
{
    story_until(story, at_ms);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, op_id, ANSWER_OURS);
    story_skip(story);
}

/* With one client in a loop, no request waits at the moment of the release. */
START_TEST(a_client_in_a_loop_leaves_the_key_free)
{
    hold_from_900();
    unlock_at(1000, 2);
    story_claim(story, 1, 2, "a", CLAIM());
    story_until(story, 1016);
    story_expect(story, "[1016] lock a #3 ttl 1000 value 2\n");

    story_answer(story, 3, ANSWER_OURS);
    unlock_at(1200, 4);
    story_claim(story, 1, 3, "a", CLAIM());
    story_expect(story, "[1200] lock a #5 ttl 1000 value 3\n");
}
END_TEST

/* Such a request must not fail although the key is free. */
START_TEST(a_short_wait_ends_the_pause)
{
    hold_from_900();
    unlock_at(1000, 2);
    story_claim(story, 1, 2, "a", CLAIM());
    story_claim(story, 2, 3, "a", CLAIM(.wait_ms = _i == 0 ? 0 : 10, .attempt_timeout_ms = 5000));
    story_expect(story, "[1000] lock a #3 ttl 1000 value 2\n");
}
END_TEST

START_TEST(a_loop_pauses_for_a_known_poller)
{
    hold_after_another_program();
    unlock_at(1000, 3);
    story_claim(story, 1, 2, "a", CLAIM());
    story_until(story, 1125);
    story_expect(story, "[1125] lock a #4 ttl 1000 value 2\n");
}
END_TEST

/* A request waits on this host or on another host. */
START_TEST(waiters_pause_for_a_known_poller)
{
    hold_after_another_program();
    if (_i == 0) {
        story_recalled(story, "a");
    }
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 1000);
    story_unlock(story, 1, 0, "a", 0);
    story_answer_taken(story, 3, 900);
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 1125);
    story_expect(story, "[1000] lock a #3 ttl 1000 value 2\n"
                        "[1000] release a #4 value 1 left free\n"
                        "[1125] release a #5 value 1\n"
                        "[1125] lock a #6 ttl 1000 value 2\n");
}
END_TEST

/* A try, and a wait that would end during the long gap. */
static const int64_t short_waits_ms[] = {0, 100};

/* Session 1 releases the key at 1000, while session 2 waits. Release #4 has no answer yet. */
static void begin_long_gap(void)
{
    hold_after_another_program();
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 1000);
    story_unlock(story, 1, 0, "a", 0);
    story_answer_taken(story, 3, 900);
    story_skip(story);
}

START_TEST(a_short_wait_prevents_the_long_gap)
{
    hold_after_another_program();
    story_until(story, 990);
    story_claim(story, 2, 2, "a", CLAIM(.wait_ms = 100));
    story_claim(story, 3, 3, "a", CLAIM());
    story_until(story, 1000);
    story_unlock(story, 1, 0, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_until(story, 1020);
    story_expect(story, "[1000] release a #3 value 1 left free\n"
                        "[1003] release a #4 value 1\n"
                        "[1003] lock a #5 ttl 1000 value 2\n");
}
END_TEST

START_TEST(a_short_wait_shortens_the_long_gap)
{
    begin_long_gap();
    story_claim(story, 3, 3, "a", CLAIM(.wait_ms = short_waits_ms[_i]));
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 1020);
    story_expect(story, "[1016] release a #5 value 1\n"
                        "[1016] lock a #6 ttl 1000 value 2\n");
}
END_TEST

START_TEST(a_short_wait_ends_the_long_gap)
{
    begin_long_gap();
    story_answer(story, 4, ANSWER_OURS);
    story_until(story, 1020);
    story_claim(story, 3, 3, "a", CLAIM(.wait_ms = short_waits_ms[_i]));
    story_expect(story, "[1020] release a #5 value 1\n"
                        "[1020] lock a #6 ttl 1000 value 2\n");
}
END_TEST

/* A later request that can wait does not bring the pause back. */
START_TEST(a_pause_does_not_resume)
{
    hold_after_another_program();
    unlock_at(1000, 3);
    story_claim(story, 1, 2, "a", CLAIM(.wait_ms = 100));
    story_claim(story, 2, 3, "a", CLAIM());
    story_answer_taken(story, 4, 10);
    story_until(story, 1020);
    story_expect(story, "[1000] lock a #4 ttl 1000 value 2\n"
                        "[1011] lock a #5 ttl 1000 value 2\n");
}
END_TEST

static void add_turns(TCase *tcase)
{
    tcase_add_test(tcase, many_hosts_that_wait_ask_less_often);
    tcase_add_test(tcase, recalled_it_serves_those_who_had_asked);
    tcase_add_test(tcase, recalled_from_its_holder);
    tcase_add_test(tcase, a_host_that_gets_its_turn_serves_those_it_has_then);
    tcase_add_test(tcase, recalled_before_the_answer_came);
    tcase_add_test(tcase, recalled_and_then_refused);
    tcase_add_test(tcase, a_renewal_tells_of_other_hosts);
    tcase_add_test(tcase, alone_it_goes_on_without_end);
    tcase_add_test(tcase, lingering_by_itself);
    tcase_add_test(tcase, lingering_outlasts_a_time_slice);
    tcase_add_test(tcase, a_key_is_left_free_now_and_then);
    tcase_add_test(tcase, a_client_in_a_loop_leaves_the_key_free);
    tcase_add_loop_test(tcase, a_short_wait_ends_the_pause, 0, 2);
    tcase_add_test(tcase, a_loop_pauses_for_a_known_poller);
    tcase_add_loop_test(tcase, waiters_pause_for_a_known_poller, 0, 2);
    tcase_add_test(tcase, a_short_wait_prevents_the_long_gap);
    tcase_add_loop_test(tcase, a_short_wait_shortens_the_long_gap, 0, 2);
    tcase_add_loop_test(tcase, a_short_wait_ends_the_long_gap, 0, 2);
    tcase_add_test(tcase, a_pause_does_not_resume);
    tcase_add_test(tcase, the_batch_shrinks_with_those_who_leave);
    tcase_add_test(tcase, the_rest_does_not_wait_for_its_interval);
    tcase_add_test(tcase, offered_it_asks_at_once);
    tcase_add_test(tcase, offered_but_not_so);
    tcase_add_test(tcase, offered_while_an_attempt_is_under_way);
    tcase_add_test(tcase, offered_in_vain);
    tcase_add_test(tcase, an_offer_that_was_missed);
    tcase_add_test(tcase, what_an_own_attempt_has_set_is_no_offer);
    tcase_add_test(tcase, after_a_break_of_the_ear_all_is_looked_at);
    tcase_add_test(tcase, an_attempt_comes_when_the_lease_ends);
    tcase_add_test(tcase, who_leaves_waits_nowhere);
    tcase_add_test(tcase, who_may_not_leave_says_so_again);
    tcase_add_test(tcase, a_try_does_not_queue);
    tcase_add_test(tcase, now_and_then_it_is_left_free);
    tcase_add_test(tcase, mostly_it_is_offered_at_once);
    tcase_add_test(tcase, what_is_left_free_may_be_taken);
    tcase_add_test(tcase, left_free_when_the_link_breaks);
    tcase_add_loop_test(tcase, left_free_in_vain, 0, 3);
    tcase_add_loop_test(tcase, who_waits_behind_a_lost_lease_asks_at_once, 0, 2);
    tcase_add_test(tcase, who_waits_behind_an_expired_lease_queues_and_asks_when_it_is_gone);
    tcase_add_test(tcase, who_waits_for_what_was_forced_asks_at_once);
    tcase_add_test(tcase, who_may_try_once_tries_when_the_expired_lease_is_gone);
    tcase_add_test(tcase, who_may_try_once_outlasts_a_break_of_the_link);
    tcase_add_test(tcase, who_comes_behind_an_impatient_try_queues_at_once);
    tcase_add_test(tcase, an_offer_to_who_has_just_left_is_for_who_comes_then);
    tcase_add_test(tcase, an_ear_that_opens_when_one_has_just_left_is_for_who_comes_then);
}

static void add_lingering(TCase *tcase)
{
    tcase_add_test(tcase, a_lease_lingers);
    tcase_add_test(tcase, recalled_it_lingers_no_more);
    tcase_add_test(tcase, a_reload_may_end_the_lingering);
    tcase_add_loop_test(tcase, a_recalled_key_does_not_linger_for_250_ms, 0, 2);
    tcase_add_test(tcase, what_lingers_is_given_up_at_the_end);
    tcase_add_test(tcase, what_lingers_obeys_the_configuration);
    tcase_add_test(tcase, what_lingers_may_run_out);
    tcase_add_test(tcase, an_operator_ends_the_lingering);
    tcase_add_test(tcase, after_a_death_it_lingers_too);
}

Suite *test_story_turns_suite(void)
{
    Suite *suite = suite_create("story_turns");
    TCase *tcase = tcase_create("turns");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    add_turns(tcase);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("lingering");
    tcase_add_checked_fixture(tcase, set_up_lingering, tear_down);
    add_lingering(tcase);
    suite_add_tcase(suite, tcase);
    return suite;
}
