/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The command that `rlock run` runs, in a process group of its own, and the processes that it
 * leaves behind.
 *
 * The command inherits the descriptors, the signal mask and the ignored signals of rlock. It finds
 * the path of --socket in RLOCK_SOCKET. Without --any, RLOCK_SLOT is left unchanged.
 */

#include "proto/cli/process/descendants.h"
#include "proto/cli/process/run_pipe.h"
#include "proto/cli/process/signals.h"

#include <stdint.h>
#include <sys/types.h>

struct child {
    pid_t pid; /* its process group has the same number */
    bool is_stopped;
    int stop_signo; /* the signal that stopped it */
    bool has_ended;
    int status;                        /* once it has ended, as from wait(2) */
    bool has_heirs;                    /* some of its descendants still run, in whatever group */
    sigset_t fatal_to_heirs;           /* the signals that have killed descendants since its end */
    enum descendants_scope last_scope; /* once it has ended, the result of child_scope() */
    int error_fd;                      /* a pipe with the errno of a failed execvp() */
};

/* Returns 0, or 127 or 126 after a message if argv[0] cannot be executed. `is_shell`: the command
 * comes from -c. */
int child_check_program(char **argv, bool is_shell);

/* Executes argv[0], searched in $PATH, in this process. */
[[noreturn]] void child_become(char **argv, const struct signals *signals);

/*
 * Starts argv[0], searched in $PATH. If it cannot be executed, the process ends with 127
 * or 126. When this process dies, it gets SIGTERM. False: there is no process, errno says why.
 * On a terminal, the process first waits at the gate of `pipe`.
 */
bool child_spawn(struct child *child, char **argv, const struct signals *signals,
                 const struct run_pipe *pipe);

/* To be called once when the command has ended. If it could not be executed, this says why. The
 * command's own process does not, because a blocked write would keep the lock held. */
void child_explain_failed_start(const struct child *child, char **argv);

/* Collects the states of the command and its descendants. They become children of this process when
 * their parents end. True: the command was stopped. */
bool child_look(struct child *child);

/* The descendants that belong to the job, and that the following functions signal. Agents belong to
 * it only if the command itself is one. */
enum descendants_scope child_scope(const struct child *child);

/* Signals the command's process group. TERM and HUP also continue it, since a stopped process does
 * not react to them. */
void child_signal(const struct child *child, int signo);
/* The same for all of its descendants, in whatever group. */
void child_end(const struct child *child, int signo);
/* Forwards a signal that rlock has received: to the command's process group or to the command
 * alone, as signals_is_for_job() says. After the command has ended, the processes that it has left
 * behind take its place. */
void child_forward(const struct child *child, int signo);

/* The status of an ended command: 0 to 255, or 128 and the number of the signal that ended it. */
int child_exit_status(const struct child *child);

/* Opens /dev/null, or in a root without it, a descriptor on which reads and writes fail. */
int child_open_null(void);

/*
 * Closes what this process has inherited and only the command needs. The keeper and the guard of
 * `rlock run` may outlive the command by weeks, and must not keep a file lock, a pipe or a mounted
 * disk in use.
 *
 * The first closes the descriptors behind stderr that would be passed on to a command, and leaves
 * the working directory. With the second, the descriptors up to `last_fd` become /dev/null.
 */
void child_leave_descriptors(void);
void child_leave_standard_fds(int last_fd);
