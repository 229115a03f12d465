/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the command of a sandbox. This process is a subreaper (see prctl(2)), so whatever the
 * command starts remains its descendant, even a process that detaches itself.
 */

#include "proto/cli/sandbox/sandbox_reaper.h"

#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/child.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    SANDBOX_REAPER_GRACE_MS = 2000, /* between SIGTERM and SIGKILL */
    SANDBOX_REAPER_KILL_MS = 5000,  /* how long to wait for the effect of SIGKILL */
    SANDBOX_REAPER_AGAIN_MS = 10,   /* between rounds of SIGKILL, for newly started processes */
};

struct sandbox_reaper {
    struct child command;
    bool is_shell; /* no command was given */
    struct signals *signals;
};

/* Starts the command in rlock's process group, and moves this process into a new session. The
 * command waits for that move, or a SIGKILL for the group could leave its children without a
 * reaper. False: errno has the reason. */
static bool sandbox_reaper_spawn(struct sandbox_reaper *reaper, char **argv)
{
    int gate[2];
    if (pipe2(gate, O_CLOEXEC) != 0) {
        return false;
    }
    pid_t self = getpid(), pid = fork();
    if (pid == 0) {
        char nothing;
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
        close(gate[1]);
        (void)!read(gate[0], &nothing, sizeof(nothing));
        if (getppid() != self) {
            _exit(128 + SIGTERM); /* the reaper was killed */
        }
        child_become(argv, reaper->signals);
    }
    (void)setsid();
    close(gate[0]);
    close(gate[1]);
    reaper->command.pid = pid;
    return pid > 0;
}

static void sandbox_reaper_signal(const struct sandbox_reaper *reaper, int signo)
{
    if (reaper->is_shell && signo == SIGTERM) {
        signo = SIGHUP; /* an interactive shell ignores SIGTERM */
    }
    descendants_kill(reaper->command.pid, signo);
}

/* Passes on the signals that reached the process group before the command was in it. */
static void sandbox_reaper_pass_early_signals(const struct sandbox_reaper *reaper)
{
    int signo;
    bool is_sent;
    while ((signo = signals_read(reaper->signals->own_fd, &is_sent)) != 0) {
        if (signo != SIGCHLD) {
            sandbox_reaper_signal(reaper, signo);
        }
    }
}

/* Collects the descendants that have ended. Other signals than SIGCHLD are dropped: whoever sends
 * one to this process, such as a service manager, sends it to the command as well. */
static void sandbox_reaper_look(struct sandbox_reaper *reaper)
{
    bool is_sent;
    while (signals_read(reaper->signals->own_fd, &is_sent) != 0) {
    }
    (void)child_look(&reaper->command);
}

/* Returns when the command or rlock has ended. */
static void sandbox_reaper_await_command(struct sandbox_reaper *reaper)
{
    sandbox_reaper_look(reaper);
    while (!reaper->command.has_ended) {
        struct pollfd fds[] = {{.fd = reaper->signals->fd, .events = POLLIN},
                               {.fd = reaper->signals->own_fd, .events = POLLIN}};
        (void)poll(fds, 2, -1);
        int signo = signals_next(reaper->signals);
        if (signo == SIGKILL) {
            return; /* rlock has ended */
        }
        if (signo > 0) {
            sandbox_reaper_signal(reaper, signo);
        }
        sandbox_reaper_look(reaper);
    }
}

/* Waits up to `limit_ms` until no descendant is left. False: some are left. */
static bool sandbox_reaper_await_descendants(struct sandbox_reaper *reaper, int limit_ms)
{
    int64_t end_ms = clock_now_ms() + limit_ms;
    while (reaper->command.has_heirs) {
        struct pollfd own = {.fd = reaper->signals->own_fd, .events = POLLIN};
        int64_t left_ms = end_ms - clock_now_ms();
        if (left_ms <= 0) {
            return false;
        }
        (void)poll(&own, 1, (int)left_ms);
        sandbox_reaper_look(reaper);
    }
    return true;
}

static void sandbox_reaper_end_descendants(struct sandbox_reaper *reaper)
{
    if (!reaper->command.has_heirs) {
        return;
    }
    descendants_signal(DESCENDANTS_ALL, 0, SIGTERM);
    if (reaper->is_shell && !reaper->command.has_ended) {
        sandbox_reaper_signal(reaper, SIGHUP);
    }
    if (sandbox_reaper_await_descendants(reaper, SANDBOX_REAPER_GRACE_MS)) {
        return;
    }

    int64_t end_ms = clock_now_ms() + SANDBOX_REAPER_KILL_MS;
    while (clock_now_ms() < end_ms) {
        descendants_signal(DESCENDANTS_ALL, 0, SIGKILL);
        if (sandbox_reaper_await_descendants(reaper, SANDBOX_REAPER_AGAIN_MS)) {
            return;
        }
    }
    char command[128];
    pid_t pid = descendants_find_child(DESCENDANTS_ALL);
    (void)proc_command(pid, command, sizeof(command));
    text_warn("cannot terminate process %d (%s), which was started in the sandbox; it might belong "
              "to another user",
              (int)pid, command);
}

int sandbox_reaper_run(char **argv, struct signals *signals, int rlock_fd)
{
    struct sandbox_reaper reaper = {.is_shell = argv[0] == NULL, .signals = signals};
    char *shell[] = {args_shell(), NULL};
    if (reaper.is_shell) {
        argv = shell;
    }
    (void)prctl(PR_SET_NAME, "sandbox-reaper");
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    signals_follow(signals, rlock_fd);
    if (!sandbox_reaper_spawn(&reaper, argv)) {
        text_warn("cannot start a process for %s: %s", argv[0], strerror(errno));
        return EX_OSERR;
    }
    sandbox_reaper_pass_early_signals(&reaper);
    sandbox_reaper_await_command(&reaper);
    sandbox_reaper_end_descendants(&reaper);
    return child_exit_status(&reaper.command);
}
