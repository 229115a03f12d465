/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests searches in the history: their results, compared with a plain array, and their cost.
 */

#include "daemon/clients/history/history.h"

#include "daemon/base/buf.h"
#include "tests/sim/dice.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_history_search_suite(void);

enum { N_RECORDS = 20000, KEY_CAP = 24, PAGES_MAX = 1000, STEPS_PER_RECORD = 40 };

/* The keys of all records that were added, by their fence. */
static char keys[N_RECORDS][KEY_CAP];
static int n_added;

static void add(struct history *history, size_t n_max)
{
    const char *key = keys[n_added];
    history_add(history,
                &(struct history_record){
                    .key = key, .key_len = strlen(key), .command = "", .fence = n_added++},
                n_max);
}

/* Short keys of few letters: many are equal, and many begin with another key. */
static void draw_key(struct dice *dice, char ret[KEY_CAP])
{
    static const char letters[] = "ab\xc3";
    int64_t len = dice_between(dice, 1, 6);
    for (int64_t i = 0; i < len; i++) {
        ret[i] = letters[dice_between(dice, 0, 2)];
    }
    ret[len] = '\0';
}

/* A word is a key, or a prefix that ends in a star. */
static bool is_wanted(const char *key, const char *const *words)
{
    for (; *words != NULL; words++) {
        size_t len = strcspn(*words, "*");
        if (strncmp(key, *words, len) == 0 && ((*words)[len] == '*' || key[len] == '\0')) {
            return true;
        }
    }
    return false;
}

/* Checks up to `limit` results of a search. Returns its steps. */
static size_t expect_found(struct history *history, const char *const *words, int limit)
{
    struct history_search search = {0};
    struct history_record record;
    for (const char *const *word = words; *word != NULL; word++) {
        size_t len = strcspn(*word, "*");
        history_want(history, &search, *word, len, (*word)[len] == '*');
    }
    for (int i = n_added - 1; i >= n_added - (int)history->n && limit > 0; i--) {
        if (!is_wanted(keys[i], words)) {
            continue;
        }
        if (!history_next(&search, &record) || record.fence != i) {
            ck_abort_msg("record %d of key %s is not the next one", i, keys[i]);
        }
        limit--;
    }
    /* Only records of the archive can follow. */
    for (int64_t later = n_added - (int)history->n; limit > 0 && history_next(&search, &record);
         limit--) {
        if (record.fence >= later || !is_wanted(keys[record.fence], words)) {
            ck_abort_msg("record %d is not wanted here", (int)record.fence);
        }
        later = record.fence;
    }
    size_t n_steps = search.n_steps;
    history_search_end(&search);
    return n_steps;
}

static const char *const searches[][5] = {
    {"*"}, {"a"}, {"a*"}, {"ab\xc3"}, {"c"}, {"aaaaaaa*"}, {"b", "ab*", "aba*", "ab"}, {NULL},
};

static void expect_all_searches(struct history *history)
{
    for (size_t i = 0; i < sizeof(searches) / sizeof(searches[0]); i++) {
        (void)expect_found(history, searches[i], N_RECORDS);
    }
}

START_TEST(records_are_found_while_the_history_grows_and_shrinks)
{
    static const size_t sizes[] = {1, 300, 1000, 5000};
    struct dice dice = {.state = (uint64_t)_i};
    struct history history = {0};
    n_added = 0;
    while (n_added < N_RECORDS) {
        size_t n_max = sizes[dice_between(&dice, 0, 3)];
        int64_t n = dice_between(&dice, 1, dice_chance(&dice, 300) ? 4000 : 20);
        for (; n > 0 && n_added < N_RECORDS; n--) {
            draw_key(&dice, keys[n_added]);
            add(&history, n_max);
        }
        expect_all_searches(&history);
    }
    history_deinit(&history);
    ck_assert_ptr_null(history.index.root);
}
END_TEST

static const struct {
    const char *words[4];
    int limit, n_found;
} costs[] = {
    {{"none"}, 100, 0},    {{"none*"}, 100, 0},
    {{"job/1"}, 100, 1},   {{"rare*"}, 100, 3},
    {{"hot"}, 10, 10},     {{"*"}, 10, 10},
    {{"job/*"}, 100, 100}, {{"rare*", "job/3", "x*"}, 100, 4},
};

/* The wanted records include the oldest ones. */
START_TEST(a_search_costs_as_much_as_its_results)
{
    struct history history = {0};
    for (n_added = 0; n_added < N_RECORDS;) {
        const char *kind = n_added % 8000 == 0 ? "rare" : "job";
        (void)snprintf(keys[n_added], KEY_CAP, "%s/%d", kind, n_added);
        if (n_added % 4 == 2) {
            (void)snprintf(keys[n_added], KEY_CAP, "hot");
        }
        add(&history, N_RECORDS);
    }
    ck_assert_uint_le(history.n_unindexed, N_RECORDS / 10);
    size_t n_steps = expect_found(&history, costs[_i].words, costs[_i].limit);
    ck_assert_uint_le(n_steps, STEPS_PER_RECORD * ((size_t)costs[_i].n_found + 1));
    history_deinit(&history);
}
END_TEST

static void keep_page(void *ctx, uint64_t page, const char *bytes, size_t len)
{
    struct buf *pages = ctx;
    ck_assert_uint_lt(page, PAGES_MAX);
    buf_append(&pages[page], bytes, len);
}

START_TEST(pages_are_restored_in_any_order)
{
    static struct buf pages[PAGES_MAX];
    struct dice dice = {.state = (uint64_t)_i};
    struct history history = {0};
    for (n_added = 0; n_added < N_RECORDS / 2;) {
        draw_key(&dice, keys[n_added]);
        add(&history, N_RECORDS);
    }
    history_save(&history, keep_page, pages);
    history_deinit(&history);

    history = (struct history){0};
    for (size_t i = 0; i < PAGES_MAX; i++) {
        static const size_t strides[] = {1, PAGES_MAX - 1, 377};
        size_t page = (i * strides[_i] + 20) % PAGES_MAX;
        for (int j = 0; j < 2 && pages[page].len > 0; j++) { /* a repeated page is ignored */
            history_restore(&history, page, buf_bytes(&pages[page]), pages[page].len);
        }
        buf_deinit(&pages[page]);
    }
    history_restore(&history, PAGES_MAX, "\xff", 1); /* damaged */
    ck_assert_uint_eq(history.n, N_RECORDS / 2);
    expect_all_searches(&history);
    while (n_added < N_RECORDS) {
        draw_key(&dice, keys[n_added]);
        add(&history, 3 * N_RECORDS / 4);
    }
    expect_all_searches(&history);
    history_deinit(&history);
}
END_TEST

Suite *test_history_search_suite(void)
{
    Suite *suite = suite_create("history_search");
    TCase *tcase = tcase_create("history_search");
    tcase_add_loop_test(tcase, records_are_found_while_the_history_grows_and_shrinks, 0, 4);
    tcase_add_loop_test(tcase, a_search_costs_as_much_as_its_results, 0,
                        sizeof(costs) / sizeof(costs[0]));
    tcase_add_loop_test(tcase, pages_are_restored_in_any_order, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite;
}
