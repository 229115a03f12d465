/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts the command of `rlock run`, signals it and waits for it. It waits for the pid, not for the
 * end of the output, since other processes may keep that open. This file does not deal with locks.
 */

#include "proto/cli/process/child.h"

#include "proto/cli/base/text.h"
#include "proto/cli/process/agents.h"
#include "proto/cli/process/proc.h"
#include "proto/cli/process/program.h"
#include "proto/rlock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

enum { CHILD_NOT_FOUND = 127, CHILD_NOT_EXECUTABLE = 126 };
/* The number of descriptors to examine without /proc. A container's limit can be a billion. */
enum { CHILD_USUAL_FDS = 1024 };

/* The exit status for an errno of execvp(). */
static int child_status_of_error(int error)
{
    return error == ENOENT || error == ENOTDIR ? CHILD_NOT_FOUND : CHILD_NOT_EXECUTABLE;
}

static void child_explain_error(char **argv, int error)
{
    bool is_missing = child_status_of_error(error) == CHILD_NOT_FOUND;
    text_warn("cannot run \"%s\": %s", argv[0], strerror(error));
    if (is_missing && argv[1] == NULL && strchr(argv[0], ' ') != NULL) {
        text_warn("to run a string with a shell, write: sh -c STRING");
    } else if (is_missing && strchr(argv[0], '/') == NULL && getenv("RLOCK_KEY") != NULL) {
        text_warn("the key is \"%s\", and the command follows it; see \"rlock help run\"",
                  getenv("RLOCK_KEY"));
    }
}

int child_check_program(char **argv, bool is_shell)
{
    int error = program_check(argv[0]);
    if (error == 0) {
        return 0;
    }
    text_warn("cannot run \"%s\": %s", argv[0], strerror(error));
    if (is_shell) {
        text_warn("-c runs the program in $SHELL; set SHELL=/bin/sh");
    } else if (error == ENOENT && strchr(argv[0], '/') != NULL && access(argv[0], F_OK) == 0) {
        text_warn("its #! line names a missing program, or ends with a carriage return");
    } else if (error == ENOENT) {
        text_warn("write the program's full path; put a job with cd, variables, && or | into a "
                  "script, or write it after the key as -c 'LINE'");
    }
    return child_status_of_error(error);
}

void child_become(char **argv, const struct signals *signals)
{
    signals_restore(signals);
    execvp(argv[0], argv);
    int error = errno;
    child_explain_error(argv, error);
    _exit(child_status_of_error(error));
}

/* In the new process, which might still have its parent's memory: nothing there may be changed. */
[[noreturn]] static void child_begin(char **argv, const struct signals *signals, pid_t parent,
                                     int error_fd)
{
    (void)setpgid(0, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) {
        _exit(128 + SIGTERM); /* it ended before prctl() took effect */
    }
    signals_restore(signals);
    execvp(argv[0], argv);
    int error = errno;
    (void)!write(error_fd, &error, sizeof(error));
    _exit(child_status_of_error(error));
}

/* vfork() would block this process while the new one waits, or is stopped by Ctrl-Z. */
static pid_t child_spawn_at_gate(char **argv, const struct signals *signals,
                                 const struct run_pipe *pipe, int error_fd)
{
    pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        run_pipe_await_gate(pipe);
        child_begin(argv, signals, parent, error_fd);
    }
    if (pid > 0) {
        (void)setpgid(pid, pid);
    }
    return pid;
}

/* Half the cost of fork() and exec. This process goes on when the child has executed, hence when it
 * has its process group; there is no signal handler that could run in both. */
static pid_t child_spawn_at_once(char **argv, const struct signals *signals, int error_fd)
{
    pid_t parent = getpid();
    /* NOLINTNEXTLINE(clang-analyzer-security.insecureAPI.vfork,bugprone-unsafe-functions) */
    pid_t pid = vfork();
    if (pid == 0) {
        child_begin(argv, signals, parent, error_fd); /* NOLINT(clang-analyzer-unix.Vfork) */
    }
    return pid;
}

bool child_spawn(struct child *child, char **argv, const struct signals *signals,
                 const struct run_pipe *pipe)
{
    int errors[2];
    if (pipe2(errors, O_CLOEXEC | O_NONBLOCK) != 0) {
        return false;
    }
    pid_t pid = pipe->gate_fd >= 0 ? child_spawn_at_gate(argv, signals, pipe, errors[1])
                                   : child_spawn_at_once(argv, signals, errors[1]);
    *child = (struct child){.pid = pid, .error_fd = errors[0]};
    sigemptyset(&child->fatal_to_heirs);
    close(errors[1]);
    return pid > 0;
}

void child_explain_failed_start(const struct child *child, char **argv)
{
    int error;
    if (read(child->error_fd, &error, sizeof(error)) == sizeof(error)) {
        child_explain_error(argv, error);
    }
    close(child->error_fd);
}

enum descendants_scope child_scope(const struct child *child)
{
    char name[PROC_NAME_CAP];
    if (child->has_ended) {
        return child->last_scope;
    }
    /* An agent that has forked into the background has left only its name. */
    if (agents_is_program(proc_name(child->pid, name)) || agents_is_agent(child->pid)) {
        return DESCENDANTS_ALL;
    }
    return DESCENDANTS_WITHOUT_AGENTS;
}

bool child_look(struct child *child)
{
    pid_t pid;
    int status;
    bool was_stopped = false;
    child->last_scope = child_scope(child); /* before the command is reaped */
    while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED | WCONTINUED)) > 0) {
        if (pid != child->pid) { /* another descendant */
            if (child->has_ended && WIFSIGNALED(status)) {
                sigaddset(&child->fatal_to_heirs, WTERMSIG(status));
            }
            continue;
        }
        child->is_stopped = was_stopped = WIFSTOPPED(status);
        if (child->is_stopped) {
            child->stop_signo = WSTOPSIG(status);
        } else if (!WIFCONTINUED(status)) {
            child->has_ended = true;
            child->status = status;
        }
    }
    child->has_heirs = pid == 0;
    return was_stopped;
}

void child_signal(const struct child *child, int signo)
{
    descendants_signal_group(child_scope(child), child->pid, signo);
}

void child_end(const struct child *child, int signo)
{
    descendants_signal(child_scope(child), child->has_ended ? 0 : child->pid, signo);
}

void child_forward(const struct child *child, int signo)
{
    if (signals_is_for_job(signo) && child->has_ended) {
        child_end(child, signo);
    } else if (signals_is_for_job(signo)) {
        child_signal(child, signo);
    } else if (child->has_ended) {
        /* the topmost background processes */
        descendants_signal_children(child_scope(child), signo);
    } else {
        descendants_kill(child->pid, signo);
    }
}

int child_exit_status(const struct child *child)
{
    return WIFSIGNALED(child->status) ? 128 + WTERMSIG(child->status) : WEXITSTATUS(child->status);
}

/* --- inherited descriptors -------------------------------------------------------------------- */

/* rlock opens its own descriptors as close-on-exec, and an inherited one cannot have that flag,
 * which tells them apart. */
static void child_close_if_inherited(int fd)
{
    if (fd > STDERR_FILENO && (fcntl(fd, F_GETFD) & FD_CLOEXEC) == 0) {
        close(fd);
    }
}

void child_leave_descriptors(void)
{
    DIR *dir = opendir("/proc/self/fd");
    if (dir != NULL) {
        const struct dirent *entry;
        while ((entry = readdir(dir)) != NULL) {
            child_close_if_inherited((int)strtol(entry->d_name, NULL, 10));
        }
        closedir(dir);
    } else {
        for (int fd = 0; fd < CHILD_USUAL_FDS; fd++) {
            child_close_if_inherited(fd);
        }
    }
    if (rlock_socket_path()[0] == '/') { /* a relative path must go on working */
        (void)!chdir("/");
    }
}

int child_open_null(void)
{
    int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    return fd >= 0 ? fd : open("/", O_PATH | O_CLOEXEC);
}

void child_leave_standard_fds(int last_fd)
{
    int fd = child_open_null();
    for (int i = STDIN_FILENO; i <= last_fd; i++) {
        (void)dup2(fd, i);
    }
    close(fd);
}
