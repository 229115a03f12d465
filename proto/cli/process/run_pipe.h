/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Messages between the three processes of `rlock run`: see parent.h.
 */

#include <sys/types.h>

struct run_pipe {
    int fd;       /* to the other side: parent, or keeper */
    int guard_fd; /* keeper: to the guard */
    int gate_fd; /* between the parent and a command that has yet to start; -1 without a terminal */
};

enum run_pipe_word {
    RUN_PIPE_RUNS = 1, /* the command has a process, with that pid */
    RUN_PIPE_STOPPED,  /* that signal has stopped the command; SIGCONT continues it */
    RUN_PIPE_EXITED,   /* the command has ended, with that status; only on a terminal */
    RUN_PIPE_TOLD,     /* the guard was sent that signal */
    RUN_PIPE_ENDS,     /* all three processes end, with that status */
    RUN_PIPE_LEAVES,   /* only the parent ends: the keeper has work left */
};

/* What the parent passes on in addition to signal numbers. */
enum {
    /* The reply to RUN_PIPE_EXITED: all signals that the command has received are reported. */
    RUN_PIPE_ALL_TYPED = 1000,
    /* A reply to RUN_PIPE_STOPPED: the command waits for a terminal that it can never get. */
    RUN_PIPE_ORPHANED,
    /* Plus a signal number: the terminal has sent that signal to the command's group. */
    RUN_PIPE_TYPED = 2000,
};

/* For the keeper and the guard. It never waits for the parent, which might be stopped. */
void run_pipe_say(const struct run_pipe *pipe, enum run_pipe_word word, int value);
/* For the parent: 1 and the next message, or 0. -1: the other processes have ended. */
int run_pipe_hear(const struct run_pipe *pipe, enum run_pipe_word *ret_word, int *ret_value);

/* For the parent: passes on a signal. The keeper reads it as signals_follow() says. */
void run_pipe_pass(const struct run_pipe *pipe, int signo);

/* For the command's process, on a terminal: waits until the parent opens the gate, or ends. */
void run_pipe_await_gate(const struct run_pipe *pipe);
/* For the parent: lets the command start. */
void run_pipe_open_gate(const struct run_pipe *pipe);

/* For the keeper: gives the guard a copy of this descriptor. -1: nothing is left to guard. */
void run_pipe_entrust(const struct run_pipe *pipe, int fd);
/* For the keeper: tells the guard the command's process group. */
void run_pipe_name_group(const struct run_pipe *pipe, pid_t group);
/* For the guard: 1 after it has replaced *held_fd by that copy (*held_fd is -1 at first) or has
 * stored *group; 0 if nothing is left to guard; -1 if the keeper was killed before it said so. */
int run_pipe_take(int keeper_fd, int *held_fd, pid_t *group);
