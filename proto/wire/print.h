/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes JSON text into a buffer of the caller, never past its end. A text that does not fit is
 * left out and sets `full`, which stays set. Callers provide enough for the largest message
 * (PRINT_ROOM), so `full` means a bug of ours, to be asserted.
 *
 * Half of all that is printed are constants. The functions for them are inline, because the length
 * of a constant is known then.
 */

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct print {
    char *at, *end;
    const char *start; /* of the text, some of which may have been there before */
    bool full;
    bool is_altered; /* a string was not UTF-8 */
};

/* Enough for any one message or list entry: five foreign strings of the largest kind, all
 * escaped. */
#define PRINT_ROOM 16384

struct print print_into(char *room, size_t len);
static inline void print_bytes(struct print *print, const char *bytes, size_t len)
{
    if (print->full || len > (size_t)(print->end - print->at)) {
        print->full = true;
        return;
    }
    if (len > 0) {
        memcpy(print->at, bytes, len);
        print->at += len;
    }
}
void print_text(struct print *print, const char *text);
#define print_literal(print, text) print_bytes((print), "" text, sizeof(text) - 1)
void print_int(struct print *print, int64_t value);

/*
 * A JSON string with its quotes. `bytes` should be UTF-8; a byte that is not part of a well-formed
 * sequence is written as U+FFFD and sets `is_altered`, so that the result is valid JSON whatever
 * comes in.
 */
void print_string(struct print *print, const char *bytes, size_t len);

/* The comma before the next member or element, unless it is the first. */
static inline void print_comma(struct print *print)
{
    char last = print->at > print->start ? print->at[-1] : '[';
    if (last != '[' && last != '{' && last != ':') {
        print_literal(print, ",");
    }
}
/* Prints the name of the next member, after a comma if needed. The name is not escaped. */
static inline void print_name(struct print *print, const char *name)
{
    print_comma(print);
    print_literal(print, "\"");
    print_bytes(print, name, strlen(name));
    print_literal(print, "\":");
}
/* Prints a member with an integer value. */
static inline void print_number(struct print *print, const char *name, int64_t value)
{
    print_name(print, name);
    print_int(print, value);
}
/* Like print_number(), but only if the value is above 0. */
static inline void print_positive(struct print *print, const char *name, int64_t value)
{
    if (value > 0) {
        print_number(print, name, value);
    }
}
void print_member(struct print *print, const char *name, const char *bytes, size_t len);
void print_optional(struct print *print, const char *name, const char *text); /* unless NULL, "" */
void print_flag(struct print *print, const char *name, bool value);       /* only if it is true */
void print_json(struct print *print, const char *name, const char *json); /* unless NULL */

/* How many bytes at the beginning can stand in a JSON string as they are: ASCII from the blank on,
 * without quotes and backslashes. */
size_t print_plain_len(const char *bytes, size_t len);

enum {
    PRINT_NAME_MAX = 64,   /* bytes of a foreign name, such as that of an unknown method */
    PRINT_ERROR_MAX = 256, /* bytes of an error that has an address and a reply of Redis */
};

/* As print_string(), of at most `max` bytes, and with everything outside printable ASCII as \uXXXX:
 * for foreign text inside messages of our own. Does not write the quotes. */
void print_foreign(struct print *print, const char *bytes, size_t len, size_t max);
