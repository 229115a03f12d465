/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests durations, sizes and percentages: parsed, printed again, and refused.
 */

#include "daemon/config/value.h"

#include <check.h>

Suite *test_value_suite(void);

START_TEST(values_that_are_none)
{
    static const char *const texts[] = {
        "",
        " ",
        "s",
        "-1s",
        "+1s",
        " 1s",
        "1s ",
        "1ss",
        "0x10s",
        "1k5",
        "%",
        "1.%",
        ".5%",
        "1.234%",
        "101%",
        "1",
        "99999999999999999999s",
        "9223372036854775807h",
        "9223372036854775807g",
        "1sm",
        "1.s",
        "1,5s",
        "1.500s", /* or 1500 seconds */
        "0.5ms",
        "0.1k",
        "1h30",
        "1s1h",
        "1s1s",
        "1h1k",
        "1h ",
        "1month",
        "1y",
        "9223372036854775807ms1ms",
        "106751991167d23h",
        "0.99999999999999999999h",
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        int64_t value = 42;
        ck_assert_int_eq(value_parse(VALUE_DURATION, texts[i], &value), VALUE_E_BAD);
        ck_assert_int_eq(value_parse(VALUE_SIZE, texts[i], &value), VALUE_E_BAD);
        ck_assert_int_eq(value_parse(VALUE_PERCENT, texts[i], &value), VALUE_E_BAD);
        ck_assert_int_eq(value, 42);
    }
}
END_TEST

START_TEST(values_come_back_as_they_were)
{
    static const char *const durations[] = {"0",  "1ms", "999ms", "1s",    "90s",
                                            "1m", "5m",  "1h",    "87600h"};
    static const char *const sizes[] = {"0", "1k", "1000k", "1m", "1g"};
    static const char *const percents[] = {"0%", "0.01%", "0.1%", "0.5%",
                                           "1%", "1.05%", "20%",  "100%"};
    char text[VALUE_CAP];
    int64_t value;
    for (size_t i = 0; i < sizeof(durations) / sizeof(durations[0]); i++) {
        ck_assert_int_eq(value_parse(VALUE_DURATION, durations[i], &value), 0);
        ck_assert_str_eq(value_format(VALUE_DURATION, value, text), durations[i]);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        ck_assert_int_eq(value_parse(VALUE_SIZE, sizes[i], &value), 0);
        ck_assert_str_eq(value_format(VALUE_SIZE, value, text), sizes[i]);
    }
    for (size_t i = 0; i < sizeof(percents) / sizeof(percents[0]); i++) {
        ck_assert_int_eq(value_parse(VALUE_PERCENT, percents[i], &value), 0);
        ck_assert_str_eq(value_format(VALUE_PERCENT, value, text), percents[i]);
    }
}
END_TEST

static const struct spelling {
    enum value_kind kind;
    const char *typed, *meaning;
} spellings[] = {
    {VALUE_DURATION, "250 msec", "250ms"},
    {VALUE_DURATION, "1S", "1s"},
    {VALUE_DURATION, "30 Seconds", "30s"},
    {VALUE_DURATION, "5min", "5m"},
    {VALUE_DURATION, "1 minute", "1m"},
    {VALUE_DURATION, "2hrs", "2h"},
    {VALUE_DURATION, "1d", "24h"},
    {VALUE_DURATION, "2 weeks", "336h"},
    {VALUE_DURATION, "1.5s", "1500ms"},
    {VALUE_DURATION, "0.125s", "125ms"},
    {VALUE_DURATION, "1h30m", "90m"},
    {VALUE_DURATION, "1 min 1 s 1 ms", "61001ms"},
    {VALUE_SIZE, "1K", "1k"},
    {VALUE_SIZE, "1kb", "1k"},
    {VALUE_SIZE, "64 MB", "64m"},
    {VALUE_SIZE, "64M", "64m"},
    {VALUE_SIZE, "1Gi", "1g"},
    {VALUE_SIZE, "0.5GiB", "512m"},
    {VALUE_SIZE, "2048 bytes", "2k"},
    {VALUE_SIZE, "1.5k", "1536b"},
    {VALUE_SIZE, "1536b", "1536b"},
    {VALUE_PERCENT, "0.5 %", "0.5%"},
};

START_TEST(other_spellings)
{
    const struct spelling *row = &spellings[_i];
    char text[VALUE_CAP];
    int64_t value;
    ck_assert_msg(value_parse(row->kind, row->typed, &value) == 0, "%s", row->typed);
    ck_assert_str_eq(value_format(row->kind, value, text), row->meaning);
}
END_TEST

/* To systemd it means months. */
START_TEST(a_capital_m_is_no_duration)
{
    int64_t value;
    ck_assert_int_eq(value_parse(VALUE_DURATION, "1M", &value), VALUE_E_BAD);
}
END_TEST

START_TEST(whole_numbers)
{
    int64_t value = 42;
    ck_assert_int_eq(value_parse(VALUE_COUNT, "9223372036854775807", &value), 0);
    ck_assert(value == INT64_MAX);
    ck_assert_int_eq(value_parse(VALUE_COUNT, "9223372036854775808", &value), VALUE_E_BAD);
    ck_assert_int_eq(value_parse(VALUE_COUNT, "1k", &value), VALUE_E_BAD);
    ck_assert_int_eq(value_parse(VALUE_COUNT, "", &value), VALUE_E_BAD);
    ck_assert_int_eq(value_parse(VALUE_OCTAL, "0660", &value), 0);
    ck_assert_int_eq(value, 0660);
    ck_assert_int_eq(value_parse(VALUE_OCTAL, "0680", &value), VALUE_E_BAD);
    ck_assert_int_eq(value, 0660);
}
END_TEST

Suite *test_value_suite(void)
{
    Suite *suite = suite_create("value");
    TCase *tcase = tcase_create("parse");
    tcase_add_test(tcase, values_that_are_none);
    tcase_add_test(tcase, values_come_back_as_they_were);
    tcase_add_loop_test(tcase, other_spellings, 0, sizeof(spellings) / sizeof(spellings[0]));
    tcase_add_test(tcase, a_capital_m_is_no_duration);
    tcase_add_test(tcase, whole_numbers);
    suite_add_tcase(suite, tcase);
    return suite;
}
