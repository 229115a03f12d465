/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A growing buffer of bytes: appended to at its end, consumed at its front. Replies are printed
 * straight into the room that buf_reserve() returns (proto/wire/print.h), so that no reply is
 * copied.
 */

#include "daemon/base/err.h"

#include <stddef.h>

struct buf {
    char *data;
    size_t start; /* first byte not consumed yet */
    size_t len;   /* bytes from start on */
    size_t cap;
};

void buf_init(struct buf *buf);
void buf_deinit(struct buf *buf);
const char *buf_bytes(const struct buf *buf); /* valid until the next change; not NUL-terminated */

/* Returns room for at least `room` more bytes at the end; buf_commit() follows. */
char *buf_reserve(struct buf *buf, size_t room);
/* Adds the `len` bytes that were written at the pointer from buf_reserve(). */
void buf_commit(struct buf *buf, size_t len);
void buf_append(struct buf *buf, const char *bytes, size_t len);
void buf_printf(struct buf *buf, const char *fmt, ...) PRINTF_LIKE(2, 3);
void buf_consume(struct buf *buf, size_t len);
void buf_clear(struct buf *buf); /* empties it; keeps a small buffer, frees a large one */
