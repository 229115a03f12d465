/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes the daemon take each client for another user, so that [acl] applies to it. Unlike
 * other_user.h, this needs no root. It is loaded before the C library with LD_PRELOAD.
 */

#include "tests/lib/other_user.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int getsockopt(int fd, int level, int name, void *restrict ret, socklen_t *restrict len)
{
    int r = (int)syscall(SYS_getsockopt, fd, level, name, ret, len);
    bool is_daemon = strcmp(program_invocation_short_name, "rlockd") == 0;
    if (r == 0 && is_daemon && level == SOL_SOCKET && name == SO_PEERCRED) {
        ((struct ucred *)ret)->uid = THIRD_USER;
    }
    return r;
}
