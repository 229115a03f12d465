/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All descendants of this process: its children, their children, and so on. With prctl(2)'s
 * PR_SET_CHILD_SUBREAPER, processes remain its descendants when their parents have ended.
 */

#include <stdbool.h>
#include <sys/types.h>

/* As kill(2). TERM and HUP also continue stopped processes, which would not act on them. */
void descendants_kill(pid_t pid, int signo);
/* Sends the signal to each descendant, once. `group`: a process group to signal as a whole; 0:
 * none. Processes of other users, such as set-user-id programs, do not get it. */
void descendants_signal(pid_t group, int signo);
/* Sends the signal to the children of this process, but not to their descendants. */
void descendants_signal_children(int signo);
/* Sends TERM to each descendant that is unaware of an earlier signal: it is not in the process
 * group that has received the signal (0: all descendants have), or it ignores the signal. */
void descendants_terminate_unaware(pid_t group, int signo);

/* Kills and reaps descendants until none is left. */
void descendants_end_all(void);

enum { DESCENDANTS_COMMAND_CAP = 128 };

/* The pid of a child, and its command line. 0: there is none. */
pid_t descendants_find_child(char ret_command[DESCENDANTS_COMMAND_CAP]);

/* The pid of a process's parent; 0 if the process has ended. */
pid_t descendants_parent(pid_t pid);
/* Whether a process has that name, as prctl(2) sets it with PR_SET_NAME. */
bool descendants_is_named(pid_t pid, const char *name);
