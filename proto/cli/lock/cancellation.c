/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/cancellation.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"

#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CANCELLATION_QUIET_MS = 2000 }; /* a shorter wait for the steps is not reported */

struct cancellation cancellation_begin(const struct args *args, const struct child *child)
{
    struct cancellation cancellation = {.args = args, .child = child, .session = getsid(0)};
    sigemptyset(&cancellation.received);
    sigemptyset(&cancellation.forwarded);
    sigemptyset(&cancellation.broadcast);
    return cancellation;
}

void cancellation_note(struct cancellation *cancellation, int signo, enum cancellation_route route)
{
    sigaddset(&cancellation->received, signo);
    if (route == CANCELLATION_FORWARDED) {
        sigaddset(&cancellation->forwarded, signo);
    } else if (route == CANCELLATION_BROADCAST) {
        sigaddset(&cancellation->broadcast, signo);
    }
}

static int cancellation_find_among(const struct child *child, const sigset_t *signals)
{
    static const int stop_signals[] = {SIGTERM, SIGINT, SIGQUIT};
    int status = child_exit_status(child);
    for (size_t i = 0; i < sizeof(stop_signals) / sizeof(stop_signals[0]); i++) {
        if (sigismember(signals, stop_signals[i]) == 1) {
            return stop_signals[i];
        }
    }
    /* HUP also means "reload", after which a command can succeed as usual. */
    if (status != EXIT_SUCCESS && sigismember(signals, SIGHUP) == 1) {
        return SIGHUP;
    }
    /* Any other signal counts only if it has killed the command. */
    if (status > 128 && sigismember(signals, status - 128) == 1) {
        return status - 128;
    }
    return 0;
}

int cancellation_find_signal(const struct cancellation *cancellation)
{
    int signo = child_exit_status(cancellation->child) - 128;
    /* This also covers a signal that was sent past rlock, as to the command's process group. */
    if (signals_is_stop(signo)) {
        return signo;
    }
    return cancellation_find_among(cancellation->child, &cancellation->received);
}

int cancellation_find_forwarded(const struct cancellation *cancellation)
{
    return cancellation_find_among(cancellation->child, &cancellation->forwarded);
}

/* --- the steps of a cancelled job ------------------------------------------------------------- */

/* Whether only the command's exit status suggests the signal. */
static bool cancellation_is_presumed(const struct cancellation *cancellation, int signo)
{
    return WIFEXITED(cancellation->child->status) &&
           sigismember(&cancellation->received, signo) != 1;
}

/* Whether the lock outlasts the command for the steps that this signal has left behind. */
static bool cancellation_awaits_steps(const struct cancellation *cancellation, int signo)
{
    const struct args *args = cancellation->args;
    if (signo == 0 || !args->lets_go) {
        return false;
    }
    /* A deploy that passes on the status of a step must not have to wait for its own server. */
    if (args->cleanup_wait_ms != 0) {
        return !cancellation_is_presumed(cancellation, signo);
    }
    return args->once_per_ms != 0 || args->on_success;
}

static struct descendants_steps cancellation_select_steps(const struct cancellation *cancellation,
                                                          int signo)
{
    return (struct descendants_steps){
        .scope = child_scope(cancellation->child),
        .session = cancellation->session,
        .group = cancellation->child->pid,
        .signo = signo,
        .has_reached_group =
            signals_is_for_job(signo) && sigismember(&cancellation->received, signo) == 1,
        /* `pkill rlock` also reaches the keeper, but the parent forwards that signal. */
        .has_reached_all = sigismember(&cancellation->broadcast, signo) == 1 &&
                           sigismember(&cancellation->forwarded, signo) != 1,
        .spares_nohup = cancellation->args->cleanup_wait_ms != 0 ||
                        cancellation_is_presumed(cancellation, signo),
    };
}

void cancellation_spare_servers(const struct cancellation *cancellation)
{
    int signo = cancellation_find_signal(cancellation);
    if (cancellation->args->cleanup_wait_ms == 0 ||
        !cancellation_awaits_steps(cancellation, signo)) {
        return;
    }
    struct descendants_steps steps = cancellation_select_steps(cancellation, signo);
    descendants_spare_servers(&steps);
}

int64_t cancellation_due_at_ms(const struct cancellation *cancellation, int64_t ended_at_ms)
{
    int64_t wait_ms = cancellation->args->cleanup_wait_ms;
    return cancellation->has_steps && wait_ms != 0 ? ended_at_ms + wait_ms : CLOCK_NEVER_MS;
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

void cancellation_check_steps(struct cancellation *cancellation, int64_t ended_at_ms)
{
    const struct args *args = cancellation->args;
    int signo = cancellation_find_signal(cancellation);
    if (!cancellation_awaits_steps(cancellation, signo)) {
        return;
    }
    struct descendants_steps steps = cancellation_select_steps(cancellation, signo);
    /* After INT, parallel steps look like servers behind `&`. A limited wait suits both. */
    steps.includes_shielded = args->cleanup_wait_ms != 0;
    pid_t pid = descendants_find_step(&steps);
    cancellation->has_steps = pid > 0;
    if (clock_now_ms() >= cancellation_due_at_ms(cancellation, ended_at_ms)) {
        cancellation_give_up(cancellation, pid);
        return;
    }
    /* This waits, because a step that has received the signal after all might be cleaning up. */
    if (args->cleanup_wait_ms == 0 && !cancellation->has_terminated_steps &&
        clock_now_ms() >= ended_at_ms + args->kill_after_ms) {
        descendants_terminate_unaware_steps(&steps);
        cancellation->has_terminated_steps = true;
    }
    if (pid > 0 && !args->is_quiet && !cancellation->has_named_step &&
        clock_now_ms() >= ended_at_ms + CANCELLATION_QUIET_MS) {
        text_warn("\"%s\" stays locked while pid %d of the cancelled job runs; to %s, send SIGTERM "
                  "to rlock, or press Ctrl-C",
                  args->operand, (int)pid,
                  args->cleanup_wait_ms != 0 ? "end the wait" : "terminate it");
        cancellation->has_named_step = true;
    }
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
