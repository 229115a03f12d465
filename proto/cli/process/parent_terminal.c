/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/process/parent_terminal.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/process/proc.h"
#include "proto/cli/process/shell_job.h"
#include "proto/cli/process/terminal_relay.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

/* A wrapper passes a signal on to rlock within that time. */
enum { PARENT_TERMINAL_ECHO_MS = 1000 };

void parent_terminal_init(struct parent_terminal *state, struct terminal *terminal,
                          const struct run_pipe *pipe, struct signals *signals)
{
    *state = (struct parent_terminal){
        .terminal = terminal, .pipe = pipe, .signals = signals, .relay_fd = -1};
    sigemptyset(&state->kept_keys);
}

bool parent_terminal_is_echo(const struct parent_terminal *state, int signo, pid_t sender)
{
    return sender == getpid() ||
           (clock_now_ms() < state->echo_until_ms[signo] && shell_job_descends(getpid(), sender));
}

void parent_terminal_continue_command(struct parent_terminal *state)
{
    state->terminal->was_told_to_stop = false;
    terminal_offer(state->terminal);
    run_pipe_pass(state->pipe, SIGCONT);
}

static bool parent_terminal_start_relay(struct parent_terminal *state)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
        return false;
    }
    state->relay_pid = fork();
    if (state->relay_pid == 0) {
        close(fds[0]);
        close(state->pipe->fd); /* this copy would hide the death of the parent */
        proc_hide(TERMINAL_RELAY_NAME);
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

void parent_terminal_share(struct parent_terminal *state, pid_t group)
{
    state->terminal->group = group;
    signals_take_claims(state->signals);
    if (!parent_terminal_start_relay(state)) {
        state->terminal->policy = TERMINAL_ON_DEMAND; /* Ctrl-C would miss a calling script */
    }
    terminal_offer(state->terminal);
    run_pipe_open_gate(state->pipe);
}

static void parent_terminal_repeat_key(struct parent_terminal *state, int signo)
{
    terminal_repeat(signo);
    state->echo_until_ms[signo] = clock_now_ms() + PARENT_TERMINAL_ECHO_MS;
    if (sigismember(&state->signals->taken, signo) == 1) {
        state->is_interrupted |= signo == SIGINT;
        run_pipe_pass(state->pipe, RUN_PIPE_TYPED + signo);
    }
}

void parent_terminal_read_keys(struct parent_terminal *state)
{
    /* One of these has an event once the command has ended. */
    struct pollfd ends[] = {{.fd = state->pipe->fd, .events = POLLIN}, {.fd = state->relay_fd}};
    int signo;
    while (state->relay_fd >= 0 && (signo = terminal_relay_next(state->relay_fd)) != 0) {
        /* Ctrl-C at the prompt of an interactive shell only clears the line. */
        if (signals_is_stop(signo) && shell_job_is_interactive_shell(state->terminal->group)) {
            continue;
        }
        if (signals_is_stop(signo) && terminal_is_at_prompt(state->terminal, ends, 2)) {
            sigaddset(&state->kept_keys, signo);
        } else {
            parent_terminal_repeat_key(state, signo);
        }
    }
}

void parent_terminal_stop_relay(struct parent_terminal *state)
{
    if (state->relay_fd >= 0) {
        terminal_relay_stop(state->relay_fd, state->relay_pid);
        parent_terminal_read_keys(state);
        close(state->relay_fd);
    }
    state->relay_fd = -1;
}

void parent_terminal_reclaim(struct parent_terminal *state)
{
    terminal_take_back(state->terminal);
    parent_terminal_stop_relay(state);
    state->terminal->group = 0;
}

void parent_terminal_handle_exit(struct parent_terminal *state, int status)
{
    parent_terminal_reclaim(state);
    if (status > 128 && sigismember(&state->kept_keys, status - 128) == 1) {
        /* The command has died of the key after all. */
        parent_terminal_repeat_key(state, status - 128);
    }
    run_pipe_pass(state->pipe, RUN_PIPE_ALL_TYPED);
}

void parent_terminal_settle_stop(struct parent_terminal *state, int signo)
{
    switch (terminal_settle_stop(state->terminal, signo)) {
    case TERMINAL_STOP_STAYS:
        break;
    case TERMINAL_STOP_ENDS:
        parent_terminal_continue_command(state);
        break;
    case TERMINAL_STOP_ORPHANED:
        /* The relay would keep the command's group from being orphaned. */
        parent_terminal_stop_relay(state);
        run_pipe_pass(state->pipe, RUN_PIPE_ORPHANED);
        break;
    }
}
