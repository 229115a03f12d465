/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Receives from the SOCK_SEQPACKET sockets between rlock's processes and threads.
 */

#include <sys/socket.h>

/*
 * As recv(2), but 0 is always the end. Linux first looks for a message, and then checks whether the
 * other side has closed the socket. If that side sends its last message and closes in between,
 * recv(2) returns 0 although the message is queued. The next call returns it.
 */
static inline ssize_t packet_receive(int fd, void *ret, size_t cap, int flags)
{
    ssize_t len = recv(fd, ret, cap, flags);
    return len != 0 ? len : recv(fd, ret, cap, flags);
}
