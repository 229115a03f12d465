/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Calls the C library's allocator and ends the process if there is no memory. The last message goes
 * out by write(2), since the log may need memory itself.
 */

#include "daemon/base/alloc.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

[[noreturn]] void alloc_failed(size_t len)
{
    char line[80];
    int line_len =
        snprintf(line, sizeof(line), "rlockd: out of memory: cannot allocate %zu bytes\n", len);
    if (write(STDERR_FILENO, line, (size_t)line_len) < 0) {
        /* nothing else can be done */
    }
    abort();
}

/* A request for 0 bytes becomes one for 1 byte, because malloc(0) may return NULL without having
 * failed. */
void *alloc_bytes(size_t len)
{
    void *bytes = malloc(len > 0 ? len : 1);
    if (bytes == NULL) {
        alloc_failed(len);
    }
    return bytes;
}

void *alloc_zeroed(size_t count, size_t size)
{
    size_t len;
    if (ckd_mul(&len, count, size)) {
        alloc_failed(SIZE_MAX);
    }
    void *bytes = calloc(1, len > 0 ? len : 1);
    if (bytes == NULL) {
        alloc_failed(len);
    }
    return bytes;
}

void *alloc_resize(void *old, size_t len)
{
    void *bytes = realloc(old, len > 0 ? len : 1);
    if (bytes == NULL) {
        alloc_failed(len);
    }
    return bytes;
}

char *alloc_copy(const char *bytes, size_t len)
{
    char *copy = alloc_bytes(len + 1);
    if (len > 0) {
        memcpy(copy, bytes, len);
    }
    copy[len] = '\0';
    return copy;
}

char *alloc_printf(const char *fmt, ...)
{
    char *text;
    va_list args;
    va_start(args, fmt);
    int len = vasprintf(&text, fmt, args);
    va_end(args);
    if (len < 0) {
        alloc_failed(strlen(fmt));
    }
    return text;
}
