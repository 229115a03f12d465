/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a recovery while a lock has ended, and its former holder might still rely on the validity
 * that it knows. See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "daemon/core/broker.h"
#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>
#include <stdio.h>

Suite *test_story_believed_suite(void);

/* With a ttl of 2 s, a lease expires at 1966, and its holder can rely on it until 1978. */
enum { LOST_AT_MS = 1966, VALID_UNTIL_MS = 1978 };

static const int64_t limits[] = {0, FOREVER, 2}; /* exclusive, shared, a semaphore */
enum { N_LIMITS = sizeof(limits) / sizeof(limits[0]) };

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = 2000;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

static enum recovery_state recovery_state(void)
{
    return story_broker(story)->routes[0]->recovery.state;
}

static void hold_until_cut_off(int64_t limit, int64_t max_hold_ms)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a",
                CLAIM(.ttl_ms = 2000, .limit = limit, .max_hold_ms = max_hold_ms));
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_DOWN, "connection refused");
    story_forget(story);
}

/* The report waits for that command. Afterwards, nothing is sent before the validity ends. */
static void expect_restored(uint64_t op_id, const char *command, size_t kind, int for_ms)
{
    static const char *const kinds[N_LIMITS] = {"", " shared", " limit 2 permits 1"};
    char trace[80];
    (void)snprintf(trace, sizeof(trace), "%s%s rests %d\n", command, kinds[kind], for_ms);
    story_expect(story, trace);
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_answer(story, op_id, ANSWER_OURS);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
    story_until(story, VALID_UNTIL_MS - 1);
    story_expect(story, "");
}

START_TEST(test_a_lease_that_has_just_expired_is_restored)
{
    hold_until_cut_off(limits[_i], FOREVER);
    story_until(story, LOST_AT_MS);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    expect_restored(2, "[1966] release a #2 value 1 restore", _i, 14);
    story_until(story, VALID_UNTIL_MS);
    story_expect_nothing_left(story);
}
END_TEST

START_TEST(test_a_lease_that_expires_while_it_is_being_restored_is_restored)
{
    hold_until_cut_off(limits[_i], FOREVER);
    story_until(story, LOST_AT_MS - 1);
    story_link(story, LINK_UP, NULL);
    story_until(story, LOST_AT_MS);
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_answer(story, 3, ANSWER_OURS);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
}
END_TEST

/* The lease expires while the daemon is dead, or just before the daemon dies. */
START_TEST(test_a_lease_of_the_last_run_that_has_just_expired_is_restored)
{
    hold_until_cut_off(limits[_i % N_LIMITS], FOREVER);
    story_until(story, _i < N_LIMITS ? 0 : LOST_AT_MS);
    story_restart(story);
    story_sleep_until(story, LOST_AT_MS);
    story_tick(story);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    expect_restored(1, "[1966] release a #1 value 1 restore", _i % N_LIMITS, 14);
}
END_TEST

/* The holder might not have read the notice of its max_hold before the daemon died. */
START_TEST(test_a_lease_whose_holder_has_not_unlocked_is_restored_after_a_restart)
{
    hold_until_cut_off(limits[_i], 100);
    story_until(story, 100);
    story_restart(story);
    story_skip(story);
    story_link(story, LINK_UP, NULL);
    expect_restored(1, "[ 100] release a #1 value 1 restore", _i, 1898);
    story_until(story, VALID_UNTIL_MS);
    story_answer(story, 2, ANSWER_OURS);
    story_expect_nothing_left(story);
}
END_TEST

/* Otherwise a recovery would not wait for this daemon. */
START_TEST(test_a_daemon_stays_on_the_list_until_the_validity_has_ended)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 2000, .limit = limits[_i]));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, LOST_AT_MS);
    story_skip(story);
    story_stop(story);
    story_until(story, VALID_UNTIL_MS);
    story_expect(story, "[1978] forget value 1\n"
                        "[1978] leave the list\n");
}
END_TEST

/* The lease cannot have expired in Redis, so the key has no successor yet. */
START_TEST(test_a_job_that_has_outlasted_its_cooldown_replaces_a_stale_value)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 2000, .at_least_ms = 100));
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_DOWN, "connection refused");
    story_forget(story);
    story_until(story, LOST_AT_MS);
    story_link(story, LINK_UP, NULL);
    ck_assert(story_command_is_rest_certain(story, 2));
}
END_TEST

/* The cooldown has replaced the lease. An administrator ends it while the daemon cannot receive
 * messages, and restoring it again would end the lock of the key's next holder. */
START_TEST(test_an_ended_cooldown_is_not_restored_within_the_validity)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 2000, .max_hold_ms = 100, .at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_DOWN, "connection refused");
    story_forget(story);
    story_until(story, 100);
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 1, ANSWER_OURS);
    story_all_set(story);
    story_skip(story);
    story_hearing(story);
    story_expect(story, "[ 100] release a #2 value 1 rests 4900\n");
    story_answer(story, 2, ANSWER_TAKEN);
    story_forget(story);
    story_expect(story, "[ 100] forget value 1\n");
}
END_TEST

/* The lease's release is next, and no holder needs the lease any more. */
START_TEST(test_the_restoring_ends_with_the_validity)
{
    hold_until_cut_off(limits[_i], 100);
    story_until(story, 100);
    story_restart(story);
    story_sleep_until(story, VALID_UNTIL_MS - 1);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 1, ANSWER_TRANSIENT);
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_until(story, VALID_UNTIL_MS + 100);
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
}
END_TEST

/* force_unlock has deleted the lease while the daemon was down. */
START_TEST(test_a_lease_is_not_restored_over_its_successor_on_this_host)
{
    story_lasts(story, 1);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 2000, .limit = limits[_i], .max_hold_ms = 100));
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 100);
    story_restart(story);
    story_link(story, LINK_UP, NULL);
    story_claim(story, 2, 2, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_forget(story);
    story_expect(story, "[ 100] renew a #3 restore\n");
}
END_TEST

/* Its holder might still be ending. In the second half of the rows, Redis has kept the mark. */
START_TEST(test_a_revoked_lease_is_restored)
{
    hold_until_cut_off(limits[_i % N_LIMITS], 100);
    story_until(story, 100);
    story_restart(story);
    story_revoked(story, 1);
    story_link(story, LINK_UP, NULL);
    ck_assert_int_eq(recovery_state(), RECOVERY_RESTORING);
    story_skip(story);
    if (_i < N_LIMITS) {
        story_answer(story, 1, ANSWER_OURS);
    } else {
        story_answer_revoked(story, 1);
    }
    story_expect(story, "");
    ck_assert_int_eq(recovery_state(), RECOVERY_REPORTED);
}
END_TEST

Suite *test_story_believed_suite(void)
{
    Suite *suite = suite_create("story_believed");
    TCase *tcase = tcase_create("believed");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_a_lease_that_has_just_expired_is_restored, 0, N_LIMITS);
    tcase_add_loop_test(tcase, test_a_lease_that_expires_while_it_is_being_restored_is_restored, 0,
                        N_LIMITS);
    tcase_add_loop_test(tcase, test_a_lease_of_the_last_run_that_has_just_expired_is_restored, 0,
                        2 * N_LIMITS);
    tcase_add_loop_test(
        tcase, test_a_lease_whose_holder_has_not_unlocked_is_restored_after_a_restart, 0, N_LIMITS);
    tcase_add_loop_test(tcase, test_a_daemon_stays_on_the_list_until_the_validity_has_ended, 0,
                        N_LIMITS);
    tcase_add_test(tcase, test_a_job_that_has_outlasted_its_cooldown_replaces_a_stale_value);
    tcase_add_test(tcase, test_an_ended_cooldown_is_not_restored_within_the_validity);
    tcase_add_loop_test(tcase, test_the_restoring_ends_with_the_validity, 0, N_LIMITS);
    tcase_add_loop_test(tcase, test_a_lease_is_not_restored_over_its_successor_on_this_host, 0,
                        N_LIMITS);
    tcase_add_loop_test(tcase, test_a_revoked_lease_is_restored, 0, 2 * N_LIMITS);
    suite_add_tcase(suite, tcase);
    return suite;
}
