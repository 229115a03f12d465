/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Parses the values of options. Each parser returns false if the text is not such a value.
 */

#include <stdint.h>

#define VALUE_TIME_HELP \
    "A TIME is a number of seconds, or has units: 0.5, 500ms, 90s, 5min, 1h30m, 2d."

enum { VALUE_TIME_CAP = 32 };

/*
 * A number of seconds, or numbers with units from the largest to the smallest: "2", ".5", "5min",
 * "1h30m". The maximum is ten years. Fractions of a millisecond are rounded up, so that only 0
 * gives 0.
 */
bool value_parse_time(const char *text, int64_t *ret_ms);
/* Prints a time in the largest unit that divides it: "7d", "100ms". Returns ret. */
const char *value_print_time(int64_t ms, char ret[VALUE_TIME_CAP]);
/* Decimal digits without a sign. */
bool value_parse_number(const char *text, int64_t *ret);
bool value_is_utf8(const char *text);
