/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides whether a signal has cancelled the job of `rlock run`, and what becomes of its steps.
 *
 * Many programs exit with 0 on SIGTERM, so the exit status cannot show a cancellation. INT, TERM
 * and QUIT always cancel the job, HUP does so only if the command then fails, and any other signal
 * only if it kills the command. That includes the signals of systemd and --yield. rlock cannot
 * notice a signal that the command alone receives and handles, so the exit statuses 130, 131 and
 * 143 count as a cancellation, too, although rlock then signals no process. Once the command has
 * ended, any forwarded signal that kills one of its background processes makes the job fail.
 *
 * A shell dies of a signal at once, while its steps still clean up. So the steps take the command's
 * place: rlock keeps the lock and waits until they have ended. descendants.h distinguishes steps
 * from servers, which are ordinary background processes.
 *
 *     the command ends    5 s later                     the last step ends
 *            |----------------|---------------------------------|---> rlock exits
 *                   TERM for the steps that
 *                   have missed the signal
 *
 * The user can insist on an end, with a second signal or with -k. Everything that keeps the lock
 * then counts as a step, and gets KILL after the time of -k (run_end.h). Otherwise, the wait has a
 * limit only with -o, because a server can look like a step.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/process/child.h"

/* How a signal has reached the job. */
enum cancellation_route {
    CANCELLATION_FORWARDED = 1, /* by rlock, or typed in its terminal */
    /* The keeper has received the signal itself. A service manager signals all processes, and the
     * parent then forwards nothing. */
    CANCELLATION_BROADCAST,
    CANCELLATION_TO_LEFTOVERS, /* by rlock to all processes, because the command has ended */
    CANCELLATION_YIELDED,      /* --yield */
};

/* The instant of an event that has not happened is CLOCK_NEVER_MS. */
struct cancellation {
    const struct args *args;
    const struct child *child;
    pid_t session;     /* in which the command was started */
    sigset_t received; /* the signals of all routes */
    sigset_t forwarded, broadcast;
    sigset_t since_end;    /* the signals that have reached the job after the command's end */
    int64_t began_at_ms;   /* when rlock first noticed the cancellation */
    int64_t ended_at_ms;   /* when the command ended */
    int64_t checked_at_ms; /* the last call of cancellation_check_steps(); 0 before the first */
    int leftovers_signo;   /* the last signal on the route CANCELLATION_TO_LEFTOVERS; 0: none */
    bool has_second_signal;
    bool has_steps;      /* the result of cancellation_check_steps() */
    bool has_named_step; /* the wait for the steps has been reported */
};

struct cancellation cancellation_begin(const struct args *args, const struct child *child);
/* Takes note of any signal that has reached the job while it was working. */
void cancellation_note(struct cancellation *cancellation, int signo, enum cancellation_route route);
/* Call this when the command has ended, and all signals that it has received have been noted. */
void cancellation_note_end(struct cancellation *cancellation);
/* With -o or --once-per: if the job has been cancelled, or only its background work is left, its
 * servers cease to be a part of it. So they survive a further signal, a killed rlock and a lost
 * lock. Call this before signalling the job. */
void cancellation_spare_servers(const struct cancellation *cancellation);
/* The signal that has cancelled the job; 0: none. While the command runs, only INT, TERM and QUIT
 * count. */
int cancellation_find_signal(const struct cancellation *cancellation);

/* The following functions are for a command that has ended. */

/* Whether the job was cancelled, so that its steps keep the lock. */
bool cancellation_awaits_steps(const struct cancellation *cancellation);
/* Forwards a signal to the processes that the command has left behind. */
void cancellation_forward(struct cancellation *cancellation, int signo);
/* Whether the user wants the steps to be terminated, by a second signal or by -k. */
bool cancellation_is_insistent(const struct cancellation *cancellation);
/* Finds out whether steps keep the lock, signals those that have missed the signal, and reports a
 * long wait. */
void cancellation_check_steps(struct cancellation *cancellation);
/* When to call cancellation_check_steps() at the latest; or CLOCK_NEVER_MS. */
int64_t cancellation_due_at_ms(const struct cancellation *cancellation);
/* For a cancelled job that has exited with 0: reports that, if any option depends on a success. */
void cancellation_explain(const struct cancellation *cancellation);
