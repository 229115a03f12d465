/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how foreign text and numbers are printed for logs, messages and commands.
 */

#include "daemon/base/text.h"

#include <check.h>
#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

Suite *test_text_suite(void);

static const struct {
    const char *bytes;
    size_t len;
    const char *safe;
} texts[] = {
    {"", 0, ""},
    {"plain text, ~", 13, "plain text, ~"},
    {"a\nb\x1b[31m", 8, "a\\x0ab\\x1b[31m"},
    {"nul\0nul", 7, "nul\\x00nul"},
    {"\x7f\x80\xff", 3, "\\x7f\\x80\\xff"},
    {"caf\xc3\xa9", 5, "caf\\xc3\\xa9"},
    {"%s%n", 4, "%s%n"},
    {"0123456789012345678901234567890123456789012345678901234567890123", 64,
     "0123456789012345678901234567890123456789012345678901234567890123"},
    {"0123456789012345678901234567890123456789012345678901234567890123!", 65,
     "0123456789012345678901234567890123456789012345678901234567890123"},
};

START_TEST(foreign_text_is_made_safe)
{
    char safe[TEXT_SAFE_CAP];
    ck_assert_ptr_eq(text_safe(texts[_i].bytes, texts[_i].len, safe), safe);
    ck_assert_str_eq(safe, texts[_i].safe);
}
END_TEST

START_TEST(a_value_between_quotes_cannot_end_early)
{
    char safe[TEXT_SAFE_CAP];
    ck_assert_str_eq(text_quotable("a\" b=\"c\\x0a'\n", 13, safe), "a\\x22 b=\\x22c\\x5cx0a'\\x0a");
    ck_assert_str_eq(text_safe("a\" b=\"c\\x0a'\n", 13, safe), "a\" b=\"c\\x0a'\\x0a");
}
END_TEST

START_TEST(foreign_text_of_the_worst_kind_fits)
{
    char bytes[1000], safe[TEXT_SAFE_CAP];
    memset(bytes, 0xff, sizeof(bytes));
    text_safe(bytes, sizeof(bytes), safe);
    ck_assert_uint_eq(strlen(safe), TEXT_SAFE_CAP - 1);
}
END_TEST

static const uint64_t numbers[] = {0,         9, 10, 99, 100, 16383, UINT64_C(9007199254740991),
                                   UINT64_MAX};

START_TEST(test_number)
{
    char digits[TEXT_NUMBER_CAP + 1] = "", expected[32];
    (void)snprintf(expected, sizeof(expected), "%" PRIu64, numbers[_i]);
    ck_assert_uint_eq(text_number(numbers[_i], digits), strlen(expected));
    ck_assert_str_eq(digits, expected);
}
END_TEST

Suite *test_text_suite(void)
{
    Suite *suite = suite_create("text");
    TCase *tcase = tcase_create("text");
    tcase_add_loop_test(tcase, foreign_text_is_made_safe, 0, sizeof(texts) / sizeof(texts[0]));
    tcase_add_test(tcase, a_value_between_quotes_cannot_end_early);
    tcase_add_test(tcase, foreign_text_of_the_worst_kind_fits);
    tcase_add_loop_test(tcase, test_number, 0, (int)(sizeof(numbers) / sizeof(numbers[0])));
    suite_add_tcase(suite, tcase);
    return suite;
}
