/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sets up malloc, libuv, jansson and the seed of hash tables.
 */

#include "daemon/system/libraries.h"

#include "daemon/base/alloc.h"
#include "daemon/base/log.h"
#include "daemon/base/table.h"
#include "proto/wire/rpc.h"

#include <assert.h>
#include <errno.h>
#include <malloc.h>
#include <string.h>
#include <sys/random.h>
#include <uv.h>

enum {
    LIBRARIES_HEAP_SPARE = 2 * 1024 * 1024,
    LIBRARIES_HEAP_BLOCK = 128 * 1024, /* larger blocks leave no holes behind */
};

int libraries_init(void)
{
    /* The allocator keeps the memory for parsing a long line, and does not return it to the
     * system. */
    (void)mallopt(M_TRIM_THRESHOLD, LIBRARIES_HEAP_SPARE);
    (void)mallopt(M_MMAP_THRESHOLD, LIBRARIES_HEAP_BLOCK);
    int r = uv_replace_allocator(alloc_bytes, alloc_resize, alloc_zeroed, free);
    assert(r == 0);
    rpc_setup(alloc_bytes, free);
    if (table_seed != 0) {
        return 0; /* the seed of the program that this one replaces */
    }
    ssize_t len;
    do {
        len = getrandom(&table_seed, sizeof(table_seed), 0);
    } while (len < 0 && errno == EINTR); /* early at boot this waits for the kernel */
    if (len < 0) {
        log_error("cannot start: cannot read random bytes: %s", strerror(errno));
        return -errno;
    }
    assert(len == sizeof(table_seed)); /* so few bytes come whole */
    return 0;
}
