/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Allocates memory, or ends the process: no function here returns NULL.
 *
 * Everything that a client can make the daemon keep is limited and refused with a clear error long
 * before memory runs out. If an allocation still fails, no answer could be relied on any more: one
 * line goes to stderr and the process aborts. Its leases then run out by themselves, and the
 * service manager starts the daemon again. uthash, jansson and libuv use the same allocator.
 */

#include <stddef.h>
#include <stdlib.h> /* free() */

/* Each returns memory that the caller frees with free(), and never NULL. */
void *alloc_bytes(size_t len) __attribute__((malloc, returns_nonnull));
void *alloc_zeroed(size_t count, size_t size) __attribute__((malloc, returns_nonnull));
void *alloc_resize(void *old, size_t len) __attribute__((returns_nonnull));
/* Copies `len` bytes and appends a NUL. */
char *alloc_copy(const char *bytes, size_t len) __attribute__((malloc, returns_nonnull));
char *alloc_printf(const char *fmt, ...)
    __attribute__((malloc, returns_nonnull, format(printf, 1, 2)));

/* Ends the process. For the hooks of the libraries. */
[[noreturn]] void alloc_failed(size_t len);
