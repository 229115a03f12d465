/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads and writes Redis's protocol, RESP: bytes in, replies out, without a socket. This is the
 * only file that uses hiredis.
 *
 *     resp_feed(resp, bytes, len);
 *     while ((r = resp_next(resp, &reply)) == 0)
 *         ... the reply is good until the next call ...
 *     r is RESP_E_MORE: all whole replies are out. RESP_E_BAD: for good, until resp_reset().
 *
 * The lengths in a reply's headers are limited to the largest reply allowed. If a server announces
 * more, the connection ends, and no memory is allocated for it.
 */

#include "daemon/base/buf.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    /* the largest reply in bytes, on the wire and in memory, by default; INFO has some 6 KiB */
    RESP_VALUE_MAX = 262144,
};

/* A reply of Redis, without any type of hiredis. */
enum resp_kind { RESP_INTEGER = 1, RESP_TEXT, RESP_NIL, RESP_STATUS, RESP_ERROR, RESP_LIST };

struct resp_value {
    enum resp_kind kind;
    int64_t integer;
    const char *text; /* TEXT, STATUS, ERROR: NUL-terminated behind its len bytes */
    size_t len;
    const struct resp_value *items; /* LIST */
    size_t n_items;
};

/* Errors are told apart by their first word. */
static inline bool resp_begins(const char *error, const char *with)
{
    return strncmp(error, with, strlen(with)) == 0;
}

/* `value` is the reply, valid until the callback returns. NULL: the connection ended before there
 * was a reply, and `text` says how, printable. */
typedef void (*reply_fn)(void *ctx, const struct resp_value *value, const char *text);

/* The callback for an optional command, whose failure is noticed in another way. */
static inline void reply_ignore(void *ctx, const struct resp_value *value, const char *text)
{
    (void)ctx, (void)value, (void)text;
}

enum {
    RESP_E_MORE = 1, /* the input has no further complete reply */
    RESP_E_BAD,      /* not RESP, or too large: see resp_fault() */
};

struct resp;

struct resp *resp_new(size_t value_max);   /* the largest reply; usually RESP_VALUE_MAX */
struct resp *resp_free(struct resp *resp); /* returns NULL */

void resp_reset(struct resp *resp);                               /* for a new connection */
void resp_feed(struct resp *resp, const char *bytes, size_t len); /* copies the bytes */
int resp_next(struct resp *resp, const struct resp_value **ret) MUST_CHECK;
bool resp_is_between(const struct resp *resp);   /* there is no part of another reply */
const char *resp_fault(const struct resp *resp); /* the error after RESP_E_BAD; not escaped */

/* Appends one command to `out`. */
void resp_print_command(struct buf *out, int argc, const char **argv, const size_t *argv_len);
