/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Structs as bytes, for the next run of the daemon on the same machine, which may be another
 * version.
 *
 * A table names the members that are stored; their number is written before them. A table may only
 * grow at its end. A reader that finds an older record leaves the missing members zero, and one
 * that finds a newer record skips the members that it does not know.
 */

#include "daemon/base/buf.h"

#include <stddef.h>
#include <stdint.h>

/* A member that is an integer, an enum or a bool. */
struct record_field {
    size_t offset, size;
};
#define RECORD_FIELD(type, member)                          \
    {                                                       \
        offsetof(type, member), sizeof(((type *)0)->member) \
    }
#define RECORD_COUNT(fields) (sizeof(fields) / sizeof((fields)[0]))

void record_write(struct buf *out, const struct record_field *fields, size_t n_fields,
                  const void *from);
void record_write_int(struct buf *out, int64_t value);
void record_write_bytes(struct buf *out, const char *bytes, size_t len);

/* Bytes that are read from start to end. If something does not fit, is_bad is set, and everything
 * that is read afterwards is zero. So callers check is_bad only once, at the end. */
struct record_input {
    const char *at, *end;
    bool is_bad;
};

void record_read(struct record_input *in, const struct record_field *fields, size_t n_fields,
                 void *to);
/* Copies the members that the table names, and leaves the others of `to` as they are. */
void record_copy(void *to, const struct record_field *fields, size_t n_fields, const void *from);
/* Write and read a struct by its table. */
#define RECORD_WRITE(out, fields, from) record_write(out, fields, RECORD_COUNT(fields), from)
#define RECORD_READ(in, fields, to) record_read(in, fields, RECORD_COUNT(fields), to)

int64_t record_read_int(struct record_input *in);
/* Returns a pointer into the input, not a copy; never NULL. */
const char *record_read_bytes(struct record_input *in, size_t *ret_len);
