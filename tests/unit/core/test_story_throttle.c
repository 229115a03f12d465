/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the core limits the commands under way to Redis: one user asks for very much, and
 * another one must not notice. Time is virtual; see tests/lib/fixtures/story.h for how to read a
 * trace.
 */

#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>
#include <stdio.h>

Suite *test_story_throttle_suite(void);

enum { GREEDY_ID = 7, GREEDY_PEER = 7000, ROOM = COMMANDS_MAX };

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

/* The greedy user asks for so many keys, g0, g1, ...; the results are not in the trace. */
static void flood(int n, struct ev_claim claim)
{
    claim.from.user_id = GREEDY_ID;
    for (int i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "g%d", i);
        story_claim(story, GREEDY_PEER + i / 50, (uint64_t)i + 1, key, claim);
    }
    story_skip(story);
}

START_TEST(a_renewal_goes_before_attempts)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 200);
    flood(ROOM + 50, CLAIM());
    story_until(story, 310);
    story_expect(story, ""); /* commands 2 to 49 are under way, and no more are allowed */
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[ 310] 7000:1 granted g0 fence 164 until 1188\n"
                        "[ 310] renew a #50\n");
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[ 310] 7000:2 granted g1 fence 228 until 1188\n"
                        "[ 310] lock g48 #51 ttl 1000 value 50\n");
}
END_TEST

/* A reply about a key makes room for another command, and the key is handled out of turn: its
 * release goes first, or the attempt would find the daemon's own old lease. */
START_TEST(no_attempt_goes_before_a_release)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_refresh(story, 1, 0, "a", 0, 0);
    flood(ROOM - 1, CLAIM());
    story_unlock(story, 1, 0, "a", 0);
    story_claim(story, 1, 2, "a", CLAIM());
    story_expect(story, "");
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "[   0] release a #50 value 1\n"
                        "[   0] lock a #51 ttl 1000 value 49\n");
}
END_TEST

/* The key was in the queue for its holder, which loses it. Now it belongs to the next user, and
 * must be in the queue for that one. */
START_TEST(who_takes_over_a_key_stands_in_line)
{
    struct ev_claim next = CLAIM(.attempt_timeout_ms = 5000);
    next.from.user_id = GREEDY_ID + 1;
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    flood(ROOM, CLAIM(.attempt_timeout_ms = 5000));
    story_claim(story, 2, 2, "a", next);
    story_until(story, 1100);
    story_skip(story);
    story_answer_taken(story, 2, 900);
    story_expect(story, "[1100] lock a #50 ttl 1000 value 50\n");
}
END_TEST

START_TEST(users_take_turns)
{
    flood(ROOM + 50, CLAIM());
    story_claim(story, 1, 1, "a", CLAIM());
    story_claim(story, 1, 2, "b", CLAIM());
    story_answer_taken(story, 1, 900);
    story_answer_taken(story, 2, 900);
    story_answer_taken(story, 3, 900);
    story_answer_taken(story, 4, 900);
    story_expect(story, "[   0] lock g48 #49 ttl 1000 value 49\n"
                        "[   0] lock a #50 ttl 1000 value 50\n"
                        "[   0] lock g49 #51 ttl 1000 value 51\n"
                        "[   0] lock b #52 ttl 1000 value 52\n");
}
END_TEST

/* Queries wait like attempts. A query that cannot be sent gets its reply at once. */
START_TEST(questions_wait_too)
{
    flood(ROOM, CLAIM());
    story_force(story, 1, 1, "a");
    story_expect(story, "");
    story_answer_taken(story, 1, 900);
    story_expect(story, "[   0] force a\n");
    story_force(story, 1, 2, "b");
    story_link(story, LINK_DOWN, "gone");
    story_expect(story, "[   0] force b\n");
}
END_TEST

/* The time of an attempt begins when it is sent, so it cannot time out in the queue. */
START_TEST(who_stands_in_line_does_not_time_out)
{
    flood(ROOM, CLAIM(.attempt_timeout_ms = 2000));
    story_claim(story, 1, 1, "a", CLAIM(.attempt_timeout_ms = 50, .fail_fast = true));
    story_until(story, 1000);
    story_expect(story, "");
    story_answer_taken(story, 1, 900);
    story_until(story, 1049);
    story_expect(story, "[1000] lock a #49 ttl 1000 value 49\n");
    story_until(story, 1050);
    story_expect(story, "[1050] 1:1 refused a unavailable (no answer from Redis in time)\n");
}
END_TEST

/* All requests of the greedy user time out at the same instant, and the process was late: the other
 * user's bad news does not wait for all of these replies. */
START_TEST(deadlines_take_turns)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    flood(100, CLAIM(.wait_ms = 500));
    story_sleep_until(story, 1500);
    story_claim(story, 2, 2, "b", CLAIM());
    ck_assert_uint_eq(stats_sum(story_stats(story)->lost), 1);
    ck_assert_uint_gt(story_stats(story)->claims_waiting, 50);
    story_until(story, 1500);
    ck_assert_uint_eq(story_stats(story)->claims_waiting, 1);
}
END_TEST

/* A user who waits for 500 keys of other hosts, with 1000 attempts a second for each user, has each
 * of them tried twice a second, whatever interval the requests ask for. */
START_TEST(many_keys_are_asked_for_less_often)
{
    flood(100, CLAIM(.retry_interval_ms = 1));
    for (uint64_t op_id = 1; op_id <= 100; op_id++) {
        story_answer_taken(story, op_id, 90000);
    }
    story_skip(story);
    story_until(story, 98);
    story_expect(story, "");
    story_until(story, 100);
    ck_assert_uint_ge(story_stats(story)->attempts_held, 100);
    story_skip(story);
}
END_TEST

/* --- a flood beside another user -------------------------------------------------------------- */

static size_t n_in_flight(void)
{
    return story_broker(story)->routes[0]->n_under_way;
}

/* Confirms the next `n` commands, in the order in which they were sent. */
static void confirm(int n)
{
    for (int i = 0; i < n; i++) {
        story_answer(story, story_broker(story)->last_command_id - n_in_flight() + 1, ANSWER_OURS);
    }
    story_skip(story);
}

START_TEST(a_flood_has_fewer_commands_in_flight_beside_another_user)
{
    flood(400, CLAIM());
    confirm(ROOM);
    ck_assert_uint_eq(n_in_flight(), ROOM);
    story_claim(story, 1, 1, "a", CLAIM());
    confirm(ROOM);
    ck_assert_uint_eq(n_in_flight(), ROOM / 4);
    story_until(story, 100);
    confirm(1);
    ck_assert_uint_eq(n_in_flight(), ROOM);
}
END_TEST

START_TEST(two_commands_of_another_user_pass_a_flood)
{
    flood(400, CLAIM());
    confirm(1);
    story_claim(story, 1, 1, "a", CLAIM());
    confirm(ROOM);
    story_claim(story, 1, 2, "b", CLAIM());
    story_claim(story, 1, 3, "c", CLAIM());
    story_claim(story, 1, 4, "d", CLAIM());
    ck_assert_uint_eq(n_in_flight(), ROOM / 4 + 2);
}
END_TEST

START_TEST(many_renewals_keep_all_commands_in_flight)
{
    flood(400, CLAIM());
    confirm(400);
    story_until(story, 340);
    confirm(1);
    story_claim(story, 1, 1, "a", CLAIM());
    confirm(ROOM);
    ck_assert_uint_eq(n_in_flight(), ROOM);
}
END_TEST

/* Returns how many requests time out in one slice. */
static uint64_t time_out_slice(void)
{
    uint64_t n_before = story_stats(story)->claims_waiting;
    story_tick(story);
    return n_before - story_stats(story)->claims_waiting;
}

START_TEST(a_flood_of_deadlines_has_smaller_slices_beside_another_user)
{
    flood(200, CLAIM(.wait_ms = 50));
    story_sleep_until(story, 50);
    ck_assert_uint_eq(time_out_slice(), DEADLINES_MAX);
    ck_assert_uint_eq(time_out_slice(), DEADLINES_MAX);
    story_claim(story, 1, 1, "a", CLAIM());
    ck_assert_uint_eq(time_out_slice(), DEADLINES_MAX / 4);
    /* One request times out for each new one, if as many arrive as a turn has room for. */
    uint64_t n_waiting = story_stats(story)->claims_waiting;
    for (uint64_t id = 2; id < 50; id++) {
        story_claim(story, id, id, "a", CLAIM());
    }
    ck_assert_uint_eq(story_stats(story)->claims_waiting, n_waiting);
}
END_TEST

/* The daemon makes requests itself when a detached lock reaches its end. If each of these handled
 * another deadline, every turn would be twice as long as the turn before. */
START_TEST(requests_handle_a_bounded_number_of_deadlines_in_a_turn)
{
    flood(400, CLAIM(.wait_ms = 50));
    story_sleep_until(story, 50);
    (void)time_out_slice();
    story_claim(story, 1, 1, "a", CLAIM());
    (void)time_out_slice();
    uint64_t n_waiting = story_stats(story)->claims_waiting;
    for (uint64_t id = 2; id < 300; id++) {
        story_unlock(story, 1, id, "b", 0);
    }
    ck_assert_uint_eq(n_waiting - story_stats(story)->claims_waiting, 8 * (size_t)DEADLINES_MAX);
}
END_TEST

Suite *test_story_throttle_suite(void)
{
    Suite *suite = suite_create("story_throttle");
    TCase *tcase = tcase_create("throttle");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_renewal_goes_before_attempts);
    tcase_add_test(tcase, no_attempt_goes_before_a_release);
    tcase_add_test(tcase, who_takes_over_a_key_stands_in_line);
    tcase_add_test(tcase, users_take_turns);
    tcase_add_test(tcase, questions_wait_too);
    tcase_add_test(tcase, who_stands_in_line_does_not_time_out);
    tcase_add_test(tcase, deadlines_take_turns);
    tcase_add_test(tcase, many_keys_are_asked_for_less_often);
    tcase_add_test(tcase, a_flood_has_fewer_commands_in_flight_beside_another_user);
    tcase_add_test(tcase, two_commands_of_another_user_pass_a_flood);
    tcase_add_test(tcase, many_renewals_keep_all_commands_in_flight);
    tcase_add_test(tcase, a_flood_of_deadlines_has_smaller_slices_beside_another_user);
    tcase_add_test(tcase, requests_handle_a_bounded_number_of_deadlines_in_a_turn);
    suite_add_tcase(suite, tcase);
    return suite;
}
