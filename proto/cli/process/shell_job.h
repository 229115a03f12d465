/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The other processes in rlock's process group, which an interactive shell treats as one job:
 * calling scripts and wrappers, the rest of a pipeline, and other steps of a parallel make.
 */

#include <sys/types.h>

/* Whether one of them might use the terminal while the command runs. True in case of doubt. It
 * waits for processes that are still starting, usually for a few milliseconds. True for:
 *
 *   - a pipeline with a pager, or with a program that produces the command's input slowly;
 *   - a pipeline in a script with any program other than a common filter, such as tee or grep;
 *   - `rlock run ... &` in a script, and parallel steps, as with `make -j` or `xargs -P`;
 *   - a caller that reads the command's output, except for `$(rlock run ...)` in Bash;
 *   - a caller that sleeps while it waits, as Python's subprocess.run() does with a timeout;
 *   - a caller other than sudo for which /proc does not show what it waits for (its wchan);
 *   - any pipeline after `stty tostop`;
 *   - a calling script of another user, as with `sudo -u` without its option use_pty. */
bool shell_job_needs_terminal(int terminal_fd);

/* Whether a Bash in this group has started rlock, directly or through wrappers. */
bool shell_job_has_calling_bash(void);
/* Whether this group is orphaned: no shell can continue it. False in case of doubt. */
bool shell_job_is_orphaned(void);
/* Whether the process descends from one in this group. */
bool shell_job_has_started(pid_t pid);
/* The relay of an rlock whose command has that process group; 0: none. */
pid_t shell_job_find_relay(pid_t group);

bool shell_job_descends(pid_t pid, pid_t ancestor);
/* Whether the process has the signal settings of a shell with job control. */
bool shell_job_is_interactive_shell(pid_t pid);
