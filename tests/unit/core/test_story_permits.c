/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core with claims that need several permits of a limit at once. Time is virtual; see
 * tests/lib/fixtures/story.h for how to read a trace.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_permits_suite(void);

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

#define OF_FOUR(n) CLAIM(.limit = 4, .permits = (n))

/* Nobody overtakes: claims for one permit wait behind one that needs three. */
START_TEST(test_claims_keep_their_order)
{
    story_claim(story, 1, 1, "a", OF_FOUR(2));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(3));
    story_claim(story, 3, 3, "a", OF_FOUR(1));
    story_answer_short(story, 2, 3);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 limit 4 permits 2, 2 at once\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] renew a #2 fences 64 limit 4 permits 5, 3 at once\n");
    story_unlock(story, 1, 4, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] renew a #3 fences 64 limit 4 permits 3, 3 at once, at the front\n"
                        "[   0] 1:4 unlocked a after 0\n"
                        "[   0] 2:2 granted a fence 228 until 988\n"
                        "[   0] renew a #4 limit 4 permits 4\n");
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] 3:3 granted a fence 229 until 988\n");
}
END_TEST

/* The last holder of this host has ended, and other hosts have too many permits: this one gives its
 * own back, and waits with the same value, so that it keeps its place in Redis. */
START_TEST(test_the_last_permit_is_given_back)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(4));
    story_answer_short(story, 2, 4);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_answer_taken(story, 3, 900);
    story_expect(story, "[   0] renew a #3 fences 64 limit 4 permits 4, 4 at once, at the front\n"
                        "[   0] 1:3 unlocked a after 0\n");
    story_until(story, 100);
    story_answer_taken(story, 4, 900);
    story_until(story, 150);
    story_offered(story, "a");
    story_answer_found(story, 5);
    story_expect(story, "[ 100] lock a #4 ttl 1000 value 1 limit 4 permits 4, 4 at once\n"
                        "[ 150] lock a #5 ttl 1000 value 1 limit 4 permits 4, 4 at once\n"
                        "[ 150] 2:2 granted a fence 228 until 1138\n");
    story_unlock(story, 2, 4, "a", 0);
    story_answer(story, 6, ANSWER_OURS);
    story_expect(story, "[ 150] release a #6 value 1 limit 4 permits 0\n"
                        "[ 150] 2:4 unlocked a after 0\n"
                        "[ 150] forget value 1\n");
    story_expect_nothing_left(story);
}
END_TEST

/* The same, but Redis has the lease no more: the key is free, and asked for at once. */
START_TEST(test_the_last_permit_is_gone)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(4));
    story_answer_short(story, 2, 4);
    story_skip(story);
    story_unlock(story, 1, 3, "a", 0);
    story_answer(story, 3, ANSWER_GONE);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] renew a #3 fences 64 limit 4 permits 4, 4 at once, at the front\n"
                        "[   0] 1:3 unlocked a after 0\n"
                        "[   0] lock a #4 ttl 1000 value 1 limit 4 permits 4, 4 at once\n"
                        "[   0] 2:2 granted a fence 228 until 988\n");
}
END_TEST

/* The first claim does not wait any longer. Redis is asked at once for the next one. */
START_TEST(test_the_first_gives_up)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 4, .permits = 3, .wait_ms = 50));
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_answer_taken(story, 1, 900);
    story_until(story, 50);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 limit 4 permits 3, 3 at once\n"
                        "[  50] 1:1 refused a timeout\n"
                        "[  50] lock a #2 ttl 1000 value 1 limit 4 permits 1\n"
                        "[  50] 2:2 granted a fence 100 until 1038\n");
}
END_TEST

/* The second attempt gives back what the first one got, whose answer therefore does not count. */
START_TEST(test_an_answer_for_one_who_gave_up)
{
    story_claim(story, 1, 1, "a",
                CLAIM(.limit = 4, .permits = 3, .wait_ms = 50, .attempt_timeout_ms = 50));
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_until(story, 50);
    story_claim(story, 3, 3, "a", OF_FOUR(1));
    story_skip(story);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[  50] 2:2 granted a fence 164 until 1038\n"
                        "[  50] renew a #3 limit 4 permits 2\n");
}
END_TEST

/* Of one that holds, too. */
START_TEST(test_the_first_gives_up_beside_a_holder)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 4, .permits = 3, .wait_ms = 50));
    story_answer_short(story, 2, 3);
    story_skip(story);
    story_until(story, 50);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[  50] 2:2 refused a timeout\n"
                        "[  50] renew a #3 limit 4 permits 1\n");
}
END_TEST

/* More than are left beside the holders of this host: Redis need not be asked. */
START_TEST(test_no_room)
{
    story_claim(story, 1, 1, "a", OF_FOUR(2));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 4, .permits = 3, .wait_ms = 0));
    story_expect(story, "[   0] 2:2 refused a held remaining 988\n");
    story_claim(story, 3, 3, "a", CLAIM(.limit = 4, .permits = 2, .wait_ms = 0));
    story_answer_short(story, 2, 2);
    story_expect(story, "[   0] renew a #2 fences 64 limit 4 permits 4, 2 at once\n"
                        "[   0] 3:3 refused a held remaining 988\n");
}
END_TEST

/* Redis does not answer, but what this one waits for is held on this host. */
START_TEST(test_a_try_behind_others)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 4, .wait_ms = 0, .attempt_timeout_ms = 50));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_until(story, 60);
    story_expect(story, "[  50] 3:3 refused a held remaining 938\n");
}
END_TEST

/* The next claim waits until the holder has ended, and does not prolong its lease. */
START_TEST(test_taken_away)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_revoked(story, 1);
    story_answer_revoked(story, 2);
    story_skip(story);
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_expect(story, "");
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] 1:3 refused a not_held (forced)\n"
                        "[   0] release a #3 value 1 limit 4 permits 0\n"
                        "[   0] lock a #4 ttl 1000 value 2 limit 4 permits 1\n");
}
END_TEST

/* The first claim can only wait for the holders on this host, because its own limit is smaller. No
 * attempt is made that could refuse the try behind it. */
START_TEST(test_a_try_does_not_wait_behind_a_smaller_limit)
{
    story_claim(story, 1, 1, "a", OF_FOUR(2));
    story_claim(story, 2, 2, "a", CLAIM(.limit = 2));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 4, .wait_ms = 0));
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "[   0] lock a #1 ttl 1000 value 1 limit 4 permits 2, 2 at once\n"
                        "[   0] 1:1 granted a fence 100 until 988\n"
                        "[   0] 3:3 refused a held remaining 988\n");
}
END_TEST

/* Nobody gets in until the former holder has stopped. In round 0 the try is waiting already. */
START_TEST(test_a_try_for_a_revoked_key_is_refused_at_once)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    if (_i == 1) {
        story_revoked(story, 1);
    }
    story_claim(story, 2, 2, "a", CLAIM(.limit = 4, .wait_ms = 0));
    if (_i == 0) {
        story_revoked(story, 1);
    }
    ck_assert_int_eq(story_stats(story)->claims_waiting, 0);
    story_skip(story);
}
END_TEST

/* The key was taken away from this host, and its holder has not stopped. Another host might have
 * the key by now, so a second force_unlock must go to Redis. */
START_TEST(test_force_on_a_revoked_lease_asks_redis)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_revoked(story, 1);
    story_skip(story);
    if (_i == 0) {
        story_take_away(story, 2, 1, "a");
        story_expect(story, "[   0] force a\n");
    } else {
        story_force(story, 2, 1, "a");
        story_expect(story, "[   0] force a\n"
                            "[   0] release a #3 value 1\n");
    }
}
END_TEST

/* The message of a force_unlock was lost, so a renewal finds the mark. The release that gives
 * up the place in the queue would also free the permit of a holder that is still at work. */
START_TEST(test_a_taken_permit_is_not_released_under_its_holder)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(4));
    story_answer_short(story, 2, 4);
    story_until(story, 100);
    story_skip(story);
    story_answer_revoked(story, 3);
    story_expect(story, "[ 100] 1 lost a fence 100 (forced)\n");
}
END_TEST

/* Claims of another kind behind it are not in Redis's queue yet. */
START_TEST(test_the_first_of_another_kind_gives_up)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 50));
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_answer_queued(story, 1, 1);
    story_skip(story);
    story_until(story, 60);
    story_expect(story, "[  50] 1:1 refused a timeout\n"
                        "[  50] release a #2 value 1\n"
                        "[  50] lock a #3 ttl 1000 value 2 limit 4 permits 1\n");
}
END_TEST

/* The number survives a restart of the daemon: nobody gets in beside all four. */
START_TEST(test_a_restart)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a", OF_FOUR(3));
    story_answer(story, 1, ANSWER_OURS);
    story_restart(story);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 4, .permits = 2, .wait_ms = 0));
    story_expect(story, "[   0] renew a #1 fences 64 limit 4 permits 3\n"
                        "[   0] 3:3 refused a held remaining 988\n");
}
END_TEST

/* The second attempt has returned one of the two permits, and has timed out or failed before the
 * answer to the first attempt arrives. */
START_TEST(test_an_answer_before_a_failed_attempt_does_not_count)
{
    story_claim(story, 1, 1, "a",
                CLAIM(.limit = 2, .permits = 2, .wait_ms = 50, .attempt_timeout_ms = 50));
    story_claim(story, 2, 2, "a", CLAIM(.limit = 2, .attempt_timeout_ms = 20));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 2, .permits = 2));
    story_until(story, 50);
    if (_i == 0) {
        story_until(story, 70);
    } else {
        story_answer(story, 2, ANSWER_UNKNOWN);
    }
    story_answer(story, 1, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 0);
}
END_TEST

/* Redis can list permits for this host that it never received, and must check only those. */
START_TEST(test_a_renewal_tells_held_permits_from_additional_ones)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 5));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 5, .permits = 2));
    ck_assert_int_eq(story_command_n_more(story, 2), 2);
    story_answer(story, 2, ANSWER_OURS);
    story_refresh(story, 1, 0, "a", 0, 0);
    ck_assert_int_eq(story_command_ttl_ms(story, 3), 1000);
    ck_assert_int_eq(story_command_n_more(story, 3), 0);
}
END_TEST

/* The returned permit is offered to the only waiting host, which thereby leaves the queue. */
START_TEST(test_an_offer_to_another_host_begins_no_turn)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(3));
    story_answer(story, 2, ANSWER_OURS);
    story_recalled(story, "a");
    story_claim(story, 3, 3, "a", OF_FOUR(1));
    story_unlock(story, 1, 4, "a", 0);
    story_answer(story, 3, ANSWER_OURS);
    story_answer_short(story, 4, 1);
    story_unlock(story, 2, 5, "a", 0);
    ck_assert_uint_eq(story_stats(story)->grants, 2);
}
END_TEST

/* The renewal that returns a permit also gives up the place in the queue. */
START_TEST(test_a_host_that_returns_a_permit_queues_again_at_once)
{
    story_claim(story, 1, 1, "a", OF_FOUR(1));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", OF_FOUR(1));
    story_answer_wanted(story, 2);
    story_claim(story, 3, 3, "a", OF_FOUR(1));
    story_answer_short(story, 3, 1);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_answer(story, 4, ANSWER_OURS);
    story_expect(story, "[   0] renew a #5 limit 4 permits 2\n");
}
END_TEST

/* Command 2 asks at the front for the last claim of a turn. While it is in flight, that claim gets
 * the permits of its own host. Claim 3 has come after the turn began. */
static void serve_a_turn_while_it_collects(void)
{
    story_claim(story, 1, 1, "a", OF_FOUR(2));
    story_claim(story, 2, 2, "a", OF_FOUR(2));
    story_answer_wanted(story, 1);
    story_claim(story, 3, 3, "a", OF_FOUR(2));
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
}

START_TEST(test_permits_that_come_after_the_turn_are_returned)
{
    serve_a_turn_while_it_collects();
    story_answer_wanted(story, 2);
    story_expect(story, "[   0] renew a #3 fences 64 limit 4 permits 2\n");
}
END_TEST

START_TEST(test_leaving_the_front_is_retried)
{
    serve_a_turn_while_it_collects();
    story_answer_short(story, 2, 2);
    story_answer(story, 3, ANSWER_TRANSIENT);
    story_until(story, 33);
    story_answer_wanted(story, 4);
    story_expect(story, "[   0] renew a #3 fences 64 limit 4 permits 2\n"
                        "[  33] renew a #4 fences 64 limit 4 permits 2\n"
                        "[  33] renew a #5 fences 64 limit 4 permits 4, 2 at once\n");
}
END_TEST

Suite *test_story_permits_suite(void)
{
    Suite *suite = suite_create("story_permits");
    TCase *tcase = tcase_create("permits");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_claims_keep_their_order);
    tcase_add_test(tcase, test_the_last_permit_is_given_back);
    tcase_add_test(tcase, test_the_last_permit_is_gone);
    tcase_add_test(tcase, test_the_first_gives_up);
    tcase_add_test(tcase, test_an_answer_for_one_who_gave_up);
    tcase_add_test(tcase, test_the_first_gives_up_beside_a_holder);
    tcase_add_test(tcase, test_no_room);
    tcase_add_test(tcase, test_a_try_behind_others);
    tcase_add_test(tcase, test_a_try_does_not_wait_behind_a_smaller_limit);
    tcase_add_test(tcase, test_taken_away);
    tcase_add_loop_test(tcase, test_force_on_a_revoked_lease_asks_redis, 0, 2);
    tcase_add_loop_test(tcase, test_a_try_for_a_revoked_key_is_refused_at_once, 0, 2);
    tcase_add_test(tcase, test_a_taken_permit_is_not_released_under_its_holder);
    tcase_add_test(tcase, test_the_first_of_another_kind_gives_up);
    tcase_add_test(tcase, test_a_restart);
    tcase_add_loop_test(tcase, test_an_answer_before_a_failed_attempt_does_not_count, 0, 2);
    tcase_add_test(tcase, test_a_renewal_tells_held_permits_from_additional_ones);
    tcase_add_test(tcase, test_an_offer_to_another_host_begins_no_turn);
    tcase_add_test(tcase, test_a_host_that_returns_a_permit_queues_again_at_once);
    tcase_add_test(tcase, test_permits_that_come_after_the_turn_are_returned);
    tcase_add_test(tcase, test_leaving_the_front_is_retried);
    suite_add_tcase(suite, tcase);
    return suite;
}
