/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads what /proc says about one process. For a process that has been reaped, each function
 * returns 0, false or an empty text.
 */

#include <stddef.h>
#include <sys/types.h>

/* False if /proc is not mounted, or shows the pids of another namespace. */
bool proc_is_usable(void);

/* Reads the beginning of a file in the process's folder. Returns the length. */
size_t proc_read(pid_t pid, const char *name, char *ret, size_t cap);

pid_t proc_parent(pid_t pid);
/* Whether the process has not executed a program since it was forked. */
bool proc_is_forked(pid_t pid);

enum { PROC_NAME_CAP = 32 };
/* The name of the program, or what prctl(2) has set with PR_SET_NAME. Returns ret. */
const char *proc_name(pid_t pid, char ret[PROC_NAME_CAP]);

/* Stores the beginning of the command line, with a NUL after each argument. It is empty once the
 * process has ended. Returns its length, without the last NUL. */
size_t proc_arguments(pid_t pid, char *ret, size_t cap);
/* Like proc_arguments(), but with blanks between the arguments. Returns ret. */
const char *proc_command(pid_t pid, char *ret, size_t cap);

/* Stores the children of this process, including children that /proc hides because of `hidepid`.
 * Returns their number, which is 0 if the kernel does not list children. */
size_t proc_own_children(pid_t *ret, size_t cap);

bool proc_ignores(pid_t pid, int signo);
bool proc_catches(pid_t pid, int signo); /* it has a handler for the signal */

/* Whether descriptor `fd` of the process `owner` is a pipe whose other end `pid` has open. */
bool proc_has_other_end(pid_t pid, pid_t owner, int fd);
/* Whether `writer` has a pipe open for writing, on any descriptor, that `reader` reads. */
bool proc_writes_to(pid_t writer, pid_t reader);

/* Changes the name and the command line of this process, so that `pkill rlock` does not hit it. */
void proc_hide(const char *name);
