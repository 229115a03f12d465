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
#include <stdckdint.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define VALUE_BLANKS " \t"
#define VALUE_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum { VALUE_NAMES_MAX = 6, VALUE_UNITS_MAX = 6, VALUE_DECIMALS_MAX = 9 };

/* The units of each kind, from the smallest to the largest. A factor of 0 ends the list. */
static const struct value_unit {
    int64_t factor;
    const char *names[VALUE_NAMES_MAX + 1]; /* value_format() uses the first one */
    bool is_input_only;                     /* value_format() does not use this unit */
} value_units[][VALUE_UNITS_MAX + 1] = {
    [VALUE_DURATION] =
        {
            {1, {"ms", "msec", "msecs", "millis", "millisecond", "milliseconds"}, false},
            {1000, {"s", "sec", "secs", "second", "seconds"}, false},
            {60000, {"m", "min", "mins", "minute", "minutes"}, false},
            {3600000, {"h", "hr", "hrs", "hour", "hours"}, false},
            {86400000, {"d", "day", "days"}, true},
            {604800000, {"w", "week", "weeks"}, true},
        },
    [VALUE_SIZE] =
        {
            {1, {"b", "byte", "bytes"}, false},
            {1024, {"k", "kb", "ki", "kib"}, false},
            {1048576, {"m", "mb", "mi", "mib"}, false},
            {1073741824, {"g", "gb", "gi", "gib"}, false},
        },
};

/* Reads the digits at the start, at least one of them, and says where they end. */
static int value_parse_digits(const char *text, int base, int64_t *ret, const char **ret_end)
{
    int64_t sum = 0;
    const char *at = text;
    for (; *at >= '0' && *at < '0' + base; at++) {
        if (ckd_mul(&sum, sum, base) || ckd_add(&sum, sum, *at - '0')) {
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
    if (strcmp(end + strspn(end, VALUE_BLANKS), "%") != 0) {
        return VALUE_E_BAD;
    }
    *ret_per_10k = whole * 100 + hundredths;
    return 0;
}

/* The unit with this name, in upper or lower case; NULL if there is none. */
static const struct value_unit *value_find_unit(enum value_kind kind, const char *name, size_t len)
{
    /* In the files of systemd, M means months. */
    if (kind == VALUE_DURATION && len == 1 && name[0] == 'M') {
        return NULL;
    }
    for (const struct value_unit *unit = value_units[kind]; unit->factor != 0; unit++) {
        for (const char *const *known = unit->names; *known != NULL; known++) {
            if (strlen(*known) == len && strncasecmp(*known, name, len) == 0) {
                return unit;
            }
        }
    }
    return NULL;
}

/* A decimal number: 1.25 is 1 + 25/100. */
struct value_decimal {
    int64_t whole, numerator, denominator;
};

/* Reads a decimal number, and moves `*text` past it. */
static int value_parse_decimal(const char **text, struct value_decimal *ret)
{
    *ret = (struct value_decimal){.denominator = 1};
    if (value_parse_digits(*text, 10, &ret->whole, text) != 0) {
        return VALUE_E_BAD;
    }
    if (**text != '.') {
        return 0;
    }
    const char *decimals = *text + 1;
    if (value_parse_digits(decimals, 10, &ret->numerator, text) != 0) {
        return VALUE_E_BAD;
    }
    ptrdiff_t n_decimals = *text - decimals;
    /* In many countries, 1.500 means one thousand five hundred. */
    if (n_decimals > VALUE_DECIMALS_MAX || (n_decimals == 3 && ret->whole != 0)) {
        return VALUE_E_BAD;
    }
    for (ptrdiff_t i = 0; i < n_decimals; i++) {
        ret->denominator *= 10;
    }
    return 0;
}

/* Reads a number with its unit, such as "1.5 s", and moves `*text` past it. The result must be a
 * whole number of the smallest unit. */
static int value_parse_term(enum value_kind kind, const char **text, int64_t *ret,
                            int64_t *ret_factor)
{
    struct value_decimal number;
    if (value_parse_decimal(text, &number) != 0) {
        return VALUE_E_BAD;
    }
    const char *name = *text + strspn(*text, VALUE_BLANKS);
    size_t name_len = strspn(name, VALUE_LETTERS);
    const struct value_unit *unit = value_find_unit(kind, name, name_len);
    if (unit == NULL) {
        return VALUE_E_BAD;
    }
    int64_t fraction = number.numerator * unit->factor; /* fits, by VALUE_DECIMALS_MAX */
    if (fraction % number.denominator != 0 || ckd_mul(ret, number.whole, unit->factor) ||
        ckd_add(ret, *ret, fraction / number.denominator)) {
        return VALUE_E_BAD;
    }
    *text = name + name_len;
    *ret_factor = unit->factor;
    return 0;
}

/* Reads a duration or a size: one term, or several with falling units, such as "1h 30min". */
static int value_parse_terms(enum value_kind kind, const char *text, int64_t *ret)
{
    int64_t sum = 0, last_factor = INT64_MAX;
    for (;;) {
        int64_t term, factor;
        if (value_parse_term(kind, &text, &term, &factor) != 0 || factor >= last_factor ||
            ckd_add(&sum, sum, term)) {
            return VALUE_E_BAD;
        }
        if (*text == '\0') {
            *ret = sum;
            return 0;
        }
        text += strspn(text, VALUE_BLANKS);
        last_factor = factor;
    }
}

static int value_parse_whole(const char *text, int base, int64_t *ret)
{
    int64_t number;
    const char *end;
    if (value_parse_digits(text, base, &number, &end) != 0 || *end != '\0') {
        return VALUE_E_BAD;
    }
    *ret = number;
    return 0;
}

int value_parse(enum value_kind kind, const char *text, int64_t *ret)
{
    int64_t number;
    switch (kind) {
    case VALUE_COUNT:
        return value_parse_whole(text, 10, ret);
    case VALUE_OCTAL:
        return value_parse_whole(text, 8, ret);
    case VALUE_PERCENT:
        return value_parse_percent(text, ret);
    case VALUE_DURATION:
    case VALUE_SIZE:
        break;
    }
    /* 0 needs no unit. */
    if (value_parse_whole(text, 10, &number) == 0 && number == 0) {
        *ret = 0;
        return 0;
    }
    return value_parse_terms(kind, text, ret);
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
    const char *name = "";
    int64_t factor = 1;
    assert(value >= 0);
    if (kind == VALUE_PERCENT) {
        value_format_percent(value, ret);
        return ret;
    }
    for (const struct value_unit *unit = value_units[kind]; value != 0 && unit->factor != 0;
         unit++) {
        if (!unit->is_input_only && value % unit->factor == 0) {
            name = unit->names[0];
            factor = unit->factor;
        }
    }
    snprintf(ret, VALUE_CAP, kind == VALUE_OCTAL ? "%04" PRIo64 "%s" : "%" PRId64 "%s",
             value / factor, name);
    return ret;
}
