/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A growing buffer in one piece of memory, with a gap at its front:
 *
 *     data          start              start + len        cap
 *      |  consumed   |   the bytes      |   room           |
 *
 * The gap is closed only when room is needed and the gap is at least as large as the bytes that
 * have to move. So each byte is moved at most once for each byte consumed.
 */

#include "daemon/base/buf.h"

#include "daemon/base/alloc.h"

#include <assert.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    BUF_CAP_MIN = 256,
    BUF_KEEP_MAX = 4096, /* what an empty buffer keeps: room for the replies of a usual turn */
    BUF_PRINTF_GUESS = 256,
};

void buf_init(struct buf *buf)
{
    *buf = (struct buf){0};
}

void buf_deinit(struct buf *buf)
{
    free(buf->data);
    buf_init(buf);
}

const char *buf_bytes(const struct buf *buf)
{
    return buf->data != NULL ? buf->data + buf->start : "";
}

/* Closes the gap, or moves the bytes to a larger allocation. This is rare; inlined, it would
 * double the cost of every buf_reserve(). */
__attribute__((noinline)) static void buf_make_room(struct buf *buf, size_t room)
{
    size_t needed;
    bool is_too_much = ckd_add(&needed, buf->len, room);
    assert(!is_too_much);
    if (buf->start >= buf->len && needed <= buf->cap && buf->data != NULL) {
        memcpy(buf->data, buf->data + buf->start, buf->len);
    } else {
        size_t cap = buf->cap > SIZE_MAX / 2 ? SIZE_MAX : 2 * buf->cap;
        cap = cap < BUF_CAP_MIN ? BUF_CAP_MIN : cap;
        cap = cap < needed ? needed : cap;
        char *data = alloc_bytes(cap);
        if (buf->data != NULL) {
            memcpy(data, buf->data + buf->start, buf->len);
        }
        free(buf->data);
        buf->data = data;
        buf->cap = cap;
    }
    buf->start = 0;
}

char *buf_reserve(struct buf *buf, size_t room)
{
    if (buf->data == NULL || room > buf->cap - buf->start - buf->len) {
        buf_make_room(buf, room);
    }
    return buf->data + buf->start + buf->len;
}

void buf_commit(struct buf *buf, size_t len)
{
    assert(len <= buf->cap - buf->start - buf->len);
    buf->len += len;
}

void buf_append(struct buf *buf, const char *bytes, size_t len)
{
    if (len > 0) {
        memcpy(buf_reserve(buf, len), bytes, len);
        buf_commit(buf, len);
    }
}

void buf_printf(struct buf *buf, const char *fmt, ...)
{
    va_list args, again;
    char *room = buf_reserve(buf, BUF_PRINTF_GUESS);
    va_start(args, fmt);
    va_copy(again, args);
    int len = vsnprintf(room, BUF_PRINTF_GUESS, fmt, args);
    assert(len >= 0);
    if (len >= BUF_PRINTF_GUESS) {
        room = buf_reserve(buf, (size_t)len + 1);
        vsnprintf(room, (size_t)len + 1, fmt, again);
    }
    va_end(again);
    va_end(args);
    buf_commit(buf, (size_t)len);
}

void buf_consume(struct buf *buf, size_t len)
{
    assert(len <= buf->len);
    buf->len -= len;
    buf->start = buf->len > 0 ? buf->start + len : 0;
}

void buf_clear(struct buf *buf)
{
    if (buf->cap > BUF_KEEP_MAX) {
        buf_deinit(buf);
    }
    buf->start = 0;
    buf->len = 0;
}
