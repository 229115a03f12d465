/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests answers that arrive after later commands of the same lease, for example because they have
 * waited for a replica. See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "daemon/core/state/key.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_late_suite(void);

enum { SHORT_MS = 3000, DEFAULT_MS = 30000, LONG_MS = 300000 };

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = DEFAULT_MS;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

static void hold(int64_t ttl_ms, int64_t limit)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = ttl_ms, .limit = limit));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
}

static const struct lease *lease_of_a(void)
{
    return broker_find(story_broker(story), "a", 1)->lease;
}

/* The replica confirms the long renewal when Redis has only the short one left. */
START_TEST(test_a_renewal_from_before_a_shorter_one_does_not_count)
{
    static const struct {
        int64_t limit;
        bool is_behind; /* the short renewal waits, too; otherwise another master has answered */
    } rows[] = {{0, true}, {0, false}, {3, true}, {3, false}};
    hold(DEFAULT_MS, rows[_i].limit);
    story_refresh(story, 1, 0, "a", 0, LONG_MS);
    story_answer_interim(story, 2);
    story_refresh(story, 1, 0, "a", 0, SHORT_MS);
    story_until(story, 9300); /* the long renewal is given up */
    if (rows[_i].is_behind) {
        story_answer_interim(story, 3);
    } else {
        story_answer(story, 3, ANSWER_OURS);
    }
    story_answer_confirmed(story, 2);
    ck_assert_int_lt(lease_of_a()->times.valid_until_ms, 9300 + SHORT_MS);
}
END_TEST

/* The shorter renewal has found no key, so the lease has its former end again. */
START_TEST(test_a_lease_is_restored_for_as_long_as_it_can_count)
{
    hold(DEFAULT_MS, 0);
    story_refresh(story, 1, 0, "a", 0, SHORT_MS);
    story_forget(story);
    story_answer(story, 2, ANSWER_GONE);
    ck_assert_int_gt(lease_of_a()->times.valid_until_ms, SHORT_MS);
    ck_assert_int_ge(story_command_ttl_ms(story, 3), lease_of_a()->times.valid_until_ms);
}
END_TEST

/* The answer that the key was gone has waited behind an answer that waits for the replica. */
START_TEST(test_a_restored_lease_survives_news_from_before)
{
    hold(LONG_MS, 0);
    story_refresh(story, 1, 0, "a", 0, 0);
    story_forget(story);
    story_answer_interim(story, 3);
    story_answer(story, 2, _i == 0 ? ANSWER_GONE : ANSWER_TAKEN);
    story_all_set(story);
    ck_assert_uint_eq(story_stats(story)->leases_held, 1);
}
END_TEST

/* Redis is slower than the timeout of an attempt. Only the last attempt tells how many permits the
 * lease has. */
START_TEST(test_the_late_answer_to_the_last_attempt_counts)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 2, .attempt_timeout_ms = 50));
    story_until(story, 210); /* two attempts have timed out */
    story_answer(story, 1, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 0);
    story_answer(story, 2, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
}
END_TEST

/* Redis stays slower than the attempts follow each other. */
START_TEST(test_no_attempt_outdates_every_answer)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 2, .attempt_timeout_ms = 50));
    story_until(story, 200);
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 350);
    story_answer(story, 2, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
}
END_TEST

/* A replacement in place stops new commands in this way, and waits for the answers. */
START_TEST(test_a_try_survives_an_answer_while_the_link_connects)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0));
    story_link(story, LINK_CONNECTING, NULL);
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_UP, NULL);
    ck_assert_uint_eq(story_stats(story)->grants, 0);
    story_skip(story);
    story_answer_found(story, 2);
    story_expect(story, "[   0] 1:1 granted a fence 164 until 988\n");
}
END_TEST

Suite *test_story_late_suite(void)
{
    Suite *suite = suite_create("story_late");
    TCase *tcase = tcase_create("late");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_a_renewal_from_before_a_shorter_one_does_not_count, 0, 4);
    tcase_add_test(tcase, test_a_lease_is_restored_for_as_long_as_it_can_count);
    tcase_add_loop_test(tcase, test_a_restored_lease_survives_news_from_before, 0, 2);
    tcase_add_test(tcase, test_the_late_answer_to_the_last_attempt_counts);
    tcase_add_test(tcase, test_no_attempt_outdates_every_answer);
    tcase_add_test(tcase, test_a_try_survives_an_answer_while_the_link_connects);
    suite_add_tcase(suite, tcase);
    return suite;
}
