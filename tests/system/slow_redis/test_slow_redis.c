/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs tests/system/slow_redis/run.py for each kind of setup, with a distant and with a busy Redis.
 */

#include "tests/lib/real/authority.h"
#include "tests/lib/real/command.h"

#include <check.h>
#include <stdio.h>

Suite *test_slow_redis_suite(void);

enum { SLOW_REDIS_LIMIT_S = 300 };

static const char *const slow_redis_setups[] = {
    "unix", "login", "tls1.2", "tls1.3", "sentinel", "cluster", "replicas", "long_lease",
};

static void slow_redis_run(const char *setup, const char *slowness)
{
    struct authority *authority = authority_new();
    struct certificate certificate;
    authority_issue(authority, "IP:127.0.0.1", 24 * 3600, &certificate);
    struct command *command = command_start(
        (const char *[]){"env", "PYTHONPATH=tests/stress/longlife", "python3", "-B",
                         "tests/system/slow_redis/run.py", setup, slowness, certificate.cert_path,
                         certificate.key_path, authority_path(authority), NULL});
    command->silence_ms_max = SLOW_REDIS_LIMIT_S * 1000;
    command_expect_end(command);
    if (command->said != NULL) {
        fputs(command->said, stderr);
    }
    int status = command_wait(command);
    ck_assert_msg(status == 0, "%s, %s: status %d, see above", setup, slowness, status);
    authority_free(authority);
}

START_TEST(test_distant)
{
    slow_redis_run(slow_redis_setups[_i], "distant");
}
END_TEST

START_TEST(test_busy)
{
    slow_redis_run(slow_redis_setups[_i], "busy");
}
END_TEST

START_TEST(test_trickling)
{
    slow_redis_run("unix", "trickling");
}
END_TEST

Suite *test_slow_redis_suite(void)
{
    const int n_setups = sizeof(slow_redis_setups) / sizeof(slow_redis_setups[0]);
    Suite *suite = suite_create("slow_redis");
    for (int i = 0; i < n_setups; i++) {
        TCase *tcase = tcase_create(slow_redis_setups[i]);
        tcase_add_loop_test(tcase, test_distant, i, i + 1);
        tcase_add_loop_test(tcase, test_busy, i, i + 1);
        suite_add_tcase(suite, tcase);
    }
    TCase *tcase = tcase_create("trickling");
    tcase_add_test(tcase, test_trickling);
    suite_add_tcase(suite, tcase);
    return suite;
}
