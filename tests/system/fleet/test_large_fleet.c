/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs each class of test_large_fleet.py as a test case, or as several. */

#include "tests/lib/real/command.h"
#include "tests/parts.h"

#include <check.h>

Suite *test_large_fleet_suite(void);

static const char *const large_fleet_classes[] = {"Records",  "Limits", "Skips",
                                                  "Commands", "Others", "LateRedis"};

static const struct parts_split large_fleet_splits[] = {{"Records", 6}, {NULL, 0}};

START_TEST(test_in_virtual_time)
{
    static const char path[] =
        "PYTHONPATH=tests/system/slow_redis:tests/stress/longlife:tests/system/real_programs";
    const char *class_name = large_fleet_classes[parts_begin(_i)];
    command_expect_success((const char *[]){
        "env", path, "python3", "-B", "-Wignore::ResourceWarning", "tests/run_part.py",
        "tests/system/fleet/test_large_fleet.py", class_name, NULL});
}
END_TEST

Suite *test_large_fleet_suite(void)
{
    Suite *suite = suite_create("large_fleet");
    for (int i = 0; i < (int)(sizeof(large_fleet_classes) / sizeof(large_fleet_classes[0])); i++) {
        parts_add(suite, test_in_virtual_time, i, large_fleet_classes[i], large_fleet_splits);
    }
    return suite;
}
