/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Kills the daemon between a detached grant and its delivery: at the first send(2) with a token.
 * The library is loaded with LD_PRELOAD.
 */

#include <signal.h>
#include <string.h>
#include <sys/socket.h>

ssize_t send(int fd, const void *bytes, size_t len, int flags)
{
    static const char member[] = "\"token\":";
    if (memmem(bytes, len, member, strlen(member)) != NULL) {
        (void)raise(SIGKILL);
    }
    return sendto(fd, bytes, len, flags, NULL, 0);
}
