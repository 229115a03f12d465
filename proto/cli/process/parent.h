/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The three processes of `rlock run` while the command runs. Any one of them may be killed at any
 * moment, and the lock is still not given back before everything that runs under it has ended.
 *
 *     rlock ------> guard ------> keeper ------> the command -----> what it starts
 *
 * - rlock itself, the parent, is the process that the user has started. It has the terminal, passes
 *   on signals, and ends with the command's status. If it is killed, the keeper ends the command.
 * - The keeper holds the lock. Processes that the command leaves behind become its children.
 * - The guard only keeps the keeper's connection open. If the keeper is killed, its children become
 *   the guard's, which kills them and then ends. That closes the connection. If both are killed,
 *   the parent does the same.
 *
 * On a terminal, the parent has a second child, the relay: see terminal_relay.h.
 */

#include "proto/cli/process/descendants.h"
#include "proto/cli/process/run_pipe.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/process/terminal.h"

#include <sys/types.h>

struct parent {
    struct run_pipe pipe;
    pid_t guard_pid;
    enum descendants_scope scope; /* what is killed if the keeper is killed; set by the caller */
    struct terminal terminal;     /* only in the parent */
};

/* Starts the other two processes. Returns 1 in the parent, and 0 in the keeper, whose signals are
 * those that the parent passes on. -1: it failed, after a message. */
int parent_fork(struct parent *parent, struct signals *signals);

/* Runs the parent until it ends. Returns its exit status, unless a typed Ctrl-C ends it. */
int parent_wait(struct parent *parent, struct signals *signals);
