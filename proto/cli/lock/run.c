/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock run`: runs a command while the lock is held, and holds the lock until all of the command
 * has ended. It waits for the lock as a single process. The rest is the keeper's part; see parent.h
 * for the other two processes, and run_end.h for when the command is terminated.
 *
 * The parent ends with the command, or with the last step of a cancelled job (cancellation.h).
 * Processes that the command has left in the background go on, with the keeper and the lock. Agents
 * (agents.h) go on without the lock.
 *
 * With --once-per and without -o, the processes that stay in the command's session are background
 * work: they keep the lock, and the parent waits for them. The others are servers, which go on
 * without the lock.
 */

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/lock/cancellation.h"
#include "proto/cli/lock/further_keys.h"
#include "proto/cli/lock/leftover.h"
#include "proto/cli/lock/lock_holder.h"
#include "proto/cli/lock/max_hold.h"
#include "proto/cli/lock/run_end.h"
#include "proto/cli/process/agents.h"
#include "proto/cli/process/child.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/nested.h"
#include "proto/cli/process/parent.h"
#include "proto/cli/process/proc.h"
#include "proto/cli/process/terminal.h"
#include "proto/cli/query/daemon_info.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

/* Background processes of most commands end at once, so the parent waits for them this long. */
enum { RUN_LINGER_MS = 100 };
/* How long the parent waits for a daemon that restarts, before it leaves the lock to the keeper. If
 * the daemon is down for longer, or crashes just as the command ends, the background processes can
 * lose the lock. The keeper then terminates them when it has reconnected. */
enum { RUN_RESTART_MS = 3000 };
/* A background process can change its program without a signal to the keeper. So the keeper looks
 * at these processes again after a time that doubles up to this limit. */
enum { RUN_LOOK_MS_MAX = 5000 };
/* A shorter wait for background work is not reported: a server needs time to leave the session. */
enum { RUN_QUIET_WORK_MS = 1000 };
/* How long the keeper waits for RUN_PIPE_ALL_TYPED, which a stopped parent does not send. */
enum { RUN_TYPED_MS_MAX = 2000 };

struct run {
    struct lock_holder holder;
    struct parent parent;
    struct child child;
    struct run_end end;
    struct max_hold max_hold;
    struct cancellation cancellation;
    int64_t typed_by_ms;   /* the end of the wait for RUN_PIPE_ALL_TYPED; or CLOCK_NEVER_MS */
    int64_t ended_at_ms;   /* when the command ended; or CLOCK_NEVER_MS */
    bool has_leftovers;    /* the command has ended, but other processes of the job still run */
    pid_t named_pid;       /* the one of them that the last look has reported; 0: none */
    bool has_work;         /* some of them are background work */
    bool has_awaited_work; /* the command has ended uncancelled, and has left background work */
    bool has_named_work;   /* the wait for that work has been reported */
    int64_t look_at_ms;    /* when to look at these processes again */
    bool is_released;      /* the parent was told to end */
    bool has_left_output;  /* the keeper has closed all standard descriptors */
    bool must_continue;    /* the command was stopped, and is to go on */
};

/* --- steps and background work ---------------------------------------------------------------- */

/* No shell can continue a process that the command has left behind. When the keeper has left the
 * terminal's session, their groups are orphaned, as under flock(1): they get EIO from the terminal
 * instead of a stop. One that is stopped already would keep the lock for ever. */
static void run_leave_terminal(const struct run *run)
{
    if (run->parent.pipe.gate_fd >= 0 && setsid() > 0) {
        child_end(&run->child, SIGCONT);
    }
}

/* Whether rlock waits for processes that the command has left behind. */
static bool run_awaits_leftovers(const struct run *run)
{
    return run->cancellation.has_steps || run->has_work;
}

/* The job is healthy, so the report is not for cron, which would mail it after every run. */
static void run_report_work(struct run *run)
{
    bool has_reader = run->holder.args->is_verbose || text_warns_to_terminal_or_journal();
    if (has_reader && !run->has_named_work &&
        clock_now_ms() >= run->ended_at_ms + RUN_QUIET_WORK_MS) {
        leftover_warn(&run->holder, run->named_pid);
        run->has_named_work = true;
    }
}

/* For a command that has left processes behind. */
static void run_check_steps(struct run *run)
{
    cancellation_check_steps(&run->cancellation);
    if (run->ended_at_ms == CLOCK_NEVER_MS) {
        return; /* a typed key might be in flight */
    }
    if (run_awaits_leftovers(run)) {
        run_leave_terminal(run);
    }
    if (run->has_work && !cancellation_awaits_steps(&run->cancellation)) {
        run->has_awaited_work = true;
        run_report_work(run);
    }
    if (cancellation_is_insistent(&run->cancellation)) {
        run->end.insisted_at_ms = clock_earlier(run->end.insisted_at_ms, clock_now_ms());
    }
}

/* --- what the command and the parent do ------------------------------------------------------- */

/* Finds out whether the command, which has ended, has left processes of the job behind. */
static void run_look_at_leftovers(struct run *run)
{
    enum descendants_scope scope = child_scope(&run->child);
    int64_t now_ms = clock_now_ms();
    /* A server can leave many orphans, and each of them sends SIGCHLD. */
    if (now_ms < run->look_at_ms && proc_parent(run->named_pid) == getpid()) {
        return;
    }
    int64_t pause_ms = clock_later(now_ms - run->ended_at_ms, RUN_LINGER_MS / 2);
    run->look_at_ms = now_ms + clock_earlier(pause_ms, RUN_LOOK_MS_MAX);
    run->has_leftovers = run->child.has_heirs && !descendants_are_spared(scope);
    if (run->has_leftovers && run->holder.args->awaits_session) {
        run->named_pid = descendants_find_in_session(scope, run->cancellation.session);
    } else {
        run->named_pid = run->has_leftovers && run->is_released ? descendants_find_child(scope) : 0;
    }
    run->has_work = run->holder.args->awaits_session && run->named_pid > 0;
    if (run->named_pid > 0) {
        leftover_report(&run->holder, run->named_pid);
    }
}

/* The command has ended, and all signals that it has received are known. */
static void run_note_end(struct run *run)
{
    run->ended_at_ms = clock_now_ms();
    run->typed_by_ms = CLOCK_NEVER_MS;
    cancellation_note_end(&run->cancellation);
}

static void run_look_at_child(struct run *run)
{
    bool had_ended = run->child.has_ended;
    if (child_look(&run->child)) {
        run_pipe_say(&run->parent.pipe, RUN_PIPE_STOPPED, run->child.stop_signo);
    }
    if (!run->child.has_ended) {
        return;
    }
    if (!had_ended) {
        child_explain_failed_start(&run->child, run->holder.args->rest);
    }
    if (!had_ended && run->parent.pipe.gate_fd >= 0) {
        /* A typed key might be in flight. */
        run_pipe_say(&run->parent.pipe, RUN_PIPE_EXITED, child_exit_status(&run->child));
        run->typed_by_ms = clock_now_ms() + RUN_TYPED_MS_MAX;
    } else if (!had_ended) {
        run_note_end(run);
    }
    run_look_at_leftovers(run);
}

static void run_settle_end(struct run *run)
{
    enum run_end_cause cause = run->end.cause;
    run_end_settle(&run->end);
    if (run->end.cause != cause) {
        run->look_at_ms = 0; /* only spared servers might be left, and then no SIGCHLD comes */
    }
}

/* Continues the stopped command; if the lock was lost meanwhile, it gets TERM first. */
static void run_continue(struct run *run)
{
    run_end_confirm_lock(&run->end);
    run_settle_end(run);
    child_signal(&run->child, SIGCONT);
    run->must_continue = false;
}

/* The parent has ended, as it was told to, or because it was killed. A daemon that starts releases
 * the locks of processes that have ended, so the keeper becomes the holder. */
static void run_lose_parent(struct run *run)
{
    if (!run->is_released) {
        run->end.parent_killed_at_ms = clock_now_ms();
        run->end.has_no_holder = lock_holder_is_away(&run->holder);
    }
    /* This call uses the old connection. On a new one, it would wait for the reply to `hello`, and
     * the unlock could overtake it. */
    if (link_is_open(&run->holder.link) && !run->is_released && !run->child.has_ended) {
        job_report_killed(&run->holder.job, &run->holder.link, run->holder.lock);
    }
    if (link_is_open(&run->holder.link)) {
        (void)!rlock_inherit(run->holder.link.client); /* if this fails, the old connection stays */
    }
}

/* Whether a signal would interrupt the job. Without -o, background processes are part of it. */
static bool run_is_working(const struct run *run)
{
    if (!run->child.has_ended) {
        return true;
    }
    return run->has_leftovers && (!run->holder.args->lets_go || run->has_work ||
                                  cancellation_awaits_steps(&run->cancellation));
}

static void run_forward(struct run *run, int signo)
{
    if (!run_is_working(run)) {
        return;
    }
    /* Once rlock terminates the job, a process that loses its parent must not become a server. */
    if (signo != SIGWINCH && run->end.cause == RUN_END_NONE) {
        cancellation_spare_servers(&run->cancellation);
    }
    if (!run->child.has_ended) {
        child_forward(&run->child, signo);
        cancellation_note(&run->cancellation, signo, CANCELLATION_FORWARDED);
    } else {
        cancellation_forward(&run->cancellation, signo);
    }
}

/* Sends HUP and CONT, as the kernel does for a stopped group that is orphaned. When the keeper has
 * left the session, the command's group is orphaned, too: if it survives, it gets EIO from the
 * terminal instead of another stop. setsid() succeeds only once. */
static void run_orphan(struct run *run)
{
    if (!run->child.has_ended && setsid() > 0) {
        run_forward(run, SIGHUP);
        run->must_continue = true;
    }
}

static void run_take_signal(struct run *run, int signo)
{
    if (signo == SIGKILL) {
        run_lose_parent(run);
    } else if (signo == SIGCONT) {
        run->must_continue = !run->child.has_ended;
    } else if (signo == RUN_PIPE_ALL_TYPED) {
        run_note_end(run);
    } else if (signo == RUN_PIPE_ORPHANED) {
        run_orphan(run);
    } else if (signo > RUN_PIPE_TYPED) {
        cancellation_note(&run->cancellation, signo - RUN_PIPE_TYPED, CANCELLATION_FORWARDED);
    } else {
        run_forward(run, signo);
    }
}

static void run_take_signals(struct run *run)
{
    struct signals *signals = &run->holder.signals;
    int signo;
    bool is_sent;
    bool was_working = run_is_working(run); /* a signal can be read after the end it has caused */
    while ((signo = signals_read(signals->own_fd, &is_sent)) != 0) {
        if (signo == SIGCHLD) {
            run_look_at_child(run);
            continue;
        }
        if (run->is_released) { /* before that, the parent passes them on */
            run_forward(run, signo);
        } else if (was_working) {
            cancellation_note(&run->cancellation, signo, CANCELLATION_BROADCAST);
        }
    }
    while ((signo = signals_next(signals)) != 0) {
        run_take_signal(run, signo);
    }
}

/* When the parent ends, although processes that the command has left behind still run. */
static int64_t run_release_parent_at_ms(const struct run *run)
{
    if (run->is_released) {
        return CLOCK_NEVER_MS;
    }
    /* Processes that cannot be killed keep the lock, but must not block the caller. */
    if (run->end.cause == RUN_END_CANCEL && run_end_has_failed(&run->end)) {
        return run->ended_at_ms;
    }
    /* The parent waits for terminated processes, so that the lock is free when rlock exits. */
    if (run->end.cause != RUN_END_NONE || run->end.insisted_at_ms != CLOCK_NEVER_MS) {
        return CLOCK_NEVER_MS;
    }
    /* The end of rlock can make systemd or a container runtime kill these processes. */
    if (run_awaits_leftovers(run)) {
        return CLOCK_NEVER_MS;
    }
    /* The next daemon releases the lock if the parent ends before the keeper has reconnected. */
    if (run->holder.link.state == LINK_AWAY) {
        return run->ended_at_ms + RUN_RESTART_MS;
    }
    return run->ended_at_ms + RUN_LINGER_MS;
}

/* For processes that have survived SIGKILL, which without /proc might not have reached them. */
static void run_explain_survivors(const struct run *run)
{
    if (run->has_leftovers && run_end_has_failed(&run->end) && !proc_is_usable()) {
        text_warn("processes of the command are still running: without /proc, rlock can only "
                  "signal the command's process group");
    }
}

/* Lets go of the output, so that programs that read it do not wait for the keeper. Standard error
 * stays open while warnings are queued for it. */
static void run_leave_output(struct run *run)
{
    int64_t due_at_ms =
        clock_earlier(run_end_due_at_ms(&run->end), max_hold_due_at_ms(&run->max_hold));
    int64_t max_ms = run->is_released ? 0 : due_at_ms - clock_now_ms(); /* only the parent waits */
    run->has_left_output = text_flush_warnings(max_ms);
    child_leave_standard_fds(run->has_left_output ? STDERR_FILENO : STDOUT_FILENO);
}

/* The parent ends with the command. */
static void run_release_parent(struct run *run)
{
    run_leave_terminal(run);
    pid_t pid = descendants_find_child(child_scope(&run->child));
    if (pid > 0) {
        leftover_warn(&run->holder, pid);
        leftover_report(&run->holder, pid);
    }
    run_explain_survivors(run);
    run_leave_output(run);
    run_pipe_say(&run->parent.pipe, RUN_PIPE_LEAVES, child_exit_status(&run->child));
    run->is_released = true;
}

/* --- from the beginning to the end ------------------------------------------------------------ */

/* Sets the environment variables that describe the lock. False: no memory. */
static bool run_set_environment(const struct lock_holder *holder)
{
    enum { FENCE_MAX = 24 };
    char fences[(ARGS_MORE_KEYS_MAX + 1) * FENCE_MAX], *at = fences;
    int64_t tokens[ARGS_MORE_KEYS_MAX + 1];
    const char *key;
    if (holder->state == HOLDER_NESTED) {
        return true; /* the outer rlock has set the variables */
    }
    for (size_t i = 0; (key = args_key(holder->args, i)) != NULL; i++) {
        tokens[i] = lock_holder_fence_of(holder, key);
        at += snprintf(at, FENCE_MAX, "%s%lld", i > 0 ? " " : "", (long long)tokens[i]);
    }
    if (!nested_tell(holder->args, tokens) || setenv("RLOCK_KEY", holder->args->operand, 1) != 0 ||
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
    /* A typed Ctrl-C decides whether the run is a success. */
    if (run->typed_by_ms != CLOCK_NEVER_MS && run->end.cause == RUN_END_NONE) {
        return false;
    }
    if (!run->child.has_ended || !run->has_leftovers) {
        return run->child.has_ended;
    }
    if (run->end.cause == RUN_END_NONE) {
        return holder->args->lets_go && !run_awaits_leftovers(run);
    }
    return run_end_has_failed(&run->end) &&
           (holder->state == HOLDER_LOST || clock_now_ms() >= holder->valid_until_ms);
}

static int64_t run_wake_at_ms(const struct run *run)
{
    int64_t at_ms = clock_earlier(run_end_due_at_ms(&run->end), run_release_parent_at_ms(run));
    if (run->has_leftovers) {
        at_ms = clock_earlier(at_ms, run->look_at_ms);
    }
    if (run->end.cause == RUN_END_NONE) {
        at_ms = clock_earlier(at_ms, cancellation_due_at_ms(&run->cancellation));
    }
    at_ms = clock_earlier(at_ms, run->typed_by_ms);
    return clock_earlier(at_ms, max_hold_due_at_ms(&run->max_hold));
}

static void run_turn(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    struct pollfd signals[] = {{.fd = holder->signals.fd, .events = POLLIN},
                               {.fd = holder->signals.own_fd, .events = POLLIN}};
    bool was_connected = link_is_open(&holder->link);
    lock_holder_turn(holder, run_wake_at_ms(run), signals, 2);
    if (was_connected && !link_is_open(&holder->link) && holder->state != HOLDER_LOST) {
        text_warn("%s is at risk: the daemon has gone, so the lease is not renewed",
                  holder->args->operand);
    }
    if (holder->has_returned) {
        int fd = rlock_share(holder->link.client);
        if (fd >= 0) {
            run_pipe_entrust(&run->parent.pipe, fd);
        }
        holder->has_returned = false;
        run->look_at_ms = 0; /* a new daemon needs the report again */
    }
    run_take_signals(run);
    if (run->has_leftovers && clock_now_ms() >= run->look_at_ms) {
        run_look_at_child(run);
    }
    if (clock_now_ms() >= run->typed_by_ms) {
        run_note_end(run);
    }
    if (run->has_leftovers && run->end.cause == RUN_END_NONE) {
        run_check_steps(run);
    }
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
            char name[SIGNALS_NAME_CAP];
            text_warn("sending %s to the command because other processes wait for \"%s\" (--yield)",
                      signals_name(args->yield_signo, name), args->operand);
        }
        child_signal(&run->child, args->yield_signo);
        cancellation_note(&run->cancellation, args->yield_signo, CANCELLATION_YIELDED);
    }
}

/* Runs the command until it ends. Returns its status, or EX_TEMPFAIL. */
static int run_child(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    run->end = run_end_begin(holder, &run->child, &run->cancellation);
    run->max_hold = max_hold_begin(holder);
    run->cancellation = cancellation_begin(holder->args, &run->child);
    run->ended_at_ms = run->typed_by_ms = CLOCK_NEVER_MS;
    if (!run_set_environment(holder) ||
        !child_spawn(&run->child, holder->args->rest, &holder->signals, &run->parent.pipe)) {
        text_warn("cannot start the command: %s", strerror(errno));
        return EX_OSERR;
    }
    if (!proc_is_usable()) {
        descendants_set_group(run->child.pid);
        run_pipe_name_group(&run->parent.pipe, run->child.pid);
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
        max_hold_settle(&run->max_hold, holder);
        run_settle_end(run);
        if (clock_now_ms() >= run_release_parent_at_ms(run)) {
            run_release_parent(run);
        } else if (run->is_released && !run->has_left_output) {
            run_leave_output(run);
        }
    }
    if (run->end.cause == RUN_END_NONE || run->end.cause == RUN_END_CANCEL) {
        return child_exit_status(&run->child);
    }
    run_explain_survivors(run);
    return EX_TEMPFAIL;
}

/* Releases the lock for --on-success, and waits for an absent daemon. Warns if the release was not
 * confirmed, because the job might then run again. Returns the exit status. */
static int run_give_back_after_success(struct lock_holder *holder)
{
    const char *reason = "the daemon does not reply";
    if (lock_holder_give_back_with_cooldown(holder) != 0) {
        return EX_TEMPFAIL;
    }
    if (holder->state == HOLDER_NESTED || holder->is_released) {
        return EXIT_SUCCESS;
    }
    if (holder->failure.code != 0) {
        reason = holder->failure.message;
    }
    text_warn("the command has succeeded, but \"%s\" might not stay locked for %s: %s",
              holder->args->operand, holder->args->once_per_ms != 0 ? "--once-per" : "--at-least",
              reason);
    return EXIT_SUCCESS;
}

/* The status for the history and the metrics. Only a job that has ended by itself can look like
 * a success. After a loss, the history has the daemon's reason instead. */
static int run_recorded_status(const struct run *run)
{
    int status = child_exit_status(&run->child);
    bool hides_failure = run->end.cause == RUN_END_PARENT && status == EXIT_SUCCESS;
    bool is_terminated = run->end.cause == RUN_END_RISK || run->end.cause == RUN_END_LOSS;
    if (is_terminated || hides_failure) {
        return EX_TEMPFAIL;
    }
    int signo = cancellation_find_signal(&run->cancellation);
    return status == EXIT_SUCCESS && signo != 0 ? 128 + signo : status;
}

/* Call this when the command has ended, or will never start. */
static void run_report_stop(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    if (holder->state == HOLDER_LOST && !run->has_leftovers) {
        job_report_stopped(&holder->job, &holder->link, holder->lock);
    }
}

/* Runs the keeper until it ends. Returns the exit status, for the parent if that still runs. */
static int run_keep(struct run *run)
{
    struct lock_holder *holder = &run->holder;
    int status = run_child(run);
    /* The command's 0 says nothing about work that was cancelled after the command's end. */
    if (status == EXIT_SUCCESS && run->has_awaited_work) {
        status = run_recorded_status(run);
    }
    run_pipe_entrust(&run->parent.pipe, -1); /* the guard ends while the lock is given back */
    if (run->child.has_ended) {
        lock_holder_set_exit_status(holder, run_recorded_status(run));
    }
    if (run->child.has_ended && holder->state == HOLDER_HELD) {
        job_report_keep_result(&holder->job, holder->lock, holder->granted_at_ms,
                               run_recorded_status(run));
    }
    run_report_stop(run); /* before the release begins the cooldown */
    /* A lock that could not be renewed in time cannot be released in time either, so rlock does not
     * wait for the reply. */
    if (run->end.cause == RUN_END_RISK && holder->state == HOLDER_HELD) {
        lock_holder_start_unlock(holder);
        return status;
    }
    if (status == EXIT_SUCCESS && run_recorded_status(run) != EXIT_SUCCESS) {
        cancellation_explain(&run->cancellation);
    } else if (status == EXIT_SUCCESS && holder->args->on_success) {
        return run_give_back_after_success(holder);
    }
    return lock_holder_give_back(holder) != 0 ? EX_TEMPFAIL : status;
}

/* Acquires the lock, whose keys are then in `args`. False: the command must not run, and
 * *ret_status is set. */
static bool run_acquire(struct lock_holder *holder, struct args *args, int *ret_status)
{
    if (!lock_holder_open(holder, args, ret_status) || !further_keys_acquire(holder, ret_status)) {
        return false;
    }
    if (args->any != NULL && !pool_set_environment(&holder->acquire.pool, args)) {
        text_warn("cannot set RLOCK_SLOT: %s", strerror(errno));
        *ret_status = EX_OSERR;
        return false;
    }
    if (holder->is_note_hidden) {
        daemon_info_warn_of_note();
    }
    /* These lines should precede the command's output. That must not use up the lease. */
    (void)text_flush_warnings(holder->sound_until_ms - clock_now_ms());
    return true;
}

/* Ends the keeper after the release, and lets the parent exit with the status. The keeper stays
 * behind to write its warnings if standard error is blocked, and to deliver the result of a
 * recorded job if the daemon is down, so that the caller need not wait for either. */
static int run_end_keeper(struct run *run, int status)
{
    run_report_stop(run); /* the lock might have been lost while the unlock was in flight */
    bool is_written = text_flush_warnings(INT64_MAX);
    bool has_result = job_report_has_result(&run->holder.job) && !run->holder.is_released &&
                      run->holder.state != HOLDER_LOST;
    run_pipe_say(&run->parent.pipe, is_written && !has_result ? RUN_PIPE_ENDS : RUN_PIPE_LEAVES,
                 status);
    lock_holder_close(&run->holder);
    if (!is_written) {
        child_leave_standard_fds(/* last_fd= */ STDOUT_FILENO);
        lock_holder_finish_warnings(&run->holder);
    }
    if (has_result) {
        child_leave_standard_fds(/* last_fd= */ STDERR_FILENO);
        signals_restore(&run->holder.signals);
        job_report_deliver(&run->holder.job, run->holder.valid_until_ms,
                           /* is_cancelled= */ cancellation_find_signal(&run->cancellation) != 0);
    }
    return status;
}

/* Checks this host for --once-per, before the lock uses up the period. Returns 0, or an exit status
 * after a message. */
static int run_check_host(const struct args *args)
{
    if (period_lacks_zone(args->once_per_ms)) {
        text_warn("the time zone TZ=%s is not installed, so --once-per counts in UTC; correct the "
                  "name, or install tzdata",
                  getenv("TZ"));
    }
    int status = child_check_program(args->rest, /* is_shell= */ args->rest == args->rest_room);
    if (status != 0) {
        job_report_failed_start(args, status);
    }
    return status;
}

int run_command(const struct args *args)
{
    static struct run run; /* never closed in the parent: the keeper uses its connection */
    struct args wanted = *args;
    int status = args->once_per_ms != 0 ? run_check_host(args) : 0;
    if (status != 0) {
        return status;
    }
    if (run_acquire(&run.holder, &wanted, &status)) {
        if (run.holder.state == HOLDER_NESTED && args->max_hold_ms == 0) {
            child_become(args->rest, &run.holder.signals); /* the outer rlock supervises it */
        }
        text_queue_warnings(); /* also for the time limit of a nested command */
        run.parent.scope =
            agents_is_program(args->rest[0]) ? DESCENDANTS_ALL : DESCENDANTS_WITHOUT_AGENTS;
        int side = parent_fork(&run.parent, &run.holder.signals);
        if (side > 0) {
            return parent_wait(&run.parent, &run.holder.signals);
        }
        if (side == 0) {
            return run_end_keeper(&run, run_keep(&run));
        }
        status = EX_OSERR;
    }
    run_report_stop(&run);
    lock_holder_close(&run.holder);
    lock_holder_finish_warnings(&run.holder);
    if (run.holder.signals.is_interrupted) { /* while rlock waited for the lock */
        terminal_end_interrupted(status);
    }
    return status;
}
