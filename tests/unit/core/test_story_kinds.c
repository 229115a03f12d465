/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core with shared and limited keys, requests for several keys, and keys that stay taken
 * for a while. Time is virtual; see tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_kinds_suite(void);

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

#define READ() CLAIM(.limit = FOREVER)
#define LIMIT() CLAIM(.limit = 3)

/* --- readers ---------------------------------------------------------------------------------- */

/* All readers of a host share one lease, whenever they come. It is given back with the last one. */
START_TEST(readers_share_a_lease)
{
    story_claim(story, 1, 1, "a", READ());
    story_claim(story, 2, 2, "a", READ());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 3, 3, "a", READ());
    story_unlock(story, 1, 4, "a", 0);
    story_unlock(story, 3, 5, "a", 0);
    story_unlock(story, 2, 6, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 shared\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] 3:3 granted a fence 102 until 988\n"
                        "[   0] 1:4 unlocked a after 0\n"
                        "[   0] 3:5 unlocked a after 0\n"
                        "[   0] release a #2 value 1 shared\n"
                        "[   0] 2:6 unlocked a after 0\n"
                        "[   0] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* A writer queues at once, and a reader that comes after it waits for it. */
START_TEST(a_writer_waits_for_readers_and_not_for_more)
{
    story_claim(story, 1, 1, "a", READ());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer_taken(story, 2, 900);
    story_claim(story, 3, 3, "a", READ());
    story_answer_taken(story, 3, 900);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 2\n"
                        "[   0] lock a #3 ttl 1000 value 2\n");
    story_unlock(story, 1, 4, "a", 0);
    story_answer_wanted(story, 4);
    story_answer_found(story, 5);
    story_expect(story, "[   0] release a #4 value 1 shared\n"
                        "[   0] lock a #5 ttl 1000 value 2\n"
                        "[   0] 1:4 unlocked a after 0\n"
                        "[   0] forget value 1\n"
                        "[   0] 2:2 granted a fence 164 until 988\n");
    story_unlock(story, 2, 5, "a", 0);
    story_answer(story, 6, ANSWER_OURS);
    story_answer(story, 7, ANSWER_OURS);
    story_expect(story, "[   0] release a #6 value 2\n"
                        "[   0] lock a #7 ttl 1000 value 3 shared\n"
                        "[   0] 2:5 unlocked a after 0\n"
                        "[   0] forget value 2\n"
                        "[   0] 3:3 granted a fence 228 until 988\n");
}
END_TEST

/* A writer on another host waits: later readers ask Redis whether it still does. */
START_TEST(readers_do_not_pass_a_writer_elsewhere)
{
    story_claim(story, 1, 1, "a", READ());
    story_answer(story, 1, ANSWER_OURS);
    story_recalled(story, "a");
    story_skip(story);
    story_until(story, 5);
    story_claim(story, 2, 2, "a", READ());
    story_answer_short(story, 2, 1);
    story_expect(story, "[   5] renew a #2 shared\n");
    story_until(story, 104);
    story_expect(story, "");
    story_until(story, 105);
    story_answer(story, 3, ANSWER_OURS); /* the client has given up */
    story_expect(story, "[ 105] renew a #3 shared\n"
                        "[ 105] 2:2 granted a fence 101 until 1093\n");
}
END_TEST

/* Any number of readers get in together, as long as there are fences for them. */
START_TEST(very_many_read)
{
    enum { N_READERS = 2000 };
    story_settings(story)->locks_per_user_max = N_READERS;
    story_apply(story);
    for (uint64_t id = 1; id <= N_READERS; id++) {
        story_claim(story, id, 1, "a", READ());
    }
    for (uint64_t op_id = 1; story_stats(story)->grants < N_READERS; op_id++) {
        story_answer(story, op_id, ANSWER_OURS);
    }
}
END_TEST

/* --- permits ---------------------------------------------------------------------------------- */

START_TEST(permits_are_asked_for_together_and_passed_on)
{
    story_claim(story, 1, 1, "a", LIMIT());
    story_claim(story, 2, 2, "a", LIMIT());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 3, 3, "a", LIMIT());
    story_claim(story, 4, 4, "a", LIMIT());
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 limit 3 permits 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2 limit 3 permits 2\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] renew a #3 limit 3 permits 3\n");
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 2, 5, "a", 0);
    story_expect(story, "[   0] 3:3 granted a fence 102 until 988\n"
                        "[   0] 2:5 unlocked a after 0\n"
                        "[   0] 4:4 granted a fence 103 until 988\n");
}
END_TEST

/* Unused permits are given back one by one, and each unlock gets its reply when its permit has been
 * returned. */
START_TEST(permits_are_given_back_one_by_one)
{
    story_claim(story, 1, 1, "a", LIMIT());
    story_claim(story, 2, 2, "a", LIMIT());
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] renew a #3 limit 3 permits 1\n");
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 2, 4, "a", 0);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] 1:3 unlocked a after 0\n"
                        "[   0] release a #4 value 1 limit 3 permits 0\n"
                        "[   0] 2:4 unlocked a after 0\n"
                        "[   0] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* Other hosts have all permits: a request that does not wait is refused, and a waiting one is
 * granted when a permit is passed on. */
START_TEST(permits_that_others_have)
{
    story_claim(story, 1, 1, "a", LIMIT());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 3, .wait_ms = 0));
    story_answer_short(story, 2, 1);
    story_claim(story, 3, 3, "a", LIMIT());
    story_until(story, 50);
    story_expect(story, "[   0] renew a #2 limit 3 permits 2\n"
                        "[   0] 2:2 refused a held remaining 988\n"
                        "[   0] renew a #3 limit 3 permits 2\n");
    story_answer_short(story, 3, 1);
    story_offered(story, "a");
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[  50] renew a #4 limit 3 permits 2\n"
                        "[  50] 3:3 granted a fence 101 until 1038\n");
}
END_TEST

/* Redis did not get the message that a permit is free: it is sent again, and then the unlock gets
 * its reply. */
START_TEST(a_permit_is_given_back_until_redis_has_heard)
{
    story_claim(story, 1, 1, "a", LIMIT());
    story_claim(story, 2, 2, "a", CLAIM(.limit = 3, .auto_refresh = false));
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 3, ANSWER_TRANSIENT);
    story_until(story, 100);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] renew a #3 limit 3 permits 1\n"
                        "[  33] renew a #4 limit 3 permits 1\n"
                        "[ 100] 1:3 unlocked a after 0\n");
}
END_TEST

/* Each request is granted when the key has fewer holders than its own limit, whatever the limits of
 * the holders are. */
START_TEST(permits_of_another_number)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 2));
    story_answer(story, 2, ANSWER_OURS);
    story_claim(story, 3, 3, "a", CLAIM(.limit = 2, .wait_ms = 0));
    story_claim(story, 4, 4, "a", CLAIM(.limit = 2));
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 limit 1 permits 1\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2 limit 2 permits 2\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] 3:3 refused a held remaining 988\n");
    story_unlock(story, 1, 5, "a", 0);
    story_claim(story, 5, 5, "a", CLAIM(.limit = 1));
    story_unlock(story, 4, 6, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_unlock(story, 2, 7, "a", 0);
    story_answer(story, 4, ANSWER_OURS);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[   0] 1:5 unlocked a after 0\n"
                        "[   0] 4:4 granted a fence 102 until 988\n"
                        "[   0] renew a #3 limit 2 permits 1\n"
                        "[   0] 4:6 unlocked a after 0\n"
                        "[   0] release a #4 value 1 limit 2 permits 0\n"
                        "[   0] lock a #5 ttl 1000 value 2 limit 1 permits 1\n"
                        "[   0] 2:7 unlocked a after 0\n"
                        "[   0] forget value 1\n"
                        "[   0] 5:5 granted a fence 164 until 988\n");
}
END_TEST

/* --- several keys ----------------------------------------------------------------------------- */

START_TEST(several_keys_come_together)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.auto_refresh = false, .ttl_ms = 500));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 10);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 500 value 1\n"
                        "[   0] lock b #2 ttl 500 value 2\n"
                        "[  10] 1:1 granted a, a fence 100 until 493, b fence 164 until 493\n");
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[  10] release a #3 value 1\n"
                        "[  10] 1:2 unlocked a after 0\n"
                        "[  10] forget value 1\n");
}
END_TEST

/* One key is refused: the other one is given back, and the client never hears of it. */
START_TEST(several_keys_or_none)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.wait_ms = 50));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0); /* it does not hold it yet */
    story_answer_taken(story, 2, 5000);
    story_until(story, 50);
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_TAKEN);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1\n"
                        "[   0] lock b #2 ttl 1000 value 2\n"
                        "[   0] 1:2 refused a not_held (never)\n"
                        "[  50] 1:1 refused b timeout\n"
                        "[  50] release b #3 value 2\n"
                        "[  50] release a #4 value 1\n"
                        "[  50] forget value 2\n"
                        "[  50] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(a_key_is_lost_while_others_are_waited_for)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, 5000);
    story_skip(story);
    story_force(story, 9, 9, "a");
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_TAKEN);
    story_expect(story, "[   0] 1:1 refused a unavailable (the lock on this key was lost while "
                        "waiting for the other keys)\n"
                        "[   0] release a #3 value 1\n"
                        "[   0] release b #4 value 2\n"
                        "[   0] 9:9 forced a\n"
                        "[   0] forget value 1\n"
                        "[   0] forget value 2\n");
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(several_keys_are_cancelled)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, 5000);
    story_skip(story);
    story_cancel(story, 1, 2, "a", 1);
    story_answer(story, 3, ANSWER_TAKEN);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] 1:1 refused b cancelled\n"
                        "[   0] 1:2 cancelled a yes\n"
                        "[   0] release b #3 value 2\n"
                        "[   0] release a #4 value 1\n"
                        "[   0] forget value 2\n"
                        "[   0] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The daemon was stopped for a while, and so much is due that the first key has not been handled
 * when the last one comes: the request has timed out all the same. */
START_TEST(several_keys_are_granted_only_together)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.retry_interval_ms = 590));
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, 5000);
    for (uint64_t id = 2; id < 22; id++) {
        const char key[] = {(char)('a' + id), '\0'};
        story_claim(story, id, 1, key, CLAIM(.wait_ms = 595, .retry_interval_ms = 5000));
        story_answer_taken(story, id + 1, 5000);
    }
    story_until(story, 590);
    story_sleep_until(story, 1000);
    story_answer(story, 25, ANSWER_OURS); /* it was sent at 590 */
    ck_assert_uint_eq(story_stats(story)->grants, 0);
}
END_TEST

/* All keys are there, but Redis no longer confirms the first one: the request waits until it
 * does. */
START_TEST(several_keys_are_not_waited_for_longer)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.wait_ms = 700, .retry_interval_ms = 640));
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, 5000);
    story_until(story, 645);
    story_skip(story);
    story_answer(story, 6, ANSWER_OURS);
    story_until(story, 750);
    story_expect(story, "[ 700] 1:1 refused b timeout (Redis did not confirm all keys in time)\n"
                        "[ 700] release b #7 value 2\n"
                        "[ 700] release a #8 value 1\n");
}
END_TEST

/* --- keys that stay taken --------------------------------------------------------------------- */

/* The key stays taken from the grant on, but Redis has counted from the command. */
START_TEST(a_key_rests_as_long_if_the_answer_comes_late)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000, .auto_refresh = false));
    story_until(story, 100);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 5000\n"
                        "[ 100] 1:1 granted a fence 100 until 988\n"
                        "[ 100] renew a #2 rests 5000\n");
}
END_TEST

START_TEST(a_key_rests)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_until(story, 20);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_answer_taken(story, 3, 4980);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 5000\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[  20] release a #2 value 1 rests 4980\n"
                        "[  20] lock a #3 ttl 1000 value 2\n"
                        "[  20] 1:3 unlocked a after 20\n");
}
END_TEST

/* The client has gone before the reply: it has done no work, so the key does not stay taken. */
START_TEST(nothing_rests_for_who_never_held_it)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_claim(story, 2, 2, "a", CLAIM());
    story_gone(story, 1);
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 5000\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] lock a #3 ttl 1000 value 2\n"
                        "[   0] forget value 1\n"
                        "[   0] 2:2 granted a fence 164 until 988\n");
}
END_TEST

/* The same as if another host had the key. */
START_TEST(what_is_forced_does_not_rest)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_force(story, 9, 9, "a");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 5000\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1 lost a fence 100 (forced)\n"
                        "[   0] release a #2 value 1\n"
                        "[   0] 9:9 forced a\n"
                        "[   0] forget value 1\n");
}
END_TEST

START_TEST(nothing_rests_for_who_did_not_get_all)
{
    story_claim_keys(story, 1, 1, "ab", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 4);
    story_answer(story, 2, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 5000\n"
                        "[   0] lock b #2 ttl 1000 value 2 rests 5000\n"
                        "[   4] 1:1 granted a, a fence 100 until 988, b fence 164 until 988\n"
                        "[   4] renew a #3 rests 5000\n"
                        "[   4] release a #4 value 1 rests 5000\n");
    story_claim_keys(story, 2, 1, "cd", CLAIM(.at_least_ms = 5000, .wait_ms = 0));
    story_answer(story, 5, ANSWER_OURS);
    story_answer_taken(story, 6, 5000);
    story_expect(story, "[   4] lock c #5 ttl 1000 value 3 no queue rests 5000\n"
                        "[   4] lock d #6 ttl 1000 value 4 no queue rests 5000\n"
                        "[   4] 2:1 refused d held remaining 5000\n"
                        "[   4] forget value 4\n"
                        "[   4] release c #7 value 3\n");
}
END_TEST

/* --- after a loss ----------------------------------------------------------------------------- */

static void rest_after_loss(void)
{
    story_settings(story)->rest_after_loss_ms = 500;
    story_apply(story);
}

/* If the whole host fails, the key is free in Redis 500 ms after the end of the lease. */
START_TEST(a_key_rests_after_a_crash)
{
    rest_after_loss();
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_gone(story, 1);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 1500\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] release a #2 value 1 rests 500\n"
                        "[   0] lock a #3 ttl 1000 value 2 rests 1500\n");
}
END_TEST

/* The journal has the lease only because a session waits for it. The next daemon releases the lease
 * when its holder no longer relies on it. */
START_TEST(a_key_rests_after_a_crash_of_the_daemon)
{
    rest_after_loss();
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_lasts(story, 2);
    story_claim(story, 2, 2, "a", CLAIM());
    story_restart(story);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    story_until(story, 988);
    story_expect(story, "[ 988] release a #1 value 1 rests 500\n");
}
END_TEST

/* The client does not know that it had the first key. So that is given back, and does not rest. */
START_TEST(nothing_rests_after_a_loss_while_others_are_waited_for)
{
    rest_after_loss();
    story_claim_keys(story, 1, 1, "ab", CLAIM(.retry_interval_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_answer_taken(story, 2, 5000);
    story_until(story, 970);
    story_skip(story);
    story_until(story, 1000);
    story_expect(story, "[ 981] 1:1 refused a unavailable (the lock on this key was lost while "
                        "waiting for the other keys)\n"
                        "[ 981] release a #8 value 1\n"
                        "[ 981] release b #9 value 2\n");
}
END_TEST

START_TEST(nothing_rests_after_an_unlock)
{
    rest_after_loss();
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    story_unlock(story, 1, 3, "a", 0);
    story_unlock(story, 2, 4, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 1500\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 1:3 unlocked a after 0\n"
                        "[   0] 2:2 granted a fence 101 until 988\n"
                        "[   0] release a #2 value 1\n");
}
END_TEST

/* The daemon was stopped until the rest had ended in Redis, so the key might have a new holder. */
START_TEST(no_rest_begins_when_an_expiry_is_noticed)
{
    rest_after_loss();
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_sleep_until(story, 5000);
    story_hearing(story);
    story_expect(story, "[5000] 1 lost a fence 100 (expired)\n"
                        "[5000] forget value 1\n");
}
END_TEST

/* The holder has heard that its time is over, but what it sent before may still arrive. */
START_TEST(a_key_rests_after_a_loss)
{
    rest_after_loss();
    story_claim(story, 1, 1, "a", CLAIM(.max_hold_ms = 100));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 120);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 rests 1500\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[ 100] 1 lost a fence 100 (max_hold)\n"
                        "[ 120] 1:3 refused a not_held (max_hold)\n"
                        "[ 120] release a #2 value 1 rests 500\n");
}
END_TEST

Suite *test_story_kinds_suite(void)
{
    Suite *suite = suite_create("story_kinds");
    TCase *tcase = tcase_create("kinds");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, readers_share_a_lease);
    tcase_add_test(tcase, a_writer_waits_for_readers_and_not_for_more);
    tcase_add_test(tcase, readers_do_not_pass_a_writer_elsewhere);
    tcase_add_test(tcase, very_many_read);
    tcase_add_test(tcase, permits_are_asked_for_together_and_passed_on);
    tcase_add_test(tcase, permits_are_given_back_one_by_one);
    tcase_add_test(tcase, permits_that_others_have);
    tcase_add_test(tcase, a_permit_is_given_back_until_redis_has_heard);
    tcase_add_test(tcase, permits_of_another_number);
    tcase_add_test(tcase, several_keys_come_together);
    tcase_add_test(tcase, several_keys_or_none);
    tcase_add_test(tcase, a_key_is_lost_while_others_are_waited_for);
    tcase_add_test(tcase, several_keys_are_cancelled);
    tcase_add_test(tcase, several_keys_are_granted_only_together);
    tcase_add_test(tcase, several_keys_are_not_waited_for_longer);
    tcase_add_test(tcase, a_key_rests);
    tcase_add_test(tcase, a_key_rests_as_long_if_the_answer_comes_late);
    tcase_add_test(tcase, nothing_rests_for_who_never_held_it);
    tcase_add_test(tcase, what_is_forced_does_not_rest);
    tcase_add_test(tcase, nothing_rests_for_who_did_not_get_all);
    tcase_add_test(tcase, a_key_rests_after_a_crash);
    tcase_add_test(tcase, a_key_rests_after_a_crash_of_the_daemon);
    tcase_add_test(tcase, nothing_rests_after_a_loss_while_others_are_waited_for);
    tcase_add_test(tcase, nothing_rests_after_an_unlock);
    tcase_add_test(tcase, no_rest_begins_when_an_expiry_is_noticed);
    tcase_add_test(tcase, a_key_rests_after_a_loss);
    suite_add_tcase(suite, tcase);
    return suite;
}
