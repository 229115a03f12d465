/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/cancellation.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"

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
        .is_presumed = WIFEXITED(cancellation->child->status) &&
                       sigismember(&cancellation->received, signo) != 1,
    };
}

void cancellation_check_steps(struct cancellation *cancellation, int64_t ended_at_ms)
{
    const struct args *args = cancellation->args;
    int signo = cancellation_find_signal(cancellation);
    if (signo == 0 || !args->lets_go || (args->once_per_ms == 0 && !args->on_success)) {
        return;
    }
    struct descendants_steps steps = cancellation_select_steps(cancellation, signo);
    pid_t pid = descendants_find_step(&steps);
    cancellation->has_steps = pid > 0;
    /* This waits, because a step that has received the signal after all might be cleaning up. */
    if (!cancellation->has_terminated_steps &&
        clock_now_ms() >= ended_at_ms + args->kill_after_ms) {
        descendants_terminate_unaware_steps(&steps);
        cancellation->has_terminated_steps = true;
    }
    if (pid > 0 && !args->is_quiet && !cancellation->has_named_step &&
        clock_now_ms() >= ended_at_ms + CANCELLATION_QUIET_MS) {
        text_warn("\"%s\" stays locked while pid %d of the cancelled job runs; to terminate it, "
                  "send SIGTERM to rlock, or press Ctrl-C",
                  args->operand, (int)pid);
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
