/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The parent process of `rlock run`: starts the other two, passes on signals and waits for the
 * command's status. Also the guard, which has little to do. See parent_terminal.h for the terminal.
 *
 *     Ctrl-C, terminal lent -----> the command's group; relay --> parent --> rlock's group
 *     Ctrl-C otherwise ----------> parent --> keeper --> the command's group
 *     somebody: TERM to rlock ---> parent --> the same
 *     service manager: TERM -----> parent and guard: so the command has got it, too, and does not
 *                                  get it a second time
 */

#include "proto/cli/process/parent.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/child.h"
#include "proto/cli/process/parent_terminal.h"
#include "proto/cli/process/proc.h"

#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    PARENT_TOLD_MS = 50,       /* a service manager signals all processes within that time */
    PARENT_FOREGROUND_MS = 50, /* how often a background job looks for the foreground */
};

/* Whether the parent waits to see if this signal was sent to the guard, too. */
static bool parent_weighs(int signo)
{
    return signo != SIGCHLD && signo != SIGCONT && signo != SIGTSTP;
}

/* ---- the guard ---- */

/* Waits for the end of the keeper, and for signals. A signal that reaches the guard was sent to all
 * of rlock's processes, as a service manager does, and therefore to the command as well.
 * `keeper_fd` is the other end of the keeper's guard_fd. */
[[noreturn]] static void parent_guard(const struct parent *parent, int keeper_fd,
                                      const sigset_t *taken)
{
    int held_fd = -1, is_needed = 1;
    pid_t group = 0;
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    proc_hide("lock-guard");
    /* Programs that read the output need not wait for the guard. */
    child_leave_standard_fds(/* last_fd= */ STDERR_FILENO);
    child_leave_descriptors();
    struct pollfd fds[] = {{.fd = keeper_fd, .events = POLLIN},
                           {.fd = signalfd(-1, taken, SFD_CLOEXEC), .events = POLLIN}};
    do {
        struct signalfd_siginfo info;
        (void)poll(fds, 2, -1);
        if (fds[1].revents != 0 && read(fds[1].fd, &info, sizeof(info)) == sizeof(info) &&
            parent_weighs((int)info.ssi_signo)) {
            run_pipe_say(&parent->pipe, RUN_PIPE_TOLD, (int)info.ssi_signo);
        }
        if (fds[0].revents != 0) {
            is_needed = run_pipe_take(keeper_fd, &held_fd, &group);
        }
    } while (is_needed > 0);
    if (is_needed < 0) {
        descendants_set_group(group);
        descendants_end_all(parent->scope);
    }
    _exit(0);
}

/* ---- three processes ---- */

/* Runs in the process between the parent and the keeper. Returns in the keeper. */
static void parent_fork_keeper(struct parent *parent, int keeper_fd, const struct signals *signals)
{
    (void)setpgid(0, 0); /* keys such as Ctrl-C do not reach these two */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    pid_t keeper = fork();
    if (keeper < 0) {
        text_warn("cannot start the command: fork failed (%s)", strerror(errno));
        (void)text_flush_warnings(INT64_MAX);
        run_pipe_say(&parent->pipe, RUN_PIPE_ENDS, EX_OSERR);
        _exit(0);
    }
    if (keeper > 0) {
        close(parent->pipe.guard_fd);
        parent_guard(parent, keeper_fd, &signals->taken);
    }
    close(keeper_fd);
    (void)prctl(PR_SET_NAME, DESCENDANTS_KEEPER_NAME);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
}

int parent_fork(struct parent *parent, struct signals *signals)
{
    int pipe[2], guard[2], gate[2] = {-1, -1};
    signals_take_terminal(signals);
    parent->terminal = terminal_open();
    bool has_terminal = parent->terminal.fd >= 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pipe) != 0 ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, guard) != 0 ||
        (has_terminal && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, gate) != 0)) {
        text_warn("cannot start the command: socketpair failed (%s)", strerror(errno));
        return -1;
    }
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* the guard may end before the keeper */
    parent->guard_pid = fork();
    if (parent->guard_pid < 0) {
        text_warn("cannot start the command: fork failed (%s)", strerror(errno));
        return -1;
    }
    if (has_terminal) {
        close(gate[parent->guard_pid > 0 ? 1 : 0]);
    }
    if (parent->guard_pid > 0) {
        close(pipe[1]);
        close(guard[0]);
        close(guard[1]);
        parent->pipe = (struct run_pipe){.fd = pipe[0], .guard_fd = -1, .gate_fd = gate[0]};
        return 1;
    }
    close(pipe[0]);
    terminal_close(&parent->terminal);
    parent->pipe = (struct run_pipe){.fd = pipe[1], .guard_fd = guard[1], .gate_fd = gate[1]};
    parent_fork_keeper(parent, guard[0], signals);
    signals_follow(signals, parent->pipe.fd);
    return 0;
}

/* ---- the parent ---- */

struct parent_wait {
    struct parent *parent;
    struct signals *signals;
    struct terminal *terminal;
    struct parent_terminal sharing;
    bool is_running; /* the command has started */
    /* For each signal: how often it was sent to the parent, minus how often to the guard. */
    int balance[NSIG];
    int64_t pass_at_ms; /* when the signals in `balance` are forwarded; or CLOCK_NEVER_MS */
    int status;         /* the exit status; -1: not known yet */
};

enum parent_recipient { PARENT_ITSELF = 1, PARENT_GUARD = -1 };

/* Counts a signal that a process has sent. If both recipients get it, so has the command. */
static void parent_weigh_signal(struct parent_wait *state, int signo,
                                enum parent_recipient recipient)
{
    int *balance = &state->balance[signo];
    bool is_repeated = *balance == recipient;
    if (is_repeated && signo < SIGRTMIN) {
        return; /* as in the kernel, only real-time signals are queued */
    }
    *balance += recipient;
    if (state->pass_at_ms == CLOCK_NEVER_MS) {
        state->pass_at_ms = clock_now_ms() + PARENT_TOLD_MS;
    }
}

static void parent_forward_signals(struct parent_wait *state)
{
    for (int signo = 1; signo < NSIG; signo++) {
        for (int n = abs(state->balance[signo]); n > 0; n--) {
            run_pipe_pass(&state->parent->pipe, signo);
        }
        state->balance[signo] = 0;
    }
    state->pass_at_ms = CLOCK_NEVER_MS;
}

/* Reaps all ended children. Orphans are among them if this is the first process of a container. */
static void parent_reap(void)
{
    while (waitpid(-1, NULL, WNOHANG) > 0) {
    }
}

static void parent_take_signal(struct parent_wait *state, int signo, pid_t sender)
{
    if (signo == SIGCHLD) {
        parent_reap();
    } else if (signo == SIGTTIN || signo == SIGTTOU) {
        terminal_settle_claim(state->terminal, signo);
    } else if (signo == SIGCONT) {
        parent_terminal_continue_command(&state->sharing);
    } else if (signo == SIGTSTP) {
        state->terminal->was_told_to_stop = true;
        run_pipe_pass(&state->parent->pipe, signo);
    } else if (sender == SIGNALS_KERNEL) {
        state->sharing.is_interrupted |= signo == SIGINT;
        run_pipe_pass(&state->parent->pipe, signo);
    } else if (state->is_running && parent_weighs(signo)) {
        parent_weigh_signal(state, signo, PARENT_ITSELF);
    } else {
        run_pipe_pass(&state->parent->pipe, signo);
    }
}

static void parent_take_signals(struct parent_wait *state)
{
    int signo;
    pid_t sender;
    while ((signo = signals_read_sender(state->signals->fd, &sender)) != 0) {
        if (!parent_terminal_is_echo(&state->sharing, signo, sender)) {
            parent_take_signal(state, signo, sender);
        }
    }
}

/* ---- the parent's loop ---- */

static void parent_take_word(struct parent_wait *state, enum run_pipe_word word, int value)
{
    switch (word) {
    case RUN_PIPE_RUNS:
        if (!proc_is_usable()) {
            descendants_set_group(value);
        }
        if (state->terminal->fd >= 0) {
            parent_terminal_share(&state->sharing, value);
        }
        state->is_running = true;
        break;
    case RUN_PIPE_STOPPED:
        parent_terminal_settle_stop(&state->sharing, value);
        break;
    case RUN_PIPE_EXITED:
        parent_terminal_handle_exit(&state->sharing, value);
        break;
    case RUN_PIPE_TOLD:
        if (state->is_running) {
            parent_weigh_signal(state, value, PARENT_GUARD);
        }
        break;
    case RUN_PIPE_ENDS:
        /* the first process of a container may not reap them */
        while (waitpid(-state->parent->guard_pid, NULL, 0) > 0) {
        }
        state->status = value;
        break;
    case RUN_PIPE_LEAVES:
        parent_forward_signals(state); /* to the processes that are left */
        state->status = value;
        break;
    }
}

/* The guard has killed what ran under the lock, unless it was killed, too. */
static void parent_lose_keeper(struct parent_wait *state)
{
    int status;
    if (waitpid(state->parent->guard_pid, &status, 0) < 0 || !WIFEXITED(status)) {
        descendants_end_all(state->parent->scope);
    }
    text_warn(
        "the keeper of the lock was killed, so the command and its descendants were killed, too");
    state->status = EX_TEMPFAIL;
}

static void parent_take_words(struct parent_wait *state)
{
    enum run_pipe_word word;
    int value, n = 1;
    while (state->status < 0 && n > 0) {
        n = run_pipe_hear(&state->parent->pipe, &word, &value);
        if (n > 0) {
            parent_take_word(state, word, value);
        } else if (n < 0) {
            parent_lose_keeper(state);
        }
    }
}

/* The timeout for poll(2). */
static int parent_patience_ms(const struct parent_wait *state)
{
    int64_t now_ms = clock_now_ms(), at_ms = state->pass_at_ms;
    if (terminal_awaits_foreground(state->terminal)) {
        at_ms = clock_earlier(at_ms, now_ms + PARENT_FOREGROUND_MS);
    }
    return at_ms == CLOCK_NEVER_MS ? -1 : (int)clock_later(at_ms - now_ms, 0);
}

int parent_wait(struct parent *parent, struct signals *signals)
{
    struct parent_wait state = {.parent = parent,
                                .signals = signals,
                                .terminal = &parent->terminal,
                                .pass_at_ms = CLOCK_NEVER_MS,
                                .status = -1};
    parent_terminal_init(&state.sharing, &parent->terminal, &parent->pipe, signals);
    parent_reap(); /* others may have ended while rlock waited for the lock */
    while (state.status < 0) {
        struct pollfd fds[] = {{.fd = signals->fd, .events = POLLIN},
                               {.fd = parent->pipe.fd, .events = POLLIN},
                               {.fd = state.sharing.relay_fd, .events = POLLIN}};
        (void)poll(fds, 3, parent_patience_ms(&state));
        parent_terminal_read_keys(&state.sharing);
        if ((fds[2].revents & POLLHUP) != 0) { /* SIGKILL for the command's group */
            parent_terminal_stop_relay(&state.sharing);
        }
        parent_take_words(&state);
        if (state.status < 0) {
            parent_take_signals(&state);
        }
        if (state.status < 0 && terminal_awaits_foreground(state.terminal)) {
            terminal_offer(state.terminal);
        }
        if (state.status < 0 && clock_now_ms() >= state.pass_at_ms) {
            parent_forward_signals(&state);
        }
    }
    parent_terminal_reclaim(&state.sharing);
    terminal_close(state.terminal);
    (void)text_flush_warnings(INT64_MAX);
    if (state.sharing.is_interrupted) {
        terminal_end_interrupted(state.status);
    }
    return state.status;
}
