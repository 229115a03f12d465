/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock run`: runs a command while the lock is held, and holds the lock until all of the command
 * has ended. It waits for the lock as a single process. The rest is the keeper's part; see parent.h
 * for the other two processes.
 *
 *     sent_at    60%         70%                       lost_at   valid_until
 *        |--------|-----------|----------------------------|---|---> ttl is over
 *               at_risk     TERM                        KILL
 *
 * These instants are counted back from `valid_until`, up to which the daemon has vouched for the
 * lock, in parts of the span that ends there (lock_holder.h). The command gets TERM only if the
 * daemon has called the lock at risk or does not answer; the cause does not matter. It gets TERM at
 * once if the daemon says that the lock is lost, and if the parent has ended. If the lock is safe
 * again in time, the remaining steps are not taken.
 *
 * The parent ends with the command. Processes that the command has left in the background go on,
 * with the keeper and the lock.
 */

#include "proto/cli/child.h"
#include "proto/cli/clock.h"
#include "proto/cli/commands.h"
#include "proto/cli/descendants.h"
#include "proto/cli/lock_holder.h"
#include "proto/cli/nested.h"
#include "proto/cli/parent.h"
#include "proto/cli/text.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    /* counted back from valid_until, which is 1% before the end of the span: at 70% */
    RUN_TERM_LEAD_PERCENT = 29,
    RUN_KILL_LEAD_MS_MIN = 20,
    RUN_PATIENCE_MS_MAX = 1000, /* for the daemon's reply, during which nothing else is handled */
    /* Background processes of most commands end at once, so the parent waits for them this long. */
    RUN_LINGER_MS = 100,
    RUN_AGAIN_MS = 10,   /* between rounds of KILL, for newly started processes */
    RUN_DEATH_MS = 1000, /* a process that cannot be killed is waited for no longer */
};

struct run {
    struct lock_holder holder;
    struct parent parent;
    struct child child;
    int64_t gone_at_ms;   /* when the parent was killed; 0: it was not. The next two likewise: */
    int64_t ended_at_ms;  /* the command has ended */
    int64_t killed_at_ms; /* KILL was sent */
    bool is_terminated;   /* TERM was sent */
    bool is_released;     /* the parent was told to end */
    bool must_continue;   /* the command was stopped, and is to go on */
};

/* --- when the lock or the parent ends --------------------------------------------------------- */

static int64_t run_term_at_ms(const struct run *run)
{
    const struct lock_holder *holder = &run->holder;
    if (run->gone_at_ms != 0) {
        return run->gone_at_ms;
    }
    if (holder->state == HOLDER_LOST) {
        return holder->lost_at_ms;
    }
    int64_t at_ms = holder->valid_until_ms - holder->span_ms * RUN_TERM_LEAD_PERCENT / 100;
    return lock_holder_is_at_risk(holder) ? at_ms : clock_later(at_ms, holder->sound_until_ms);
}

/* How long before valid_until KILL is sent: the kernel needs time to end the processes. */
static int64_t run_kill_lead_ms(const struct lock_holder *holder)
{
    return clock_later(holder->span_ms / 100, RUN_KILL_LEAD_MS_MIN);
}

/* How long to wait for the daemon's reply before TERM or KILL. A stopped command does no harm
 * meanwhile. */
static int64_t run_patience_ms(const struct run *run)
{
    return run->child.is_stopped
               ? RUN_PATIENCE_MS_MAX
               : clock_earlier(run_kill_lead_ms(&run->holder) / 2, RUN_PATIENCE_MS_MAX);
}

static int64_t run_kill_at_ms(const struct run *run)
{
    const struct lock_holder *holder = &run->holder;
    int64_t at_ms = holder->valid_until_ms - run_kill_lead_ms(holder);
    if (holder->state == HOLDER_LOST) {
        int64_t grace_at_ms = holder->lost_at_ms + holder->args->kill_after_ms;
        /* After an early loss others may have the key already, so only kill_after_ms counts. */
        at_ms = holder->is_lost_early ? grace_at_ms : clock_earlier(grace_at_ms, at_ms);
    }
    return run->gone_at_ms != 0
               ? clock_earlier(at_ms, run->gone_at_ms + holder->args->kill_after_ms)
               : at_ms;
}

static int64_t run_act_at_ms(const struct run *run)
{
    if (run->killed_at_ms != 0) {
        return run->killed_at_ms + RUN_AGAIN_MS;
    }
    int64_t kill_at_ms = run_kill_at_ms(run);
    return run->is_terminated ? kill_at_ms : clock_earlier(run_term_at_ms(run), kill_at_ms);
}

static const char *run_why(const struct run *run)
{
    return run->gone_at_ms != 0               ? "is no longer wanted, since rlock was killed"
           : run->holder.state == HOLDER_LOST ? "is lost"
                                              : "was not renewed in time";
}

static void run_kill(struct run *run, int64_t now_ms)
{
    if (run->killed_at_ms == 0) {
        text_warn("killed the command, which had not ended in time for %s",
                  run->holder.args->operand);
        run->killed_at_ms = now_ms;
    }
    child_end(&run->child, SIGKILL);
}

/* Sends TERM or KILL if it is time for that. */
static void run_settle(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    if (clock_now_ms() < run_act_at_ms(run)) {
        return;
    }
    if (run->gone_at_ms == 0 && run->killed_at_ms == 0) {
        lock_holder_ask(holder, run_patience_ms(run));
    }
    int64_t now_ms = clock_now_ms();
    if (now_ms < run_act_at_ms(run)) {
        return;
    }
    if (now_ms >= run_kill_at_ms(run)) {
        run_kill(run, now_ms);
    } else {
        child_end(&run->child, SIGTERM);
        text_warn("told the command to end: %s %s", holder->args->operand, run_why(run));
    }
    run->is_terminated = true;
}

/* Continues the stopped command; if the lock was lost meanwhile, it gets TERM first. */
static void run_continue(struct run *run)
{
    lock_holder_ask(&run->holder, run_patience_ms(run));
    run_settle(run);
    child_signal(&run->child, SIGCONT);
    run->must_continue = false;
}

/* --- what the command and the parent do ------------------------------------------------------- */

static void run_look_at_child(struct run *run)
{
    if (child_look(&run->child)) {
        run_pipe_say(&run->parent.pipe, RUN_PIPE_STOPPED, run->child.stop_signo);
    }
    if (run->child.has_ended && run->ended_at_ms == 0) {
        run->ended_at_ms = clock_now_ms();
    }
}

/* The parent has ended, as it was told to, or because it was killed. */
static void run_lose_parent(struct run *run)
{
    if (!run->is_released) {
        run->gone_at_ms = clock_now_ms();
    } else if (run->holder.is_connected) {
        (void)!rlock_inherit(run->holder.client); /* if this fails, the old connection stays */
    }
}

static void run_take_signal(struct run *run, int signo)
{
    if (signo == SIGKILL) {
        run_lose_parent(run);
    } else if (signo == SIGCONT) {
        run->must_continue = !run->child.has_ended;
    } else if (run->child.has_ended) {
        child_end(&run->child, signo);
    } else {
        child_signal(&run->child, signo);
    }
}

static void run_take_signals(struct run *run)
{
    struct signals *signals = &run->holder.signals;
    int signo;
    bool is_sent;
    while ((signo = signals_read(signals->own_fd, &is_sent)) != 0) {
        if (signo == SIGCHLD) {
            run_look_at_child(run);
        } else if (run->is_released) { /* before that, the parent passes them on */
            child_end(&run->child, signo);
        }
    }
    while ((signo = signals_next(signals)) != 0) {
        run_take_signal(run, signo);
    }
}

/* Names a background process that keeps the lock, which people who start a service in this way do
 * not expect. */
static void run_say_who_is_left(const struct run *run)
{
    const struct args *args = run->holder.args;
    char command[DESCENDANTS_COMMAND_CAP];
    pid_t pid = descendants_find_child(command);
    if (pid > 0 && !args->is_quiet) {
        text_warn("%s stays locked as long as pid %d runs, which the command has left behind: %s "
                  "(with -o it would be free now)",
                  args->operand, (int)pid, command);
    }
}

/* The parent ends with the command. The keeper lets go of the output, so that programs that read it
 * do not wait for the keeper. */
static void run_release_parent(struct run *run)
{
    run_say_who_is_left(run);
    run_pipe_say(&run->parent.pipe, RUN_PIPE_LEAVES, child_exit_status(&run->child));
    run->is_released = true;
    child_leave_standard_fds();
}

/* --- from the beginning to the end ------------------------------------------------------------ */

/* Sets the environment variables that describe the lock. False: no memory. */
static bool run_set_environment(const struct lock_holder *holder)
{
    enum { FENCE_MAX = 24 };
    char fences[(ARGS_MORE_KEYS_MAX + 1) * FENCE_MAX], *at = fences;
    const char *key;
    for (size_t i = 0; (key = args_key(holder->args, i)) != NULL; i++) {
        at += snprintf(at, FENCE_MAX, "%s%lld", i > 0 ? " " : "",
                       (long long)rlock_fence_of(holder->lock, key));
    }
    if (!nested_tell(holder->args, holder->lock) ||
        setenv("RLOCK_KEY", holder->args->operand, 1) != 0 ||
        setenv("RLOCK_FENCES", fences, 1) != 0) {
        return false;
    }
    fences[strcspn(fences, " ")] = '\0';
    return setenv("RLOCK_FENCE", fences, 1) == 0;
}

/* Whether all processes of the command have ended, or those that are left no longer keep the
 * lock. */
static bool run_is_over(const struct run *run)
{
    const struct lock_holder *holder = &run->holder;
    if (!run->child.has_ended || !run->child.has_heirs) {
        return run->child.has_ended;
    }
    if (!run->is_terminated) {
        return holder->args->lets_go;
    }
    int64_t now_ms = clock_now_ms();
    return run->killed_at_ms != 0 && now_ms >= run->killed_at_ms + RUN_DEATH_MS &&
           (holder->state == HOLDER_LOST || now_ms >= holder->valid_until_ms);
}

static int64_t run_wake_at_ms(const struct run *run)
{
    bool is_lingering = run->ended_at_ms != 0 && !run->is_released && !run->is_terminated;
    int64_t at_ms = run->killed_at_ms != 0 ? clock_now_ms() + RUN_AGAIN_MS : run_act_at_ms(run);
    return is_lingering ? clock_earlier(at_ms, run->ended_at_ms + RUN_LINGER_MS) : at_ms;
}

static void run_turn(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    struct pollfd own = {.fd = holder->signals.own_fd};
    bool was_connected = holder->is_connected;
    lock_holder_turn(holder, run_wake_at_ms(run), &own);
    if (was_connected && !holder->is_connected) {
        text_warn("the daemon has gone: %s is at risk", holder->args->operand);
    }
    if (holder->has_returned) {
        int fd = rlock_share(holder->client);
        if (fd >= 0) {
            run_pipe_entrust(&run->parent.pipe, fd);
        }
        holder->has_returned = false;
    }
    run_take_signals(run);
    if (run->must_continue) {
        run_continue(run);
    }
}

/* Others have begun to wait, and the command wants to know. */
static void run_yield(struct run *run)
{
    const struct args *args = run->holder.args;
    run->holder.is_wanted = false;
    if (!run->child.has_ended && run->holder.state == HOLDER_HELD) {
        if (args->is_verbose) {
            text_warn("others wait for %s: sent signal %d to the command", args->operand,
                      args->yield_signo);
        }
        child_signal(&run->child, args->yield_signo);
    }
}

/* Runs the command until it ends. Returns its status, or EX_TEMPFAIL. */
static int run_child(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    if (!run_set_environment(holder) ||
        !child_spawn(&run->child, holder->args->rest, &holder->signals)) {
        text_warn("fork: %s", strerror(errno));
        return EX_OSERR;
    }
    child_leave_descriptors(); /* the command has its own copies */
    run_pipe_say(&run->parent.pipe, RUN_PIPE_RUNS, run->child.pid);
    while (!run_is_over(run)) {
        if (run->holder.is_wanted) {
            run_yield(run);
        }
        run_turn(run);
        if (run_is_over(run)) {
            break;
        }
        run_settle(run);
        if (run->ended_at_ms != 0 && !run->is_released && !run->is_terminated &&
            clock_now_ms() >= run->ended_at_ms + RUN_LINGER_MS) {
            run_release_parent(run);
        }
    }
    return run->is_terminated ? EX_TEMPFAIL : child_exit_status(&run->child);
}

/* Runs the keeper until it ends. Returns the exit status, for the parent if that still runs. */
static int run_keep(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    int status = run_child(run);
    run_pipe_entrust(&run->parent.pipe, -1); /* the guard ends while the lock is given back */
    if (status == EXIT_SUCCESS && holder->args->on_success) {
        rlock_rest(holder->lock, holder->args->at_least_ms);
    }
    /* A lock that could not be renewed in time cannot be released in time either. Closing the
     * connection is enough; the daemon does the rest. */
    bool is_hopeless = run->is_terminated && holder->state == HOLDER_HELD && run->gone_at_ms == 0;
    if (!is_hopeless && lock_holder_give_back(holder) != 0) {
        status = EX_TEMPFAIL;
    }
    return status;
}

int run_command(const struct args *args)
{
    static struct run run; /* never closed in the parent: the keeper uses its connection */
    struct args wanted = *args;
    int status = lock_holder_open(&run.holder, &wanted);
    bool is_wanted = status == 0 && nested_leave_out(run.holder.client, &wanted, &status);
    if (is_wanted && wanted.operand == NULL) {
        /* The outer lock is enough: this process becomes the command. */
        rlock_close(run.holder.client);
        child_become(wanted.rest, &run.holder.signals);
    }
    if (is_wanted) {
        (void)!rlock_share(run.holder.client); /* a broken connection is noticed later */
        is_wanted = lock_holder_take(&run.holder, &status);
    }
    if (is_wanted) {
        int side = parent_fork(&run.parent, &run.holder.signals);
        if (side > 0) {
            return parent_wait(&run.parent, &run.holder.signals);
        }
        status = side < 0 ? EX_OSERR : run_keep(&run);
        if (side == 0) {
            run_pipe_say(&run.parent.pipe, RUN_PIPE_ENDS, status);
        }
    }
    lock_holder_close(&run.holder);
    return status;
}
