/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads and writes durations, sizes, percentages and numbers.
 *
 * A number without a unit is not accepted as a duration or size, since nobody can tell whether it
 * means milliseconds or seconds. 0 needs no unit.
 */

#include "daemon/config/value.h"

#include <assert.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* The units of each kind, from the smallest to the largest, for formatting. */
static const struct value_unit {
    const char *name;
    int64_t factor;
} value_units[][5] = {
    [VALUE_COUNT] = {{"", 1}},
    [VALUE_OCTAL] = {{"", 1}},
    [VALUE_DURATION] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}},
    [VALUE_SIZE] = {{"k", 1024}, {"m", 1048576}, {"g", 1073741824}},
};

/* Reads the digits at the start, at least one of them, and says where they end. */
static int value_parse_digits(const char *text, int base, int64_t *ret, const char **ret_end)
{
    int64_t sum = 0;
    const char *at = text;
    for (; *at >= '0' && *at < '0' + base; at++) {
        if (__builtin_mul_overflow(sum, base, &sum) ||
            __builtin_add_overflow(sum, *at - '0', &sum)) {
            return VALUE_E_BAD;
        }
    }
    if (at == text) {
        return VALUE_E_BAD;
    }
    *ret = sum;
    *ret_end = at;
    return 0;
}

static int value_parse_percent(const char *text, int64_t *ret_per_10k)
{
    int64_t whole, hundredths = 0;
    const char *end;
    if (value_parse_digits(text, 10, &whole, &end) != 0 || whole > 100) {
        return VALUE_E_BAD;
    }
    if (*end == '.') {
        const char *point = end;
        if (value_parse_digits(point + 1, 10, &hundredths, &end) != 0 || end - point > 3) {
            return VALUE_E_BAD;
        }
        if (end - point == 2) {
            hundredths *= 10; /* 0.5% is 0.50% */
        }
    }
    if (strcmp(end, "%") != 0) {
        return VALUE_E_BAD;
    }
    *ret_per_10k = whole * 100 + hundredths;
    return 0;
}

int value_parse(enum value_kind kind, const char *text, int64_t *ret)
{
    int64_t sum;
    const char *end;
    if (kind == VALUE_PERCENT) {
        return value_parse_percent(text, ret);
    }
    if (value_parse_digits(text, kind == VALUE_OCTAL ? 8 : 10, &sum, &end) != 0) {
        return VALUE_E_BAD;
    }
    const struct value_unit *unit = value_units[kind];
    while (unit->name != NULL && strcmp(end, unit->name) != 0) {
        unit++;
    }
    bool is_zero = sum == 0 && *end == '\0'; /* 0 needs no unit */
    if (!is_zero && (unit->name == NULL || __builtin_mul_overflow(sum, unit->factor, &sum))) {
        return VALUE_E_BAD;
    }
    *ret = sum;
    return 0;
}

static void value_format_percent(int64_t per_10k, char ret[VALUE_CAP])
{
    int64_t whole = per_10k / 100, hundredths = per_10k % 100;
    if (hundredths == 0) {
        snprintf(ret, VALUE_CAP, "%" PRId64 "%%", whole);
    } else if (hundredths % 10 == 0) {
        snprintf(ret, VALUE_CAP, "%" PRId64 ".%" PRId64 "%%", whole, hundredths / 10);
    } else {
        snprintf(ret, VALUE_CAP, "%" PRId64 ".%02" PRId64 "%%", whole, hundredths);
    }
}

const char *value_format(enum value_kind kind, int64_t value, char ret[VALUE_CAP])
{
    struct value_unit best = {"", 1};
    assert(value >= 0);
    if (kind == VALUE_PERCENT) {
        value_format_percent(value, ret);
        return ret;
    }
    for (const struct value_unit *unit = value_units[kind]; value != 0 && unit->name != NULL;
         unit++) {
        best = value % unit->factor == 0 ? *unit : best;
    }
    snprintf(ret, VALUE_CAP, kind == VALUE_OCTAL ? "%04" PRIo64 "%s" : "%" PRId64 "%s",
             value / best.factor, best.name);
    return ret;
}
