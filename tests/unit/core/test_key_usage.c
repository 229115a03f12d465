/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which keys the table of usages remembers. The stories test what follows from a usage.
 */

#include "daemon/core/state/key_usage.h"

#include "daemon/core/broker.h"
#include "daemon/core/state/key.h"

#include <check.h>
#include <stdio.h>

Suite *test_key_usage_suite(void);

static struct user_set users = {.bytes_max = SIZE_MAX};
static struct stats stats;
static struct broker *broker;

static void set_up(void)
{
    broker = broker_new(&(struct broker_settings){.linger_ms = LINGER_AUTO}, &users, &stats);
}

static void tear_down(void)
{
    broker = broker_free(broker);
}

static struct key *key_of(int number)
{
    char name[16];
    int name_len = snprintf(name, sizeof(name), "key%d", number);
    struct user *user = user_open(&users, 0);
    struct key *key = key_get(broker, user, name, (size_t)name_len);
    user_close(&users, user);
    return key;
}

/* Uses the key with this number, a millisecond later. Returns whether it was known. */
static bool use(int number)
{
    struct key *key = key_of(number);
    bool is_known = key_usage_find(broker, key) != NULL;
    broker->now_ms++;
    key_usage_remember_left(broker, key);
    return is_known;
}

/* Among so many, some hashes lead to the same place. */
START_TEST(test_keys_in_turns_are_all_known)
{
    enum { N_KEYS = 250 };
    for (int i = 0; i < 2 * N_KEYS; i++) {
        ck_assert_int_eq(use(i % N_KEYS), i >= N_KEYS);
    }
}
END_TEST

START_TEST(test_keys_that_come_once_displace_each_other)
{
    ck_assert(!use(0));
    for (int i = 1; i < 30000; i++) {
        ck_assert(!use(i));
        ck_assert(i % 10 != 0 || use(0));
    }
    ck_assert(!use(1));
}
END_TEST

START_TEST(test_new_keys_do_not_displace_those_that_others_want)
{
    key_usage_remember_foreign(broker, key_of(0));
    key_usage_remember_recall(broker, key_of(1));
    for (int i = 2; i < 30000; i++) {
        broker->now_ms = i / 200;
        ck_assert(!use(i));
    }
    ck_assert(key_usage_has_foreign(broker, key_of(0)));
    ck_assert(key_usage_was_recalled(broker, key_of(1)));
}
END_TEST

Suite *test_key_usage_suite(void)
{
    Suite *suite = suite_create("key_usage");
    TCase *tcase = tcase_create("key_usage");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_keys_in_turns_are_all_known);
    tcase_add_test(tcase, test_keys_that_come_once_displace_each_other);
    tcase_add_test(tcase, test_new_keys_do_not_displace_those_that_others_want);
    suite_add_tcase(suite, tcase);
    return suite;
}
