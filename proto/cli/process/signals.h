/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads signals from a descriptor while rlock waits for a lock or holds one. The command gets the
 * signal settings that rlock had found. A signal that was ignored at the start, as under nohup(1),
 * stays ignored.
 */

#include <signal.h>
#include <sys/types.h>

struct signals {
    int fd;     /* readable when a signal has come; -1: none can come */
    int own_fd; /* after signals_follow(): the signals sent to this very process; -1 before */
    sigset_t taken;
    bool is_interrupted; /* signals_next() has returned the SIGINT of a typed Ctrl-C */
    bool is_told_to_end; /* signals_next() has returned a signal of this process other than CHLD */
    sigset_t mask_before;
    struct sigaction chld_before;
    struct sigaction pipe_before;
};

/*
 * Takes over INT, TERM, HUP, QUIT and CHLD. A signal that was ignored when rlock started stays
 * ignored, as nohup(1) wants it. PIPE is ignored, and TTOU is blocked, so that rlock may use its
 * terminal in the background.
 */
void signals_take(struct signals *signals);
/* The same for the other signals that would end rlock, such as USR1, ALRM and the real-time
 * signals. Signals for a fault of rlock itself, such as SEGV, keep their default action. */
void signals_take_others(struct signals *signals);
/* The same for TSTP, CONT and WINCH, which matter once a command runs. CONT is taken even if it was
 * ignored, because it continues a process all the same. */
void signals_take_terminal(struct signals *signals);
/* The same for TTIN and TTOU, with which the kernel stops a group that uses the terminal in the
 * background. */
void signals_take_claims(struct signals *signals);
/* For commands that take no signals over. The kernel skips the default action of a signal for the
 * first process of a container, so this makes INT, TERM, HUP and QUIT end that process. */
void signals_end_first_process(void);
void signals_close(struct signals *signals);

int signals_next(struct signals *signals); /* the next signal; 0: none */
/* Reads the next signal from `fd` or `own_fd`; 0: none. *ret_is_sent: a process has sent it, not
 * the kernel, as it does for Ctrl-C. */
int signals_read(int fd, bool *ret_is_sent);
/* The same with the sender's pid, which is 0 in another pid namespace, or SIGNALS_KERNEL. */
int signals_read_sender(int fd, pid_t *ret_sender);
enum { SIGNALS_KERNEL = -1 };

/* For a child made by fork(). From now on signals_next() returns the numbers that another process
 * writes to this socket, an int each. SIGKILL: that process has closed the socket or ended. */
void signals_follow(struct signals *signals, int fd);

/* Restores the signal settings that rlock had found, for the command. */
void signals_restore(const struct signals *signals);

/* Whether the signal is INT, TERM or QUIT, which always ask a program to stop. */
bool signals_is_stop(int signo);
/* Whether a terminal or a service manager sends this signal to all processes of a job. People send
 * the other signals to its main process, and a worker process without a handler would die. */
bool signals_is_for_job(int signo);

/* "TERM". NULL: a real-time signal, or no signal. */
const char *signals_short_name(int signo);

enum { SIGNALS_NAME_CAP = 24 };
/* "SIGTERM", or "SIGRTMIN+2". Returns ret. */
const char *signals_name(int signo, char ret[SIGNALS_NAME_CAP]);
