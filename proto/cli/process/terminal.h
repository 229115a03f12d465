/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Shares the terminal between the command of `rlock run` and the rest of the shell's job.
 *
 * The command has a process group of its own, and only one group can be in the foreground. Programs
 * such as Ansible do not prompt in the background, so the terminal is lent to the command whenever
 * the job is in the foreground. The relay then reports keys such as Ctrl-C, which rlock repeats for
 * its own group, so that they still reach a calling script. A key that is typed at the prompt of an
 * interactive program is left to that program.
 *
 * If another process of the job might use the terminal, as a pager does, the terminal stays with
 * rlock's group, and rlock forwards the keys. It is then lent only when the kernel has stopped the
 * command for using it. So a program that reads from the terminal still gets it, but one that
 * prompts only in the foreground skips its prompt. shell_job.h lists these cases.
 */

#include <poll.h>
#include <sys/types.h>

enum terminal_policy {
    TERMINAL_UNDECIDED = 0, /* the job has not been in the foreground yet */
    TERMINAL_ALWAYS,        /* lend it whenever the job is in the foreground */
    TERMINAL_ON_DEMAND,     /* lend it when the command is stopped for using it */
};

struct terminal {
    int fd;      /* the controlling terminal; -1: there is none */
    pid_t group; /* the process group of the running command; 0: none. Set by the caller. */
    enum terminal_policy policy;
    bool is_lent;          /* another process might have changed the foreground group since */
    bool was_told_to_stop; /* rlock has forwarded TSTP, and no CONT since. Set by the caller. */
};

struct terminal terminal_open(void);
void terminal_close(struct terminal *terminal); /* takes the terminal back if it is lent */

/* Lends the terminal if the job is in the foreground and the policy allows it. */
void terminal_offer(struct terminal *terminal);
/* Whether terminal_offer() must be retried from time to time. No event announces the foreground:
 * `fg` sends no signal to a job that is running. */
bool terminal_awaits_foreground(const struct terminal *terminal);
void terminal_take_back(struct terminal *terminal);

enum terminal_stop {
    TERMINAL_STOP_STAYS = 0, /* the shell or another process continues the command */
    TERMINAL_STOP_ENDS,      /* the command must be continued at once */
    TERMINAL_STOP_ORPHANED,  /* the command waits for a terminal that the job can never get */
};

/* Handles a stop of the command by that signal. Under a shell with job control, this process is
 * stopped and continued meanwhile. */
enum terminal_stop terminal_settle_stop(struct terminal *terminal, int signo);
/* Handles TTIN or TTOU for rlock's own group: another process of the job wants the terminal. */
void terminal_settle_claim(struct terminal *terminal, int signo);

/* Whether a key that was just typed went to a program that reads single keys, such as a pager. It
 * waits briefly for such a program's prompt, but not beyond an event on one of `fds`. */
bool terminal_is_at_prompt(const struct terminal *terminal, struct pollfd *fds, nfds_t n_fds);
/* Repeats a signal that the relay has reported for rlock's own group, including this process. */
void terminal_repeat(int signo);

/* For an rlock that would exit with that status after a typed Ctrl-C. Ends this process by SIGINT
 * if the command has failed, and a calling shell would otherwise go on with its script or loop. */
void terminal_end_interrupted(int status);
