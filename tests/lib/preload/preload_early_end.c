/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes a rare race of Linux certain: recv(2) on a SOCK_SEQPACKET socket returns 0 before it
 * returns each message. See proto/cli/base/packet.h. The library is loaded with LD_PRELOAD.
 */

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

ssize_t recv(int fd, void *bytes, size_t cap, int flags)
{
    static _Thread_local bool has_reported_end;
    int type = 0;
    socklen_t type_len = sizeof(type);
    (void)getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &type_len);
    if (type != SOCK_SEQPACKET || has_reported_end) {
        has_reported_end = false;
        return recvfrom(fd, bytes, cap, flags, NULL, NULL);
    }
    ssize_t len = recvfrom(fd, bytes, cap, flags | MSG_PEEK, NULL, NULL);
    has_reported_end = len > 0;
    return has_reported_end ? 0 : len;
}
