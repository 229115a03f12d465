/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * File descriptors that clients send: refuses them, or closes them in a thread.
 *
 * The daemon uses none. But reading the bytes beside them, or closing the socket in which they
 * wait, closes them as well. The sender can make that take as long as it likes, and so stop the
 * daemon.
 *
 * From Linux 6.16 on, the kernel can refuse them. On older kernels, the input is checked before it
 * is read, and a socket with unread input is closed by a thread that nobody waits for. Until then
 * it counts as a connection of its user.
 */

#include <stddef.h>
#include <sys/types.h>

/* Tells the kernel to refuse descriptors from all clients that connect to this socket from now
 * on. */
void unwanted_fds_refuse(int listening_fd);

/* Whether this client can still send descriptors, or could before the kernel refused them. If so,
 * its socket is prepared for unwanted_fds_peek(). */
bool unwanted_fds_may_come(int fd);

/* Like recv() with MSG_PEEK. That many bytes, and no more, can then be read without harm. -1 with
 * EPERM: the input contains descriptors. */
ssize_t unwanted_fds_peek(int fd, void *bytes, size_t len);

/* Closes a client's socket, in a thread if needed. The client sees the end at once. */
void unwanted_fds_close(int fd, uid_t uid);

/* How many sockets of the user are still being closed. */
int unwanted_fds_count(uid_t uid);
