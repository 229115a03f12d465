/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the client for PHP, if PHPUnit is installed.
 */

#include "tests/lib/real/phpunit.h"
#include "tests/parts.h"

#include <check.h>
#include <glob.h>
#include <string.h>

Suite *test_php_suite(void);

static glob_t php_tests;

static const struct parts_split php_splits[] = {
    {"ClientTest.php", 2},  {"LaravelQueueTest.php", 3}, {"LaravelScheduleTest.php", 4},
    {"RestartTest.php", 5}, {"SymfonyTest.php", 3},      {NULL, 0},
};

START_TEST(test_php)
{
    phpunit_run(php_tests.gl_pathv[parts_begin(_i)]);
}
END_TEST

Suite *test_php_suite(void)
{
    Suite *suite = suite_create("php");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/libraries/php/*Test.php", GLOB_NOCHECK, NULL, &php_tests);
    for (int i = 0; i < (int)php_tests.gl_pathc; i++) {
        parts_add(suite, test_php, i, basename(php_tests.gl_pathv[i]), php_splits);
    }
    return suite;
}
