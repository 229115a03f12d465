/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* The `why` of an error, for each form in which a failure of Redis reaches a client. */

#include "daemon/clients/status/last_error.h"

#include <check.h>

Suite *test_last_error_suite(void);

static const struct {
    const char *why, *last_error;
} rows[] = {
    {"not_a_lock", "WRONGTYPE the key holds a hash, which is not a lock"},
    {"redis_denied", "WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"redis_denied", "NOPERM this user has no permissions to run the 'evalsha' command"},
    {"redis_denied", "cannot connect to Redis at ::1:6379 (NOAUTH Authentication required.)"},
    {"redis_denied", "Redis refuses this daemon's commands: WRONGTYPE Operation against a key"},
    {"redis_denied", "ERR Error running script (call to f_1): @user_script:1: -NOPERM no access"},
    {"redis_denied", "@user_script: 1: WRONGTYPE Operation against a key"},
    {"outage", "LOADING Redis is loading the dataset in memory"},
    {"outage", "cannot connect to Redis at NOAUTH:6379 (connection refused)"},
    {"outage", "cannot connect to Redis at /run/NOAUTH (connection refused)"},
    {"outage", "the Sentinels know no master named NOAUTH"},
    {"outage", "ERR cannot access the 'a: NOPERM b' key"},
    {"outage", "NOPERMIT is another code"},
    {"outage", "ERR cut: "},
    {"outage", ""},
};

START_TEST(test_classify)
{
    ck_assert_str_eq(last_error_classify(rows[_i].last_error), rows[_i].why);
}
END_TEST

Suite *test_last_error_suite(void)
{
    Suite *suite = suite_create("last_error");
    TCase *tcase = tcase_create("last_error");
    tcase_add_loop_test(tcase, test_classify, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
