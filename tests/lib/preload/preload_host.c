/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Gives a process the host name in $RLOCK_TEST_HOST, so that daemons on one machine can be told
 * apart without a namespace. It is loaded before the C library with LD_PRELOAD.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int gethostname(char *name, size_t len)
{
    const char *host = getenv("RLOCK_TEST_HOST");
    if (host == NULL || strlen(host) >= len) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memcpy(name, host, strlen(host) + 1);
    return 0;
}

/* With _FORTIFY_SOURCE, Clang and the glibc of Debian 13 call this function instead. */
int __gethostname_chk(char *name, size_t len, size_t cap);
int __gethostname_chk(char *name, size_t len, size_t cap)
{
    return gethostname(name, len < cap ? len : cap);
}
