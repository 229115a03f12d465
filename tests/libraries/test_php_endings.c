/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a lock ends with its request under php-fpm, if PHPUnit is installed.
 */

#include "tests/lib/real/phpunit.h"

#include <check.h>

Suite *test_php_endings_suite(void);

START_TEST(test_endings)
{
    phpunit_run("tests/libraries/php/endings/EndingsTest.php");
}
END_TEST

Suite *test_php_endings_suite(void)
{
    Suite *suite = suite_create("php_endings");
    TCase *tcase = tcase_create("php_endings");
    tcase_add_test(tcase, test_endings);
    suite_add_tcase(suite, tcase);
    return suite;
}
