/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The command line of a client's process.
 *
 * The kernel reads it under a lock of that process, which may be held for half a minute while the
 * process maps much memory. So threads read it. The loop never waits for them, and neither does the
 * daemon when it ends.
 *
 * It is read anew for each connection. An exec changes it, but not the pid, the start time or
 * necessarily the name of the process, so nothing cheaper shows that an earlier text is still true.
 */

#include <sys/types.h>

struct cmdline;

/* Starts to read the command line in a thread. There are few threads, and no user can take all of
 * them. */
struct cmdline *cmdline_open(pid_t pid, uid_t uid);
/* Makes the command line of a process from text that an earlier run of the daemon has saved. */
struct cmdline *cmdline_restore(const char *text, size_t len);
/* The arguments, separated by blanks; "" if they cannot be read; NULL if they are not known yet. */
const char *cmdline_text(struct cmdline *cmdline);
/* Frees the command line, also while it is being read. NULL is allowed. */
void cmdline_close(struct cmdline *cmdline);

/* The process's name, which needs no lock; "" if it cannot be seen. The caller frees it. */
char *cmdline_read_name(pid_t pid);
