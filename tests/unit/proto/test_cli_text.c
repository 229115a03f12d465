/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how rlock prints times and foreign text for people.
 */

#include "proto/cli/base/text.h"

#include <check.h>
#include <string.h>

static const struct {
    const char *text;
    size_t width;
    const char *cut;
} middles[] = {
    {"make install", 12, "make install"},
    {"make install", 11, "make…stall"}, /* an ellipsis needs three bytes */
    {"make install", 8, "make…all"},
    {"make install", 2, "m…"},
    {"make install", 1, "…"},
    {"äöüäöü", 4, "äö…ü"},
};

START_TEST(text_is_cut_in_the_middle)
{
    char text[32];
    strcpy(text, middles[_i].text);
    text_cut_middle(text, middles[_i].width);
    ck_assert_str_eq(text, middles[_i].cut);
    ck_assert_uint_le(text_width(text), middles[_i].width);
}
END_TEST

Suite *test_cli_text_suite(void);

enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR };

/* Both sides of each change of units. */
static const struct {
    int64_t ms;
    const char *text;
} ages[] = {
    {-1, "-"},
    {0, "0.0s"},
    {999, "0.9s"},
    {10 * SECOND - 1, "9.9s"},
    {10 * SECOND, "10s"},
    {MINUTE - 1, "59s"},
    {MINUTE, "1m0s"},
    {3 * MINUTE + 20 * SECOND, "3m20s"},
    {HOUR - 1, "59m59s"},
    {HOUR, "1h0m"},
    {HOUR + MINUTE, "1h1m"},
    {DAY - 1, "23h59m"},
    {DAY, "1d0h"},
    {2 * DAY + 3 * HOUR + 59 * MINUTE, "2d3h"},
    {INT64_C(1000) * DAY, "1000d0h"},
};

START_TEST(ages_have_two_units)
{
    char text[TEXT_AGE_CAP];
    ck_assert_str_eq(text_age(ages[_i].ms, text), ages[_i].text);
}
END_TEST

static const struct {
    const char *text;
    size_t width;
    const char *cut;
} cuts[] = {
    {"disk", 5, "disk"}, {"disk", 4, "disk"}, {"diskette", 3, "di…"},
    {"disk", 1, "…"},    {"äöü", 3, "äöü"},   {"äöü", 2, "ä…"},
    {"disk", 3, "d…"},   {"ab", 1, "."}, /* it needs three bytes */
};

START_TEST(text_is_cut_between_characters)
{
    char text[32];
    strcpy(text, cuts[_i].text);
    text_cut(text, cuts[_i].width);
    ck_assert_str_eq(text, cuts[_i].cut);
    ck_assert_uint_le(text_width(text), cuts[_i].width);
}
END_TEST

Suite *test_cli_text_suite(void)
{
    Suite *suite = suite_create("cli_text");
    TCase *tcase = tcase_create("text");
    tcase_add_loop_test(tcase, ages_have_two_units, 0, sizeof(ages) / sizeof(ages[0]));
    tcase_add_loop_test(tcase, text_is_cut_between_characters, 0, sizeof(cuts) / sizeof(cuts[0]));
    tcase_add_loop_test(tcase, text_is_cut_in_the_middle, 0, sizeof(middles) / sizeof(middles[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
