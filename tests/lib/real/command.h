/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs a program as a user does, mostly rlock: waits for its output, types its input, and checks
 * its exit status. The program ends with the test.
 */

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct command {
    pid_t pid;
    int in_fd;  /* its stdin; on a terminal, both are the terminal's other end */
    int out_fd; /* its stdout and stderr */
    char *said; /* output that no test has expected yet */
    size_t said_len;
    int silence_ms_max; /* AWAIT_MS_MAX, or more for slow programs */
};

/* The rlock that was built, with $RLOCK_SOCKET at the scene's daemon. NULL ends the arguments. */
struct command *rlock_start(const char *arg, ...);
/* runs it and returns its exit status; the output is ignored */
int rlock_status(const char *arg, ...);
/* The same, and returns its whole output, to be freed. */
char *rlock_says(int status, const char *arg, ...);
const char *rlock_program(void);

/* Starts any program, with pipes, or on a terminal of its own as the leader of that session. */
struct command *command_start(const char *const *argv);
struct command *command_start_on_terminal(const char *const *argv);
/* As command_start(), but the program's stderr is this descriptor. */
struct command *command_start_with_stderr(const char *const *argv, int err_fd);

/* Waits for this text in the output, and forgets everything before its end. */
void command_expect(struct command *command, const char *text);
/* The next line, without its end, valid until the next call. NULL: the output has ended. */
char *command_line(struct command *command);
/* Waits for the end of the output: no process has it open any more. */
void command_expect_end(struct command *command);
/* Whether more output, or its end, can be read without waiting. */
bool command_is_readable(const struct command *command);
/* Expects that the program has so far written nothing beyond what the test has expected. */
void command_expect_silence(struct command *command);

/* Text with a key that sends a signal, such as Ctrl-C, is typed when all processes are idle. */
void command_type(struct command *command, const char *text);
void command_close_input(struct command *command);
/* Sends the signal when all processes are idle (idle.h). */
void command_signal(const struct command *command, int signo);
void command_await_stop(pid_t pid); /* waits until that process is stopped */
/* Stops a command in its wait for events, so that it next reads what has arrived meanwhile. */
void command_suspend(const struct command *command);

/* Starts an interactive Bash on a terminal, with rlock in its $PATH and the prompt "ready> ". */
struct command *command_start_shell(void);
/* Waits for its next prompt, and expects that status of the last command. */
void command_expect_status(struct command *shell, int status);

/* Waits for its exit, which must not be by a signal. Returns the status, and frees the command. */
int command_wait(struct command *command);
/* The same for a program that a signal must end. Returns the signal. */
int command_wait_signal(struct command *command);
/* Runs a program with tests of its own, which can be silent for long. If it does not exit with 0,
 * the test fails with its output. */
void command_expect_success(const char *const *argv);
