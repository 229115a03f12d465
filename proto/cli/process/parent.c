/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The parent process of `rlock run`: starts the other two, passes on signals and waits for the
 * command's status. Also the guard, which has little to do.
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
#include "proto/cli/process/proc.h"
#include "proto/cli/process/shell_job.h"
#include "proto/cli/process/terminal_relay.h"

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
    PARENT_ECHO_MS = 1000,     /* a wrapper passes a signal on to rlock within that time */
    PARENT_FOREGROUND_MS = 50, /* how often a background job looks for the foreground */
};

/* Whether the parent waits to see if this signal was sent to the guard, too. */
static bool parent_weighs(int signo)
{
    return signo != SIGCHLD && signo != SIGCONT && signo != SIGTSTP;
}

/* Renames this process, so that `pkill rlock` does not hit it. */
static void parent_hide(const char *name)
{
    size_t size = strlen(name) + 1;
    char *begin = program_invocation_name, *end = environ[0];
    (void)prctl(PR_SET_NAME, name);
    if (end > begin && (size_t)(end - begin) > size) { /* the arguments lie there */
        memset(begin, 0, (size_t)(end - begin));
        memcpy(begin, name, size);
    }
}

/* ---- the guard ---- */

/* Waits for the end of the keeper, and for signals. A signal that reaches the guard was sent to all
 * of rlock's processes, as a service manager does, and therefore to the command as well.
 * `keeper_fd` is the other end of the keeper's guard_fd. */
static _Noreturn void parent_guard(const struct parent *parent, int keeper_fd,
                                   const sigset_t *taken)
{
    int held_fd = -1, is_needed = 1;
    pid_t group = 0;
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    parent_hide("lock-guard");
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
    pid_t relay_pid;
    int relay_fd;        /* -1: there is no relay */
    bool is_running;     /* the command has started */
    bool is_interrupted; /* Ctrl-C was typed */
    sigset_t kept_keys;  /* the signals of keys that were typed at a prompt of the command */
    /* For each signal: until when it counts as the echo of one that the parent has repeated. */
    int64_t echo_until_ms[NSIG];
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

/* Whether the parent has sent this signal to its own group. A wrapper in that group, such as
 * timeout(1) or sudo, sends it to the parent again. */
static bool parent_is_echo(const struct parent_wait *state, int signo, pid_t sender)
{
    return sender == getpid() ||
           (clock_now_ms() < state->echo_until_ms[signo] && shell_job_descends(getpid(), sender));
}

static void parent_continue_command(struct parent_wait *state)
{
    state->terminal->was_told_to_stop = false;
    terminal_offer(state->terminal);
    run_pipe_pass(&state->parent->pipe, SIGCONT);
}

static void parent_take_signal(struct parent_wait *state, int signo, pid_t sender)
{
    if (signo == SIGCHLD) {
        parent_reap();
    } else if (signo == SIGTTIN || signo == SIGTTOU) {
        terminal_settle_claim(state->terminal, signo);
    } else if (signo == SIGCONT) {
        parent_continue_command(state);
    } else if (signo == SIGTSTP) {
        state->terminal->was_told_to_stop = true;
        run_pipe_pass(&state->parent->pipe, signo);
    } else if (sender == SIGNALS_KERNEL) {
        state->is_interrupted |= signo == SIGINT;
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
        if (!parent_is_echo(state, signo, sender)) {
            parent_take_signal(state, signo, sender);
        }
    }
}

/* ---- the parent and the terminal ---- */

static bool parent_start_relay(struct parent_wait *state)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
        return false;
    }
    state->relay_pid = fork();
    if (state->relay_pid == 0) {
        close(fds[0]);
        close(state->parent->pipe.fd); /* this copy would hide the death of the parent */
        parent_hide(TERMINAL_RELAY_NAME);
        terminal_relay_run(fds[1], state->terminal->fd, state->terminal->group);
    }
    close(fds[1]);
    if (!terminal_relay_await(fds[0])) {
        close(fds[0]);
        return false;
    }
    state->relay_fd = fds[0];
    return true;
}

/* Prepares the terminal for the command, which waits at the gate. */
static void parent_share_terminal(struct parent_wait *state, pid_t group)
{
    state->terminal->group = group;
    signals_take_claims(state->signals);
    if (!parent_start_relay(state)) {
        state->terminal->policy = TERMINAL_ON_DEMAND; /* Ctrl-C would miss a calling script */
    }
    terminal_offer(state->terminal);
    run_pipe_open_gate(&state->parent->pipe);
}

static void parent_repeat_key(struct parent_wait *state, int signo)
{
    terminal_repeat(signo);
    state->echo_until_ms[signo] = clock_now_ms() + PARENT_ECHO_MS;
    if (sigismember(&state->signals->taken, signo) == 1) {
        state->is_interrupted |= signo == SIGINT;
        run_pipe_pass(&state->parent->pipe, RUN_PIPE_TYPED + signo);
    }
}

/* Handles the signals that the terminal has sent to the command's group. */
static void parent_take_keys(struct parent_wait *state)
{
    /* One of these has an event once the command has ended. */
    struct pollfd ends[] = {{.fd = state->parent->pipe.fd, .events = POLLIN},
                            {.fd = state->relay_fd}};
    int signo;
    while (state->relay_fd >= 0 && (signo = terminal_relay_next(state->relay_fd)) != 0) {
        /* Ctrl-C at the prompt of an interactive shell only clears the line. */
        if (signals_is_stop(signo) && shell_job_is_interactive_shell(state->terminal->group)) {
            continue;
        }
        if (signals_is_stop(signo) && terminal_is_at_prompt(state->terminal, ends, 2)) {
            sigaddset(&state->kept_keys, signo);
        } else {
            parent_repeat_key(state, signo);
        }
    }
}

static void parent_stop_relay(struct parent_wait *state)
{
    if (state->relay_fd >= 0) {
        terminal_relay_stop(state->relay_fd, state->relay_pid);
        parent_take_keys(state);
        close(state->relay_fd);
    }
    state->relay_fd = -1;
}

/* The command has ended. Other processes of it might still be in the foreground. */
static void parent_reclaim_terminal(struct parent_wait *state)
{
    terminal_take_back(state->terminal);
    parent_stop_relay(state);
    state->terminal->group = 0;
}

static void parent_settle_stop(struct parent_wait *state, int signo)
{
    switch (terminal_settle_stop(state->terminal, signo)) {
    case TERMINAL_STOP_STAYS:
        break;
    case TERMINAL_STOP_ENDS:
        parent_continue_command(state);
        break;
    case TERMINAL_STOP_ORPHANED:
        parent_stop_relay(state); /* it would keep the command's group from being orphaned */
        run_pipe_pass(&state->parent->pipe, RUN_PIPE_ORPHANED);
        break;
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
            parent_share_terminal(state, value);
        }
        state->is_running = true;
        break;
    case RUN_PIPE_STOPPED:
        parent_settle_stop(state, value);
        break;
    case RUN_PIPE_EXITED:
        parent_reclaim_terminal(state);
        if (value > 128 && sigismember(&state->kept_keys, value - 128) == 1) {
            parent_repeat_key(state, value - 128); /* the command has died of the key after all */
        }
        run_pipe_pass(&state->parent->pipe, RUN_PIPE_ALL_TYPED);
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
                                .relay_fd = -1,
                                .pass_at_ms = CLOCK_NEVER_MS,
                                .status = -1};
    sigemptyset(&state.kept_keys);
    parent_reap(); /* others may have ended while rlock waited for the lock */
    while (state.status < 0) {
        struct pollfd fds[] = {{.fd = signals->fd, .events = POLLIN},
                               {.fd = parent->pipe.fd, .events = POLLIN},
                               {.fd = state.relay_fd, .events = POLLIN}};
        (void)poll(fds, 3, parent_patience_ms(&state));
        parent_take_keys(&state);
        if ((fds[2].revents & POLLHUP) != 0) { /* SIGKILL for the command's group */
            parent_stop_relay(&state);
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
    parent_reclaim_terminal(&state);
    terminal_close(state.terminal);
    (void)text_flush_warnings(INT64_MAX);
    if (state.is_interrupted) {
        terminal_end_interrupted(state.status);
    }
    return state.status;
}
