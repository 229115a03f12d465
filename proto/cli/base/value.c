/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/value.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VALUE_DIGITS "0123456789"
#define VALUE_MS_MAX 315360000000.0 /* ten years, the bound of the protocol */

/* From the largest unit to the smallest. */
static const struct value_unit {
    int64_t ms;
    const char *names[6]; /* up to a NULL */
} value_units[] = {
    {86400000, {"d", "day", "days"}},
    {3600000, {"h", "hr", "hrs", "hour", "hours"}},
    {60000, {"m", "min", "mins", "minute", "minutes"}},
    {1000, {"s", "sec", "secs", "second", "seconds"}},
    {1, {"ms", "msec", "msecs", "millisecond", "milliseconds"}},
};
enum { N_VALUE_UNITS = sizeof(value_units) / sizeof(value_units[0]) };

/* Reads digits with an optional decimal point, and advances *text. strtod() alone would also accept
 * signs, exponents and hexadecimal numbers. */
static bool value_read_decimal(const char **text, double *ret)
{
    size_t len = strspn(*text, VALUE_DIGITS ".");
    char *end;
    *ret = strtod(*text, &end);
    if (len == 0 || end != *text + len) {
        return false;
    }
    *text = end;
    return true;
}

/* Reads the name of a unit, and advances *text. Returns the unit in ms, or 0 if it is unknown. */
static int64_t value_read_unit(const char **text)
{
    size_t len = strcspn(*text, VALUE_DIGITS ".");
    for (size_t i = 0; i < N_VALUE_UNITS; i++) {
        for (const char *const *name = value_units[i].names; *name != NULL; name++) {
            if (strlen(*name) == len && strncmp(*name, *text, len) == 0) {
                *text += len;
                return value_units[i].ms;
            }
        }
    }
    return 0;
}

/* Every number needs a unit, because "1h30" could mean minutes or seconds. */
static bool value_add_parts(const char *text, double *ret_ms)
{
    int64_t previous_unit_ms = INT64_MAX;
    *ret_ms = 0;
    do {
        double number;
        if (!value_read_decimal(&text, &number)) {
            return false;
        }
        int64_t unit_ms = value_read_unit(&text);
        if (unit_ms == 0 || unit_ms >= previous_unit_ms) {
            return false;
        }
        *ret_ms += number * (double)unit_ms;
        previous_unit_ms = unit_ms;
    } while (*text != '\0');
    return true;
}

bool value_parse_time(const char *text, int64_t *ret_ms)
{
    const double rounding_error = 1e-6; /* 0.07 * 1000 is slightly more than 70 */
    const char *after_number = text;
    double seconds;
    double ms;
    if (value_read_decimal(&after_number, &seconds) && *after_number == '\0') {
        ms = seconds * 1000;
    } else if (!value_add_parts(text, &ms)) {
        return false;
    }
    if (ms > VALUE_MS_MAX) {
        return false;
    }
    *ret_ms = (int64_t)ms;
    if ((double)*ret_ms < ms - rounding_error) {
        ++*ret_ms;
    }
    return true;
}

const char *value_print_time(int64_t ms, char ret[VALUE_TIME_CAP])
{
    const struct value_unit *unit = value_units;
    while (ms % unit->ms != 0) {
        unit++;
    }
    snprintf(ret, VALUE_TIME_CAP, "%" PRId64 "%s", ms / unit->ms, unit->names[0]);
    return ret;
}

bool value_parse_number(const char *text, int64_t *ret)
{
    char *end;
    errno = 0;
    *ret = strtoll(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0;
}

bool value_is_utf8(const char *text)
{
    json_t *string = json_string(text); /* jansson refuses anything else */
    bool is_utf8 = string != NULL;
    json_decref(string);
    return is_utf8;
}
