/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the client for PHP, if PHPUnit is installed.
 */

#include "tests/lib/real/phpunit.h"

#include <check.h>
#include <glob.h>
#include <string.h>

Suite *test_php_suite(void);

static glob_t php_tests;

START_TEST(test_php)
{
    phpunit_run(php_tests.gl_pathv[_i]);
}
END_TEST

Suite *test_php_suite(void)
{
    Suite *suite = suite_create("php");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/libraries/php/*Test.php", GLOB_NOCHECK, NULL, &php_tests);
    for (int i = 0; i < (int)php_tests.gl_pathc; i++) {
        TCase *file = tcase_create(basename(php_tests.gl_pathv[i]));
        tcase_add_loop_test(file, test_php, i, i + 1);
        suite_add_tcase(suite, file);
    }
    return suite;
}
