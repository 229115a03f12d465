/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Stories about locks with an id, in the states that the simulator meets rarely or never. Session 1
 * is the named one.
 */

#include "tests/lib/fixtures/story.h"

#include <check.h>
#include <stdio.h>

Suite *test_story_named_suite(void);

enum { LOCK = 7, OTHER_LOCK = 8 };

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story_free(story);
}

static struct ev_claim with_id(uint64_t lock_id, struct ev_claim claim)
{
    claim.from.lock_id = lock_id;
    return claim;
}

static struct ev_claim with_had(uint64_t lock_id, struct ev_claim claim)
{
    claim.must_exist = true;
    return with_id(lock_id, claim);
}

static void hold_both(void)
{
    story_claim_keys(story, 1, 1, "ab", with_id(LOCK, CLAIM()));
    story_answer(story, 1, ANSWER_OURS);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
}

START_TEST(an_id_names_no_other_keys_and_no_other_kind)
{
    hold_both();
    story_claim_keys(story, 1, 2, "ac", with_id(LOCK, CLAIM()));
    story_claim_keys(story, 1, 3, "abc", with_id(LOCK, CLAIM()));
    story_claim_keys(story, 1, 4, "ab", with_id(LOCK, CLAIM(.limit = FOREVER)));
    story_claim(story, 1, 5, "a", with_id(LOCK, CLAIM()));
    story_expect(story, "[   0] 1:2 refused a already_held\n"
                        "[   0] 1:3 refused a already_held\n"
                        "[   0] 1:4 refused a already_held\n"
                        "[   0] 1:5 refused a already_held\n");
}
END_TEST

/* The lease of the first key is at risk when the second one is acquired. */
START_TEST(an_unlock_ends_a_request_that_waits_for_a_renewal)
{
    story_claim_keys(story, 1, 1, "ab", with_id(LOCK, CLAIM()));
    story_until(story, 300);
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 620);
    story_answer(story, 3, ANSWER_OURS);
    story_skip(story);
    ck_assert_uint_eq(broker_count_held(story_broker(story), 1), 2);
    story_unlock_by_id(story, 1, 2, LOCK);
    story_expect(story, "[ 620] 1:1 refused b cancelled\n"
                        "[ 620] 1:2 cancelled  yes\n"
                        "[ 620] release b #6 value 2\n"
                        "[ 620] release a #7 value 1\n");
}
END_TEST

START_TEST(a_lock_of_a_stopping_daemon_is_not_repeated_but_can_be_unlocked)
{
    hold_both();
    story_stop(story);
    story_skip(story);
    story_claim_keys(story, 1, 2, "ab", with_had(LOCK, CLAIM()));
    story_unlock_by_id(story, 1, 3, LOCK);
    story_expect(story, "[   0] 1:2 refused not_held (shutdown)\n"
                        "[   0] 1:3 split \n"
                        "[   0] release a #3 value 1\n"
                        "[   0] release b #4 value 2\n");
    story_answer(story, 3, ANSWER_OURS);
    story_answer(story, 4, ANSWER_OURS);
    story_expect_nothing_left(story);
}
END_TEST

/* The daemon wakes up with more deadlines than one step handles, and the lock's are the last. */
START_TEST(an_expired_lock_is_not_repeated_after_a_pause)
{
    enum { N_OTHERS = 40 };
    for (uint64_t id = 1; id <= N_OTHERS; id++) {
        char key[8];
        snprintf(key, sizeof(key), "k%d", (int)id);
        story_claim(story, 2, id, key, CLAIM());
        story_answer(story, id, ANSWER_OURS);
    }
    story_until(story, 100);
    story_claim_keys(story, 1, 1, "ab", with_id(LOCK, CLAIM()));
    story_answer(story, N_OTHERS + 1, ANSWER_OURS);
    story_answer(story, N_OTHERS + 2, ANSWER_OURS);
    ck_assert_uint_eq(broker_count_held(story_broker(story), 1), 2);
    story_sleep_until(story, 5000);
    story_claim_keys(story, 1, 2, "ab", with_had(LOCK, CLAIM()));
    ck_assert_uint_eq(broker_count_held(story_broker(story), 1), 0);
}
END_TEST

START_TEST(a_lock_that_has_lost_a_key_stays_broken_after_a_restart)
{
    story_lasts(story, 1);
    hold_both();
    story_force(story, 2, 2, "a");
    story_answer(story, 3, ANSWER_OURS);
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_skip(story);
    story_claim_keys(story, 1, 3, "ab", with_had(LOCK, CLAIM()));
    story_refresh_by_id(story, 1, 4, LOCK);
    story_unlock_by_id(story, 1, 5, LOCK);
    story_expect(story, "[   0] 1:3 refused not_held (never)\n"
                        "[   0] 1:4 refused not_held (never)\n"
                        "[   0] 1:5 refused not_held (never)\n"
                        "[   0] release b #2 value 2\n");
}
END_TEST

START_TEST(a_new_request_does_not_end_a_lost_lock_of_its_key)
{
    story_claim(story, 1, 1, "a", with_id(LOCK, CLAIM(.max_hold_ms = 100)));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 100);
    story_skip(story);
    story_claim(story, 1, 2, "a", with_id(OTHER_LOCK, CLAIM()));
    story_expect(story, "");
    story_unlock_by_id(story, 1, 3, LOCK);
    story_expect(story, "[ 100] 1:3 refused not_held (max_hold)\n"
                        "[ 100] 1:2 granted a fence 101 until 988\n");
}
END_TEST

/* Such renewals gain less than a tenth of the ttl, but the lock would seem to end without them. */
START_TEST(renewals_that_count_only_for_the_window_are_reported)
{
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = 30000;
    story_apply(story);
    story_claim(story, 1, 1, "a", with_id(LOCK, CLAIM(.ttl_ms = 3000000, .tells_renewals = true)));
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_CONNECTING, NULL);
    story_until(story, 2965000);
    story_link(story, LINK_UP, NULL);
    story_answer_unconfirmed(story, 2);
    story_until(story, 2974230);
    story_skip(story);
    story_answer_unconfirmed(story, 3);
    story_expect(story, "[2974230] 1 renewed a fence 100 until 3003928\n");
}
END_TEST

/* All readers but one leave in steps of `_i`, so each loop has another order. */
START_TEST(a_fence_names_one_of_many_readers)
{
    enum { N_READERS = 13, FIRST_FENCE = 100 };
    for (uint64_t id = 1; id <= N_READERS; id++) {
        story_claim(story, 1, id, "a", with_id(id, CLAIM(.limit = FOREVER)));
    }
    story_claim(story, 2, 1, "a", with_id(LOCK, CLAIM(.limit = FOREVER)));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    for (int i = 0; i < N_READERS - 1; i++) {
        int fence = FIRST_FENCE + i * _i % N_READERS;
        story_unlock(story, 2, 2, "a", fence);
        story_expect(story, "[   0] 2:2 refused a not_held (stale_fence)\n");
        story_unlock(story, 1, 20, "a", fence);
        story_expect(story, "[   0] 1:20 unlocked a after 0\n");
        story_unlock(story, 1, 21, "a", fence);
        story_expect(story, "[   0] 1:21 refused a not_held (stale_fence)\n");
    }
}
END_TEST

Suite *test_story_named_suite(void)
{
    Suite *suite = suite_create("story_named");
    TCase *tcase = tcase_create("named");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, an_id_names_no_other_keys_and_no_other_kind);
    tcase_add_test(tcase, an_unlock_ends_a_request_that_waits_for_a_renewal);
    tcase_add_test(tcase, a_lock_of_a_stopping_daemon_is_not_repeated_but_can_be_unlocked);
    tcase_add_test(tcase, an_expired_lock_is_not_repeated_after_a_pause);
    tcase_add_test(tcase, a_lock_that_has_lost_a_key_stays_broken_after_a_restart);
    tcase_add_test(tcase, a_new_request_does_not_end_a_lost_lock_of_its_key);
    tcase_add_test(tcase, renewals_that_count_only_for_the_window_are_reported);
    tcase_add_loop_test(tcase, a_fence_names_one_of_many_readers, 1, 13);
    suite_add_tcase(suite, tcase);
    return suite;
}
