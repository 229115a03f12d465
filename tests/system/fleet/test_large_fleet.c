/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs each class of test_large_fleet.py as a test case. */

#include "tests/lib/real/command.h"

#include <check.h>

Suite *test_large_fleet_suite(void);

static const char *const large_fleet_classes[] = {"Records", "Limits", "Commands", "Others",
                                                  "LateRedis"};

START_TEST(test_in_virtual_time)
{
    static const char path[] =
        "PYTHONPATH=tests/system/slow_redis:tests/stress/longlife:tests/system/real_programs";
    command_expect_success(
        (const char *[]){"env", path, "python3", "-B", "-Wignore::ResourceWarning",
                         "tests/system/fleet/test_large_fleet.py", large_fleet_classes[_i], NULL});
}
END_TEST

Suite *test_large_fleet_suite(void)
{
    Suite *suite = suite_create("large_fleet");
    for (int i = 0; i < (int)(sizeof(large_fleet_classes) / sizeof(large_fleet_classes[0])); i++) {
        TCase *tcase = tcase_create(large_fleet_classes[i]);
        tcase_add_loop_test(tcase, test_in_virtual_time, i, i + 1);
        suite_add_tcase(suite, tcase);
    }
    return suite;
}
