/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides whether a signal has cancelled the job of `rlock run`. Many programs exit with 0 on
 * SIGTERM, so the exit status cannot show that.
 *
 * INT, TERM and QUIT always cancel the job, HUP does so only if the command then fails, and any
 * other signal only if it kills the command. That includes the signals of systemd and --yield.
 * rlock cannot notice a signal that the command alone receives and handles, but the exit statuses
 * 130, 131 and 143 count as a cancellation, too. --cleanup-wait ignores such a status.
 *
 * With -o, the lock ends with the command. But a shell dies of a signal at once, while its steps
 * still clean up, and another host can be waiting to repeat the job. So with --once-per or
 * --on-success, the steps of a cancelled job take the command's place until they have ended.
 *
 * --cleanup-wait does the same for a command that starts servers, such as a deploy. A server can
 * look like a step, so that wait has a limit, and no step is terminated unless the user asks again.
 *
 * A process is no step if it has escaped the signal by starting its own session, as a server does.
 * Nor is a process that ignores the signal but not TERM, as a shell's background processes do with
 * INT. A process under nohup(1) that has missed the signal is no step either, with --cleanup-wait
 * or if only the command's exit status (130, 131 or 143) suggests the signal. --cleanup-wait waits
 * for a shell's background processes, but never terminates them once the shell has ended.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/process/child.h"

/* How a signal has reached the job. */
enum cancellation_route {
    CANCELLATION_FORWARDED = 1, /* by rlock, or typed in its terminal */
    /* The keeper has received the signal itself. A service manager signals all processes, and the
     * parent then forwards nothing. */
    CANCELLATION_BROADCAST,
    CANCELLATION_YIELDED, /* --yield */
};

struct cancellation {
    const struct args *args;
    const struct child *child;
    pid_t session;     /* in which the command was started */
    sigset_t received; /* the signals of all routes */
    sigset_t forwarded, broadcast;
    bool has_steps;            /* the result of cancellation_check_steps() */
    bool has_named_step;       /* the wait for the steps has been reported */
    bool has_terminated_steps; /* the steps that might have missed the signal have got TERM */
};

struct cancellation cancellation_begin(const struct args *args, const struct child *child);
/* Takes note of any signal that has reached the job while it was working. */
void cancellation_note(struct cancellation *cancellation, int signo, enum cancellation_route route);
/* With --cleanup-wait: if the job has been cancelled, its servers cease to be a part of it. So they
 * survive a further signal, a killed rlock and a lost lock. Call this before signalling the job. */
void cancellation_spare_servers(const struct cancellation *cancellation);
/* The signal that has cancelled the job; 0: none. While the command runs, only INT, TERM and QUIT
 * count. */
int cancellation_find_signal(const struct cancellation *cancellation);

/* The following functions are for a command that has ended. */

/* Like cancellation_find_signal(), but only among the forwarded signals. */
int cancellation_find_forwarded(const struct cancellation *cancellation);
/* Finds out whether steps of a cancelled job keep the lock despite -o, and reports a long wait.
 * For a scheduled job, it terminates the steps that might have missed the signal after the time of
 * -k. */
void cancellation_check_steps(struct cancellation *cancellation, int64_t ended_at_ms);
/* When the time of --cleanup-wait ends; CLOCK_NEVER_MS: no step keeps the lock for that option. */
int64_t cancellation_due_at_ms(const struct cancellation *cancellation, int64_t ended_at_ms);
/* For a cancelled job that has exited with 0: reports that, if any option depends on a success. */
void cancellation_explain(const struct cancellation *cancellation);
