/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The main process of `rlock sandbox`. It starts two other processes, passes signals on to the
 * command, and exits when everything is removed.
 *
 *     rlock --+--> supervisor --> Redis, rlockd                    sandbox_supervisor.c
 *             `--> reaper ------> the command --> what it starts   sandbox_reaper.c
 *
 * The command stays in rlock's process group, so the terminal and job control treat it as they
 * would without rlock. The supervisor and the reaper have sessions of their own, where neither
 * Ctrl-C nor a SIGKILL for that group reaches them. They do the cleanup, and each begins when its
 * socket to rlock is closed, so it makes no difference whether rlock exits or is killed.
 *
 * The reaper inherits rlock's socket to the supervisor. The servers therefore outlive all processes
 * of the command, which can still release their locks while they terminate.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/sandbox/sandbox_folder.h"
#include "proto/cli/sandbox/sandbox_programs.h"
#include "proto/cli/sandbox/sandbox_reaper.h"
#include "proto/cli/sandbox/sandbox_supervisor.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

/* The supervisor or the reaper. */
struct sandbox_process {
    pid_t pid; /* 0: not started, or already collected */
    int fd;    /* this process's end of the socket between rlock and that process */
    bool was_killed;
    int status; /* its exit status, once it is collected */
};

struct sandbox {
    struct sandbox_programs programs;
    char folder[SANDBOX_FOLDER_CAP];
    struct signals signals;
    struct sandbox_process supervisor, reaper;
};

/* --- the two other processes ------------------------------------------------------------------ */

/* As fork(2), with a socket between both processes. The new process has all signals blocked.
 * Prints a message if it fails. */
static pid_t sandbox_fork(struct sandbox_process *process)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
        text_warn("cannot create a socket for the sandbox: %s", strerror(errno));
        return -1;
    }
    pid_t pid = fork();
    if (pid < 0) {
        text_warn("cannot start a process for the sandbox: %s", strerror(errno));
        close(fds[0]);
        close(fds[1]);
        return -1;
    }
    if (pid > 0) {
        close(fds[1]);
        *process = (struct sandbox_process){.pid = pid, .fd = fds[0]};
        return pid;
    }
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    close(fds[0]);
    process->fd = fds[1];
    return 0;
}

/* Closes the socket, which makes the process clean up and exit, and waits for that. */
static void sandbox_collect(struct sandbox_process *process)
{
    int status = 0;
    if (process->pid == 0) {
        return;
    }
    close(process->fd);
    (void)waitpid(process->pid, &status, 0); /* no signal handler can interrupt it */
    process->pid = 0;
    process->was_killed = WIFSIGNALED(status);
    if (process->was_killed) {
        process->status = EX_OSERR;
        return;
    }
    process->status = WEXITSTATUS(status);
}

/* Waits for a signal, or until the process has sent something or has ended. True: the latter. */
static bool sandbox_poll(const struct sandbox *sandbox, const struct sandbox_process *process)
{
    struct pollfd fds[] = {{.fd = process->fd, .events = POLLIN},
                           {.fd = sandbox->signals.fd, .events = POLLIN}};
    return poll(fds, 2, -1) > 0 && fds[0].revents != 0;
}

/* Reaps children that are neither the supervisor nor the reaper. The first process of a container
 * inherits such orphans. */
static void sandbox_reap_orphans(const struct sandbox *sandbox)
{
    for (;;) {
        siginfo_t info = {0};
        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0 ||
            info.si_pid == sandbox->supervisor.pid || info.si_pid == sandbox->reaper.pid) {
            return;
        }
        (void)waitpid(info.si_pid, NULL, 0);
    }
}

/* --- the servers ------------------------------------------------------------------------------ */

/* Returns 0 when the daemon grants locks, or else rlock's exit status. */
static int sandbox_start_servers(struct sandbox *sandbox)
{
    struct sandbox_process *supervisor = &sandbox->supervisor;
    pid_t pid = sandbox_fork(supervisor);
    if (pid < 0) {
        return EX_OSERR;
    }
    if (pid == 0) {
        _exit(sandbox_supervisor_run(sandbox->folder, &sandbox->programs, supervisor->fd));
    }
    while (!sandbox_poll(sandbox, supervisor)) {
        int signo = signals_next(&sandbox->signals);
        if (signo != 0 && signo != SIGCHLD) {
            return 128 + signo;
        }
    }
    char ready;
    if (read(supervisor->fd, &ready, sizeof(ready)) == sizeof(ready)) {
        return 0;
    }
    sandbox_collect(supervisor);
    return supervisor->status;
}

/* --- the command ------------------------------------------------------------------------------ */

/* Sets the variables for the command. False: there is no memory. */
static bool sandbox_set_environment(const char *folder)
{
    /* An outer `rlock run` has set these for locks of another daemon. */
    static const char *const outer[] = {"RLOCK_HELD", "RLOCK_KEY", "RLOCK_FENCE", "RLOCK_FENCES"};
    for (size_t i = 0; i < sizeof(outer) / sizeof(outer[0]); i++) {
        unsetenv(outer[i]);
    }

    char socket[SANDBOX_FOLDER_CAP + sizeof("/" SANDBOX_SOCKET)], *path;
    snprintf(socket, sizeof(socket), "%s/" SANDBOX_SOCKET, folder);
    if (asprintf(&path, "%s/" SANDBOX_BIN ":%s", folder, sandbox_programs_path()) < 0) {
        return false;
    }
    bool is_set = setenv("RLOCK_SOCKET", socket, 1) == 0 &&
                  setenv("RLOCK_SANDBOX", folder, 1) == 0 && setenv("PATH", path, 1) == 0;
    free(path);
    return is_set;
}

/* Passes the pending signals on to the command. `was_running`: the command existed when they
 * arrived, so it has received those of the terminal's keys by itself. A signal that a program sends
 * to the whole process group reaches the command twice. */
static void sandbox_pass_signals(const struct sandbox *sandbox, bool was_running)
{
    int signo;
    bool is_sent;
    while ((signo = signals_read(sandbox->signals.fd, &is_sent)) != 0) {
        bool is_from_key = !is_sent && (signo == SIGINT || signo == SIGQUIT);
        if (signo == SIGCHLD) {
            sandbox_reap_orphans(sandbox);
        } else if (!is_from_key || !was_running) {
            (void)send(sandbox->reaper.fd, &signo, sizeof(signo), MSG_DONTWAIT | MSG_NOSIGNAL);
        }
    }
}

/* Returns the exit status when the command and all of its descendants have ended. */
static int sandbox_run_command(struct sandbox *sandbox, char **argv)
{
    struct sandbox_process *reaper = &sandbox->reaper;
    if (!sandbox_set_environment(sandbox->folder)) {
        text_warn("cannot set the environment of the sandbox: %s", strerror(errno));
        return EX_OSERR;
    }
    if (argv[0] == NULL && isatty(STDIN_FILENO)) {
        text_warn("this shell uses a private daemon in %s; type \"exit\" to remove it",
                  sandbox->folder);
    }
    pid_t pid = sandbox_fork(reaper);
    if (pid < 0) {
        return EX_OSERR;
    }
    if (pid == 0) {
        _exit(sandbox_reaper_run(argv, &sandbox->signals, reaper->fd));
    }
    sandbox_pass_signals(sandbox, /* was_running= */ false);
    while (!sandbox_poll(sandbox, reaper)) {
        sandbox_pass_signals(sandbox, /* was_running= */ true);
    }
    sandbox_collect(reaper);
    return reaper->status;
}

int sandbox_command(const struct args *args)
{
    struct sandbox sandbox = {0};
    if (!sandbox_programs_find(&sandbox.programs)) {
        return EX_UNAVAILABLE;
    }
    if (!sandbox_folder_choose(sandbox.folder)) {
        return EX_CANTCREAT;
    }
    signals_take(&sandbox.signals);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* in case one of the two other processes is killed */

    int status = sandbox_start_servers(&sandbox);
    if (status == 0) {
        status = sandbox_run_command(&sandbox, args->rest);
    }
    sandbox_collect(&sandbox.supervisor);

    if (sandbox.supervisor.was_killed || sandbox.reaper.was_killed) {
        text_warn("a process of the sandbox was killed; removing the rest of the sandbox");
        descendants_end_all(DESCENDANTS_ALL);
        sandbox_folder_remove(sandbox.folder);
    }
    return status;
}
