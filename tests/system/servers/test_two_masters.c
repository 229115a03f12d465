/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs the tests of test_two_masters.py. */

#include "tests/lib/real/command.h"

#include <check.h>

Suite *test_two_masters_suite(void);

static const char *const two_masters_classes[] = {"Refusal", "Changes"};

START_TEST(test_behind_a_service)
{
    command_expect_success((const char *[]){"python3", "-B", "-Wignore::ResourceWarning",
                                            "tests/system/servers/test_two_masters.py",
                                            two_masters_classes[_i], NULL});
}
END_TEST

Suite *test_two_masters_suite(void)
{
    Suite *suite = suite_create("two_masters");
    for (int i = 0; i < (int)(sizeof(two_masters_classes) / sizeof(two_masters_classes[0])); i++) {
        TCase *tcase = tcase_create(two_masters_classes[i]);
        tcase_add_loop_test(tcase, test_behind_a_service, i, i + 1);
        suite_add_tcase(suite, tcase);
    }
    return suite;
}
