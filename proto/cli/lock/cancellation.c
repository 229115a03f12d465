/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/cancellation.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"

#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    /* One cancellation can arrive on several routes, as when npm forwards a typed Ctrl-C, or when
     * `pkill -f` hits both rlock and its script. Only a later signal is a second one. */
    CANCELLATION_COPY_MS = 250,
    CANCELLATION_QUIET_MS = 2000, /* a shorter wait for the steps is not reported */
    /* A script might have passed the signal on to a step that seems to have missed it, and TERM
     * would interrupt that step's cleanup. */
    CANCELLATION_TERM_DELAY_MS = 5000,
    /* The same for a script that has handled the signal. `trap 'kill $!; exit' INT` is the usual
     * way to stop a background step, which ignores INT. */
    CANCELLATION_TRAP_DELAY_MS = 2 * 60 * 1000,
};

struct cancellation cancellation_begin(const struct args *args, const struct child *child)
{
    struct cancellation cancellation = {.args = args,
                                        .child = child,
                                        .session = getsid(0),
                                        .began_at_ms = CLOCK_NEVER_MS,
                                        .ended_at_ms = CLOCK_NEVER_MS};
    sigemptyset(&cancellation.received);
    sigemptyset(&cancellation.forwarded);
    sigemptyset(&cancellation.broadcast);
    sigemptyset(&cancellation.since_end);
    return cancellation;
}

void cancellation_note(struct cancellation *cancellation, int signo, enum cancellation_route route)
{
    int64_t now_ms = clock_now_ms();
    sigaddset(&cancellation->received, signo);
    switch (route) {
    case CANCELLATION_FORWARDED:
        sigaddset(&cancellation->forwarded, signo);
        break;
    case CANCELLATION_BROADCAST:
        sigaddset(&cancellation->broadcast, signo);
        if (cancellation->child->has_ended) {
            sigaddset(&cancellation->since_end, signo);
        }
        break;
    case CANCELLATION_TO_LEFTOVERS:
        cancellation->leftovers_signo = signo;
        break;
    case CANCELLATION_YIELDED:
        return; /* --yield repeats its signal by itself, so that is no second signal */
    }
    if (signals_is_stop(signo)) {
        cancellation->has_second_signal |=
            now_ms >= cancellation->began_at_ms + CANCELLATION_COPY_MS;
        cancellation->began_at_ms = clock_earlier(cancellation->began_at_ms, now_ms);
    }
}

void cancellation_note_end(struct cancellation *cancellation)
{
    cancellation->ended_at_ms = clock_now_ms();
    if (cancellation_awaits_steps(cancellation)) {
        cancellation->began_at_ms =
            clock_earlier(cancellation->began_at_ms, cancellation->ended_at_ms);
    }
}

/* The signal that has cancelled the job, among those that rlock has seen; 0: none. */
static int cancellation_find_received(const struct cancellation *cancellation)
{
    static const int stop_signals[] = {SIGTERM, SIGINT, SIGQUIT};
    const sigset_t *received = &cancellation->received;
    int status = child_exit_status(cancellation->child);
    for (size_t i = 0; i < sizeof(stop_signals) / sizeof(stop_signals[0]); i++) {
        if (sigismember(received, stop_signals[i]) == 1) {
            return stop_signals[i];
        }
    }
    /* HUP also means "reload", after which a command can succeed as usual. */
    if (status != EXIT_SUCCESS && sigismember(received, SIGHUP) == 1) {
        return SIGHUP;
    }
    /* Any other signal counts only if it has killed the command. */
    if (status > 128 && sigismember(received, status - 128) == 1) {
        return status - 128;
    }
    return 0;
}

/* The signal after which the remaining processes are steps; 0: none. */
static int cancellation_find_cause(const struct cancellation *cancellation)
{
    int signo = child_exit_status(cancellation->child) - 128;
    /* This also covers a signal that was sent past rlock, as to the command's process group. */
    return signals_is_stop(signo) ? signo : cancellation_find_received(cancellation);
}

int cancellation_find_signal(const struct cancellation *cancellation)
{
    int cause = cancellation_find_cause(cancellation);
    if (cause != 0) {
        return cause;
    }
    /* A closed terminal's HUP, for example, kills the work of a script that has exited with 0. */
    for (int signo = 1; signo < NSIG; signo++) {
        if (sigismember(&cancellation->since_end, signo) == 1 &&
            sigismember(&cancellation->child->fatal_to_heirs, signo) == 1) {
            return signo;
        }
    }
    return 0;
}

/* --- the steps of a cancelled job ------------------------------------------------------------- */

/* Whether only the command's exit status suggests a signal. That is no reason to send any. */
static bool cancellation_is_presumed(const struct cancellation *cancellation)
{
    return WIFEXITED(cancellation->child->status) && cancellation_find_received(cancellation) == 0;
}

bool cancellation_awaits_steps(const struct cancellation *cancellation)
{
    if (cancellation_find_cause(cancellation) == 0) {
        return false;
    }
    /* Without -o, the steps keep the lock anyway, so a mere status need not delay the caller. */
    return cancellation->args->lets_go || !cancellation_is_presumed(cancellation);
}

void cancellation_forward(struct cancellation *cancellation, int signo)
{
    sigaddset(&cancellation->since_end, signo);
    if (!signals_is_stop(signo)) {
        child_forward(cancellation->child, signo);
        return;
    }
    bool is_copy = cancellation->began_at_ms != CLOCK_NEVER_MS &&
                   clock_now_ms() < cancellation->began_at_ms + CANCELLATION_COPY_MS;
    if (!is_copy) {
        child_end(cancellation->child, signo);
        cancellation_note(cancellation, signo, CANCELLATION_TO_LEFTOVERS);
        return;
    }
    /* The command has just died of another copy, which might not have reached its group. */
    if (sigismember(&cancellation->forwarded, signo) != 1 && cancellation->leftovers_signo == 0) {
        child_signal(cancellation->child, signo);
        cancellation_note(cancellation, signo, CANCELLATION_FORWARDED);
    }
}

bool cancellation_is_insistent(const struct cancellation *cancellation)
{
    return cancellation_awaits_steps(cancellation) && !cancellation_is_presumed(cancellation) &&
           (cancellation->has_second_signal || cancellation->args->has_kill_after);
}

static enum descendants_reach cancellation_find_reach(const struct cancellation *cancellation,
                                                      int signo)
{
    /* `pkill rlock` also reaches the keeper, but the parent forwards that signal. */
    bool is_broadcast = sigismember(&cancellation->broadcast, signo) == 1 &&
                        sigismember(&cancellation->forwarded, signo) != 1;
    if (is_broadcast || cancellation->leftovers_signo != 0) {
        return DESCENDANTS_REACH_ALL;
    }
    if (cancellation_is_presumed(cancellation) || !signals_is_for_job(signo)) {
        return DESCENDANTS_REACH_NONE;
    }
    /* A signal that was sent past rlock might have hit the command alone. Its steps then finish
     * their work under the lock, which is better than an interrupted cleanup. */
    return DESCENDANTS_REACH_GROUP;
}

/* Whether the user wants all work to end, and not only the command and its steps. */
static bool cancellation_is_for_all(const struct cancellation *cancellation)
{
    return cancellation->leftovers_signo != 0 || cancellation_is_insistent(cancellation);
}

static struct descendants_steps cancellation_select_steps(const struct cancellation *cancellation)
{
    int signo = cancellation->leftovers_signo;
    if (signo == 0) {
        signo = cancellation_find_cause(cancellation);
    }
    /* Without -o, a server keeps the lock, so a request to end all work includes the server. */
    bool includes_servers = !cancellation->args->lets_go && cancellation_is_for_all(cancellation);
    return (struct descendants_steps){.scope = child_scope(cancellation->child),
                                      .session = cancellation->session,
                                      .group = cancellation->child->pid,
                                      .signo = signo,
                                      .reach = cancellation_find_reach(cancellation, signo),
                                      .includes_servers = includes_servers,
                                      .includes_nohup = cancellation->args->awaits_session};
}

void cancellation_spare_servers(const struct cancellation *cancellation)
{
    const struct args *args = cancellation->args;
    bool awaits_work = args->awaits_session && cancellation->child->has_ended;
    if (awaits_work || (args->lets_go && cancellation_awaits_steps(cancellation))) {
        struct descendants_steps steps = cancellation_select_steps(cancellation);
        descendants_spare_servers(&steps);
    }
}

/* When the lock is released although steps still run; or CLOCK_NEVER_MS. */
static int64_t cancellation_give_up_at_ms(const struct cancellation *cancellation)
{
    int64_t wait_ms = cancellation->args->cleanup_wait_ms;
    if (wait_ms == 0 || cancellation_is_insistent(cancellation)) {
        return CLOCK_NEVER_MS;
    }
    return cancellation->ended_at_ms + wait_ms;
}

/* When the steps that have missed the signal get TERM. They keep at least half of a short wait. */
static int64_t cancellation_term_at_ms(const struct cancellation *cancellation, int64_t delay_ms)
{
    const struct args *args = cancellation->args;
    if (cancellation_is_presumed(cancellation)) {
        return CLOCK_NEVER_MS;
    }
    if (cancellation_is_insistent(cancellation)) {
        delay_ms = clock_earlier(delay_ms, args->kill_after_ms / 2);
    } else if (args->cleanup_wait_ms != 0) {
        delay_ms = clock_earlier(delay_ms, args->cleanup_wait_ms / 2);
    }
    return cancellation->ended_at_ms + delay_ms;
}

int64_t cancellation_due_at_ms(const struct cancellation *cancellation)
{
    if (!cancellation->has_steps) {
        return CLOCK_NEVER_MS;
    }
    int64_t term_at_ms = cancellation_term_at_ms(cancellation, CANCELLATION_TERM_DELAY_MS);
    if (term_at_ms <= cancellation->checked_at_ms) {
        term_at_ms = cancellation_term_at_ms(cancellation, CANCELLATION_TRAP_DELAY_MS);
    }
    if (term_at_ms <= cancellation->checked_at_ms) {
        term_at_ms = CLOCK_NEVER_MS;
    }
    return clock_earlier(term_at_ms, cancellation_give_up_at_ms(cancellation));
}

static void cancellation_terminate_unaware(const struct cancellation *cancellation,
                                           struct descendants_steps *steps, int64_t now_ms)
{
    char name[SIGNALS_NAME_CAP];
    if (now_ms < cancellation_term_at_ms(cancellation, CANCELLATION_TERM_DELAY_MS)) {
        return;
    }
    steps->might_have_term =
        WIFEXITED(cancellation->child->status) && cancellation->leftovers_signo == 0 &&
        now_ms < cancellation_term_at_ms(cancellation, CANCELLATION_TRAP_DELAY_MS);
    /* Work under nohup(1) keeps the lock, but is meant to outlive its script. */
    steps->includes_nohup &= cancellation_is_for_all(cancellation);
    pid_t pid = descendants_terminate_unaware(steps, cancellation->args->end_signo);
    if (pid > 0 && !cancellation->args->is_quiet) {
        text_warn("terminating pid %d of the cancelled job, which has missed %s", (int)pid,
                  signals_name(steps->signo, name));
    }
}

static void cancellation_report_wait(struct cancellation *cancellation, pid_t pid)
{
    const struct args *args = cancellation->args;
    if (!args->is_quiet && !cancellation->has_named_step && !cancellation->has_second_signal) {
        text_warn("\"%s\" stays locked while pid %d of the cancelled job runs; to terminate it, "
                  "send SIGTERM to rlock, or press Ctrl-C",
                  args->operand, (int)pid);
        cancellation->has_named_step = true;
    }
}

static void cancellation_give_up(struct cancellation *cancellation, pid_t pid)
{
    const struct args *args = cancellation->args;
    char wait[VALUE_TIME_CAP];
    text_warn("releasing \"%s\" after %s (--cleanup-wait), although pid %d of the cancelled job "
              "still runs",
              args->operand, value_print_time(args->cleanup_wait_ms, wait), (int)pid);
    cancellation->has_steps = false;
}

void cancellation_check_steps(struct cancellation *cancellation)
{
    if (!cancellation_awaits_steps(cancellation)) {
        return;
    }
    struct descendants_steps steps = cancellation_select_steps(cancellation);
    pid_t pid = descendants_find_step(&steps);
    int64_t now_ms = clock_now_ms();
    if (pid > 0 && !cancellation->has_steps) {
        child_end(cancellation->child, SIGCONT); /* a stopped step cannot handle its signal */
    }
    cancellation->has_steps = pid > 0;
    cancellation->checked_at_ms = now_ms;
    if (!cancellation->has_steps) {
        return;
    }
    if (now_ms >= cancellation_give_up_at_ms(cancellation)) {
        cancellation_give_up(cancellation, pid);
        return;
    }
    if (now_ms >=
        clock_later(cancellation->ended_at_ms, cancellation->began_at_ms) + CANCELLATION_QUIET_MS) {
        cancellation_report_wait(cancellation, pid);
    }
    cancellation_terminate_unaware(cancellation, &steps, now_ms);
}

void cancellation_explain(const struct cancellation *cancellation)
{
    const struct args *args = cancellation->args;
    char name[SIGNALS_NAME_CAP];
    if (args->once_per_ms != 0 || args->overdue_ms != 0 || args->on_success) {
        text_warn("the job \"%s\" was cancelled by %s, so it has failed despite its exit status 0",
                  args->operand, signals_name(cancellation_find_signal(cancellation), name));
    }
}
