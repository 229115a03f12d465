/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how `rlock top` merges the daemon's lists, at times that the test chooses.
 */

#include "proto/cli/inspect/top_keys.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_top_keys_suite(void);

static struct top_keys top_keys;

static void tear_down(void)
{
    top_keys_free(&top_keys);
    top_keys = (struct top_keys){0};
}

/* ' stands for ". */
static void take(int64_t now_ms, const char *locks)
{
    char *text = strdup(locks);
    ck_assert_ptr_nonnull(text);
    for (char *c = text; *c != '\0'; c++) {
        *c = *c == '\'' ? '"' : *c;
    }
    json_t *array = json_loads(text, 0, NULL);
    ck_assert_msg(array != NULL, "no JSON: %s", text);
    top_keys_take(&top_keys, array, now_ms);
    json_decref(array);
    free(text);
}

/* The names that are shown, in order. */
static const char *seen(enum top_keys_order order, const char *filter)
{
    static char names[256];
    names[0] = '\0';
    top_keys_sort(&top_keys, order, filter);
    for (size_t i = 0; i < top_keys.n_view; i++) {
        strcat(strcat(names, i > 0 ? " " : ""), top_keys.view[i]->name);
    }
    return names;
}

static const struct top_key *key_of(const char *name)
{
    const struct top_key *key;
    HASH_FIND_STR(top_keys.all, name, key);
    if (key != NULL) {
        return key;
    }
    ck_abort_msg("%s is not there", name);
}

START_TEST(test_orders_and_filter)
{
    take(1000, "[{'key':'a','grants':1,'holders':[{'held_ms':5}]},"
               "{'key':'ab','grants':1,'waiting_count':2,'holders':[{'held_ms':9},{'held_ms':1}]},"
               "{'key':'b','grants':1,'waiting_count':3},"
               "{'key':'c','grants':1,'waiting_count':2,'holders':[{'held_ms':7}]}]");
    take(2000, "[{'key':'a','grants':9,'holders':[{'held_ms':5}]},"
               "{'key':'ab','grants':2,'waiting_count':2,'holders':[{'held_ms':9},{'held_ms':1}]},"
               "{'key':'b','grants':1,'waiting_count':3},"
               "{'key':'c','grants':3,'waiting_count':2,'holders':[{'held_ms':7}]}]");
    ck_assert_str_eq(seen(TOP_KEYS_BY_WAITING, ""), "b ab c a");
    ck_assert_str_eq(seen(TOP_KEYS_BY_RATE, ""), "a c ab b");
    ck_assert_str_eq(seen(TOP_KEYS_BY_AGE, ""), "ab c a b");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, ""), "a ab b c");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, "b"), "ab b");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, "x"), "");
}
END_TEST

/* Grants from before the first list do not count. None is lost when the daemon's counters start
 * again at 0. */
START_TEST(test_grants_of_a_minute)
{
    take(0, "[{'key':'k','grants':1000}]");
    ck_assert_int_eq(top_keys_rate(key_of("k")), 0);
    take(1000, "[{'key':'k','grants':1007}]");
    ck_assert_int_eq(top_keys_rate(key_of("k")), 7);
    take(6000, "[{'key':'k','grants':3}]");
    ck_assert_int_eq(top_keys_rate(key_of("k")), 10);
    take(59999, "[{'key':'k','grants':3}]");
    ck_assert_int_eq(top_keys_rate(key_of("k")), 10);
    take(60000, "[{'key':'k','grants':3}]"); /* the first seven are a minute old */
    ck_assert_int_eq(top_keys_rate(key_of("k")), 3);
    take(1000000, "[{'key':'k','grants':3}]");
    ck_assert_int_eq(top_keys_rate(key_of("k")), 0);
}
END_TEST

START_TEST(test_history_of_waiting)
{
    const struct top_keys_slot *slots;
    take(0, "[{'key':'k','waiting_count':2}]");
    take(1000, "[{'key':'k','waiting_count':5}]");
    take(4999, "[{'key':'k','waiting_count':1}]");
    take(5000, "[{'key':'k','waiting_count':1}]");
    take(15000, "[{'key':'k'}]");
    slots = key_of("k")->slots;
    ck_assert_int_eq(slots[TOP_KEYS_SLOTS - 5].n_waiting, 0);
    ck_assert_int_eq(slots[TOP_KEYS_SLOTS - 4].n_waiting, 5);
    ck_assert_int_eq(slots[TOP_KEYS_SLOTS - 3].n_waiting, 1);
    ck_assert_int_eq(slots[TOP_KEYS_SLOTS - 2].n_waiting, 0);
    ck_assert_int_eq(slots[TOP_KEYS_SLOTS - 1].n_waiting, 0);
}
END_TEST

/* A key that nobody has any more stays, behind all others, until its history is over. */
START_TEST(test_keys_that_go_and_come)
{
    take(0, "[{'key':'a','grants':1},{'key':'m','grants':5},{'key':'z','grants':1}]");
    take(1000, "[{'key':'b'},{'key':'m','grants':6},{'key':'y'}]");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, ""), "a b m y z");
    ck_assert_str_eq(seen(TOP_KEYS_BY_WAITING, ""), "b m y a z");
    ck_assert(key_of("a")->is_gone && !key_of("m")->is_gone);
    take(2000, "[{'key':'a','grants':4}]");
    ck_assert(!key_of("a")->is_gone && key_of("m")->is_gone);
    ck_assert_int_eq(top_keys_rate(key_of("a")), 3);
    ck_assert_int_eq(top_keys_rate(key_of("m")), 1);
    take(60999, "[]");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, ""), "a b m y");
    take(61000, "[]");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, ""), "a");
    take(62000, "[]");
    ck_assert_str_eq(seen(TOP_KEYS_BY_NAME, ""), "");
}
END_TEST

Suite *test_top_keys_suite(void)
{
    Suite *suite = suite_create("top_keys");
    TCase *tcase = tcase_create("top_keys");
    tcase_add_checked_fixture(tcase, NULL, tear_down);
    tcase_add_test(tcase, test_orders_and_filter);
    tcase_add_test(tcase, test_grants_of_a_minute);
    tcase_add_test(tcase, test_history_of_waiting);
    tcase_add_test(tcase, test_keys_that_go_and_come);
    suite_add_tcase(suite, tcase);
    return suite;
}
