/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Prints JSON into an output buffer.
 *
 *     struct print print = print_buf_open(out, room);
 *     ...print...
 *     print_buf_close(out, &print);
 *
 * Nothing is copied: the printer writes after the buffer's last byte, and the buffer then includes
 * those bytes.
 */

#include "daemon/base/buf.h"
#include "daemon/core/effect.h"
#include "proto/wire/message.h"
#include "proto/wire/print.h"

#include <assert.h>

/* `room` is enough for all that is printed until print_buf_close(), which asserts it. */
static inline struct print print_buf_open(struct buf *out, size_t room)
{
    struct print print = print_into(buf_reserve(out, room), room);
    print.start = buf_bytes(out);
    return print;
}

static inline void print_buf_close(struct buf *out, const struct print *print)
{
    const char *end = buf_bytes(out) + out->len;
    assert(!print->full);
    buf_commit(out, (size_t)(print->at - end));
}

/* Appends text as it stands: brackets, commas, names of members. */
static inline void print_buf_text(struct buf *out, const char *text)
{
    buf_append(out, text, strlen(text));
}

/* The room for a message about one key. JSON needs up to six bytes for each byte of the key. */
static inline size_t print_buf_room(size_t key_len)
{
    const size_t without_key = 1280;
    return without_key + 6 * key_len;
}

/* Appends a lock as the next element of an array. */
static inline void print_buf_lock(struct buf *out, const struct message_lock *lock)
{
    struct print print = print_buf_open(out, print_buf_room(lock->key_len));
    message_print_lock(&print, lock);
    print_buf_close(out, &print);
}

/* Appends the grants of a request for several keys as elements of an array. */
static inline void print_buf_grants(struct buf *out, const struct fx_grant *grants, size_t n_grants)
{
    for (size_t i = 0; i < n_grants; i++) {
        const struct fx_grant *grant = &grants[i];
        print_buf_lock(out, &(struct message_lock){.key = grant->key,
                                                   .key_len = grant->key_len,
                                                   .fence = grant->fence,
                                                   .ttl_ms = grant->ttl_ms,
                                                   .valid_until_ms = grant->valid_until_ms});
    }
}
