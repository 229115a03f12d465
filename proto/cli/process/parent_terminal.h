/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * What the parent process of `rlock run` does for a command on a terminal: it starts and stops the
 * relay, repeats the keys that the relay reports, and tells the keeper about keys and job control.
 * terminal.h decides which process group gets the terminal, and terminal_relay.h is the relay.
 */

#include "proto/cli/process/run_pipe.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/process/terminal.h"

#include <signal.h>
#include <stdint.h>
#include <sys/types.h>

struct parent_terminal {
    struct terminal *terminal;
    const struct run_pipe *pipe;
    struct signals *signals;
    pid_t relay_pid;
    int relay_fd;        /* the caller polls it; -1: there is no relay */
    bool is_interrupted; /* Ctrl-C was typed; the caller sets this if the signal came directly */
    sigset_t kept_keys;  /* the signals of keys that were typed at a prompt of the command */
    /* For each signal: until when it counts as the echo of one that the parent has repeated. */
    int64_t echo_until_ms[NSIG];
};

void parent_terminal_init(struct parent_terminal *state, struct terminal *terminal,
                          const struct run_pipe *pipe, struct signals *signals);

/* Prepares the terminal for the command, which waits at the gate. */
void parent_terminal_share(struct parent_terminal *state, pid_t group);

/* Handles the signals that the terminal has sent to the command's group. */
void parent_terminal_read_keys(struct parent_terminal *state);
/* Whether the parent has sent this signal to its own group. A wrapper in that group, such as
 * timeout(1) or sudo, sends it to the parent again. */
bool parent_terminal_is_echo(const struct parent_terminal *state, int signo, pid_t sender);
/* Ends the relay, if there is one, and handles the last keys that it has reported. */
void parent_terminal_stop_relay(struct parent_terminal *state);

/* Handles RUN_PIPE_STOPPED: that signal has stopped the command. */
void parent_terminal_settle_stop(struct parent_terminal *state, int signo);
/* Offers the terminal to the command, and continues the command. */
void parent_terminal_continue_command(struct parent_terminal *state);

/* Handles RUN_PIPE_EXITED: reclaims the terminal, and reports the last keys to the keeper. */
void parent_terminal_handle_exit(struct parent_terminal *state, int status);
/* For a command that has ended. Other processes of it might still be in the foreground. */
void parent_terminal_reclaim(struct parent_terminal *state);
