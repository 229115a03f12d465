/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core's counters and measured times, and the histogram's buckets.
 */

#include "daemon/base/stats.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_measures_suite(void);

/* Checks that one time was measured, and how long it was. */
static void expect_one(const struct histogram *histogram, uint64_t ms, int place)
{
    uint64_t n = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        n += histogram->counts[i];
    }
    ck_assert_uint_eq(n, 1);
    ck_assert_uint_eq(histogram->counts[place], 1);
    ck_assert_uint_eq(histogram->sum_ms, ms);
}

START_TEST(buckets)
{
    static const struct {
        int64_t ms;
        int place;
    } rows[] = {{-5, 0},
                {0, 0},
                {1, 1},
                {2, 2},
                {3, 2},
                {4, 3},
                {7, 3},
                {8, 4},
                {1023, 10},
                {1024, 11},
                {(1 << 22) - 1, 22},
                {1 << 22, 23},
                {INT64_C(1) << 40, 23}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct histogram histogram = {0};
        histogram_add(&histogram, rows[i].ms);
        expect_one(&histogram, rows[i].ms > 0 ? (uint64_t)rows[i].ms : 0, rows[i].place);
    }
}
END_TEST

START_TEST(a_lock_from_its_request_to_its_end)
{
    struct story *story = story_new();
    const struct stats *stats = story_stats(story);
    story_link(story, LINK_UP, NULL);
    story_claim(story, 1, 1, "a", CLAIM());
    story_until(story, 3);
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 20);
    story_unlock(story, 1, 2, "a", 0);
    story_until(story, 21);
    story_answer(story, 2, ANSWER_OURS);
    expect_one(&stats->wait, 3, 2);
    expect_one(&stats->attempt, 3, 2);
    expect_one(&stats->hold, 17, 5);
    expect_one(&stats->release, 1, 1);
    ck_assert_uint_eq(stats->contended, 0);
    story_free(story);
}
END_TEST

static const struct {
    const char *key;
    int64_t wait_ms, max_hold_ms, at_least_ms;
    bool is_task;
} holds[] = {
    {"deploy/web", 1000, FOREVER, 0, true}, {"backup", 0, FOREVER, 0, true},
    {"db/backup", 0, FOREVER, 60000, true}, {"backup", 0, 60000, 0, false},
    {"leader", FOREVER, FOREVER, 0, false}, {"gpu/2", 0, FOREVER, 0, false},
};

START_TEST(only_a_task_is_expected_to_end_soon)
{
    struct story *story = story_new();
    struct ev_claim claim = CLAIM();
    claim.terms.wait_ms = holds[_i].wait_ms;
    claim.terms.max_hold_ms = holds[_i].max_hold_ms;
    claim.terms.at_least_ms = holds[_i].at_least_ms;
    story_link(story, LINK_UP, NULL);
    story_claim(story, 1, 1, holds[_i].key, claim);
    story_answer(story, 1, ANSWER_OURS);
    struct broker *broker = (struct broker *)story_broker(story); /* asking can sort the grants */
    int64_t granted_at_ms = broker_oldest_grant_at(broker);
    ck_assert_int_ne(granted_at_ms, DEADLINE_NEVER);
    ck_assert_int_eq(broker_oldest_task_at(broker),
                     holds[_i].is_task ? granted_at_ms : DEADLINE_NEVER);
    story_free(story);
}
END_TEST

static const struct {
    int64_t wait_ms, granted_at_ms;
    uint64_t n_long_waits;
} waits[] = {{40000, 30000, 0},
             {40000, 30001, 1},
             {80000, 40000, 0},
             {80000, 40001, 1},
             {FOREVER, 50000, 0}};

START_TEST(a_long_wait_uses_most_of_its_limit)
{
    struct story *story = story_new();
    struct ev_claim claim = CLAIM();
    claim.terms.wait_ms = waits[_i].wait_ms;
    claim.terms.ttl_ms = 600000;
    claim.terms.attempt_timeout_ms = 60000;
    story_link(story, LINK_UP, NULL);
    story_claim(story, 1, 1, "a", claim);
    story_until(story, waits[_i].granted_at_ms);
    story_answer(story, 1, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
    ck_assert_uint_eq(story_stats(story)->long_waits, waits[_i].n_long_waits);
    story_free(story);
}
END_TEST

START_TEST(who_comes_second_finds_it_taken)
{
    struct story *story = story_new();
    story_link(story, LINK_UP, NULL);
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 1, "a", CLAIM());
    story_claim(story, 3, 1, "b", CLAIM());
    ck_assert_uint_eq(story_stats(story)->contended, 1);
    story_free(story);
}
END_TEST

/* Renewals without a reply do not count as time of Redis. */
START_TEST(losses_have_reasons)
{
    struct story *story = story_new();
    const struct stats *stats = story_stats(story);
    story_link(story, LINK_UP, NULL);
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_until(story, 2000);
    ck_assert_uint_eq(stats->lost[ENDING_EXPIRED], 1);
    ck_assert_uint_eq(stats_sum(stats->lost), 1);
    ck_assert_uint_eq(stats->renewal.sum_ms, 0);
    story_free(story);
}
END_TEST

Suite *test_story_measures_suite(void)
{
    Suite *suite = suite_create("story_measures");
    TCase *tcase = tcase_create("measures");
    tcase_add_test(tcase, buckets);
    tcase_add_test(tcase, a_lock_from_its_request_to_its_end);
    tcase_add_loop_test(tcase, only_a_task_is_expected_to_end_soon, 0,
                        sizeof(holds) / sizeof(holds[0]));
    tcase_add_loop_test(tcase, a_long_wait_uses_most_of_its_limit, 0,
                        sizeof(waits) / sizeof(waits[0]));
    tcase_add_test(tcase, who_comes_second_finds_it_taken);
    tcase_add_test(tcase, losses_have_reasons);
    suite_add_tcase(suite, tcase);
    return suite;
}
