/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The relay: a process in the command's process group that reports the terminal's signals to rlock.
 * While the terminal is lent, the kernel sends them to that group alone. It exists only if rlock
 * has a controlling terminal.
 */

#include <sys/types.h>

#define TERMINAL_RELAY_NAME "lock-relay"

/* Runs in a child of rlock: joins the command's group, and reports to the socket `fd` until rlock
 * shuts it down. If rlock is killed, it gives the terminal back to rlock's group. */
[[noreturn]] void terminal_relay_run(int fd, int terminal_fd, pid_t group);

/* The other functions take rlock's end of the socket. */

/* Waits until the relay is in the command's group. False: it has failed. */
bool terminal_relay_await(int fd);
/* The next signal that the terminal has sent to the command's group; 0: none. */
int terminal_relay_next(int fd);
/* Ends the relay and waits for that. All signals that it has received can then be read. */
void terminal_relay_stop(int fd, pid_t pid);

/* Makes the relay of an outer rlock report a signal as if the terminal had sent it. */
void terminal_relay_notify(pid_t pid, int signo);
