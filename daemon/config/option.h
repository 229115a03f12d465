/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One option of the configuration file: its kind, range and default, and how its text becomes a
 * field of a struct.
 *
 * options.def lists the options. This file knows only the kinds of values.
 */

#include "daemon/base/err.h"
#include "proto/wire/terms.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* How much other hosts are told about the holder of a lock. */
enum describe { DESCRIBE_NOTHING = 0, DESCRIBE_ALL, DESCRIBE_HOLDER };

/* The kind of a value, and the C type of its field. */
enum option_kind {
    OPTION_TEXT = 1,     /* char * */
    OPTION_TEXT_OR_NONE, /* char *; empty is NULL */
    OPTION_URL,          /* char *, as it was given */
    OPTION_ADDRESS,      /* char *, as it was given; empty is NULL; the last kind of text */
    OPTION_GROUP,        /* gid_t; empty is -1 */
    OPTION_YES_NO,       /* 0 or 1; all kinds from here on are int64_t, words first */
    OPTION_LEVEL,        /* an enum log_level */
    OPTION_TOPOLOGY,     /* an enum topology */
    OPTION_DESCRIBE,     /* an enum describe */
    OPTION_TARGET,       /* 1: the journal, whose lines carry priorities */
    OPTION_TLS_VERSION,  /* the minor version: 2 for TLS 1.2 */
    OPTION_ALLOW,        /* a hash of the lines, which acl.h parses */
    OPTION_ADMIN,        /* like OPTION_ALLOW */
    OPTION_MODE,         /* all kinds from here on are numbers with a range */
    OPTION_COUNT,
    OPTION_COUNT_OR_UNLIMITED,
    OPTION_COUNT_OR_ALL, /* FOREVER for `all` */
    OPTION_SIZE,
    OPTION_PERCENT,
    OPTION_DURATION,
    OPTION_DURATION_OR_FOREVER,   /* FOREVER for `forever`, and ... */
    OPTION_DURATION_OR_UNLIMITED, /* ... for `unlimited`, and ... */
    OPTION_DURATION_OR_AUTO,      /* ... for `auto` */
};

/* When a changed value takes effect. A reload logs its changes in this order. */
enum option_when {
    OPTION_NOW,
    OPTION_NEXT_REDIS,  /* from the next connection to Redis on */
    OPTION_NEXT_CLIENT, /* for new clients */
    OPTION_NEXT_START,
    OPTION_NEVER, /* unused, because the service manager passes the socket */
    N_OPTION_WHENS
};

struct option {
    const char *section, *key;
    enum option_kind kind;
    size_t offset;      /* of the field in its struct */
    int64_t min, max;   /* the range; for a text, its length in bytes */
    const char *normal; /* the default, as text */
    enum option_when when;
};

/* Whether the field is a char *. */
static inline bool option_is_text(const struct option *option)
{
    return option->kind <= OPTION_ADDRESS;
}

enum { OPTION_E_VALUE = 1 }; /* not that kind of value, or out of range; the field is untouched */

/* Parses `text` into the field. Frees the string that the field held before. */
int option_set(const struct option *option, const char *text, void *field) MUST_CHECK;

/* Describes the allowed values, to follow "must be": "a duration from 1ms to 1m, such as ...". */
#define OPTION_HINT_CAP 160
const char *option_hint(const struct option *option, char ret[OPTION_HINT_CAP]);

/* Writes the value so that option_set() reads it. */
void option_print(const struct option *option, const void *field, FILE *out);

/* Whether two fields of that option have the same value. */
bool option_is_same(const struct option *option, const void *field, const void *other);
