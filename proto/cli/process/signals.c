/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads signals through signalfd(2). A signal waits in the kernel until the loop reads it, so no
 * handler is needed, and no signal can be missed.
 */

#include "proto/cli/process/signals.h"

#include "proto/cli/base/packet.h"
#include "proto/cli/base/text.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

static bool signals_is_ignored(int signo)
{
    struct sigaction action;
    return sigaction(signo, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}

/* Creates a signalfd if `fd` is -1, and otherwise changes its signals. Returns the descriptor. */
static int signals_set_fd(int fd, const sigset_t *set)
{
    int result = signalfd(fd, set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (result < 0) {
        text_warn("cannot receive signals: signalfd failed (%s)", strerror(errno));
        (void)text_flush_warnings(INT64_MAX);
        exit(EX_OSERR);
    }
    return fd >= 0 ? fd : result; /* for a change, gVisor returns 0 instead of the descriptor */
}

static void signals_add(struct signals *signals, const int *list, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (list[i] == SIGCHLD || list[i] == SIGCONT || !signals_is_ignored(list[i])) {
            sigaddset(&signals->taken, list[i]);
        }
    }
    sigprocmask(SIG_BLOCK, &signals->taken, NULL);
    signals->fd = signals_set_fd(signals->fd, &signals->taken);
}

void signals_take(struct signals *signals)
{
    static const int list[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGCHLD};
    struct sigaction usual = {.sa_handler = SIG_DFL}, ignore = {.sa_handler = SIG_IGN};
    sigset_t ttou;
    *signals = (struct signals){.fd = -1, .own_fd = -1};
    sigemptyset(&signals->taken);
    sigemptyset(&ttou);
    sigaddset(&ttou, SIGTTOU);
    sigprocmask(SIG_BLOCK, &ttou, &signals->mask_before);
    /* If a process ignores CHLD, the kernel discards the exit statuses of its children. */
    sigaction(SIGCHLD, &usual, &signals->chld_before);
    sigaction(SIGPIPE, &ignore, &signals->pipe_before);
    signals_add(signals, list, sizeof(list) / sizeof(list[0]));
}

void signals_take_others(struct signals *signals)
{
    static const int named[] = {
        SIGUSR1,   SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGABRT, SIGIO, SIGPWR, SIGXCPU, SIGXFSZ,
#ifdef SIGSTKFLT /* not on all processors */
        SIGSTKFLT,
#endif
    };
    int list[NSIG];
    size_t len = sizeof(named) / sizeof(named[0]);
    memcpy(list, named, sizeof(named));
    for (int signo = SIGRTMIN; signo <= SIGRTMAX; signo++) {
        list[len++] = signo;
    }
    signals_add(signals, list, len);
}

void signals_take_terminal(struct signals *signals)
{
    static const int list[] = {SIGTSTP, SIGCONT, SIGWINCH};
    signals_add(signals, list, sizeof(list) / sizeof(list[0]));
}

void signals_take_claims(struct signals *signals)
{
    static const int list[] = {SIGTTIN, SIGTTOU};
    signals_add(signals, list, sizeof(list) / sizeof(list[0]));
}

static void signals_exit(int signo)
{
    _exit(128 + signo);
}

void signals_end_first_process(void)
{
    static const int list[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
    const struct sigaction action = {.sa_handler = signals_exit};
    if (getpid() != 1) {
        return;
    }
    for (size_t i = 0; i < sizeof(list) / sizeof(list[0]); i++) {
        if (!signals_is_ignored(list[i])) {
            sigaction(list[i], &action, NULL);
        }
    }
}

void signals_close(struct signals *signals)
{
    close(signals->fd);
    signals->fd = -1;
    if (signals->own_fd >= 0) {
        close(signals->own_fd);
    }
    signals->own_fd = -1;
}

int signals_read_sender(int fd, pid_t *ret_sender)
{
    struct signalfd_siginfo info;
    if (read(fd, &info, sizeof(info)) != sizeof(info)) {
        return 0;
    }
    bool is_sent = info.ssi_code <= 0; /* as by kill(2) */
    *ret_sender = is_sent ? (pid_t)info.ssi_pid : SIGNALS_KERNEL;
    return (int)info.ssi_signo;
}

int signals_read(int fd, bool *ret_is_sent)
{
    pid_t sender = SIGNALS_KERNEL;
    int signo = signals_read_sender(fd, &sender);
    *ret_is_sent = sender != SIGNALS_KERNEL;
    return signo;
}

int signals_next(struct signals *signals)
{
    bool is_sent;
    int signo = 0;
    if (signals->own_fd < 0) {
        signo = signals_read(signals->fd, &is_sent);
        signals->is_interrupted |= signo == SIGINT && !is_sent;
        signals->is_told_to_end |= signo != 0 && signo != SIGCHLD;
        return signo;
    }
    ssize_t len =
        signals->fd >= 0 ? packet_receive(signals->fd, &signo, sizeof(signo), MSG_DONTWAIT) : -1;
    if (len == 0) {
        /* The socket stays open, because the caller still sends to its number. */
        signals->fd = -1;
        signo = SIGKILL;
    }
    return signo;
}

void signals_follow(struct signals *signals, int fd)
{
    /* In gVisor, an inherited signalfd delivers the signals of the process that has created it. */
    close(signals->fd);
    signals->own_fd = signals_set_fd(-1, &signals->taken);
    signals->fd = fd;
}

void signals_restore(const struct signals *signals)
{
    sigaction(SIGCHLD, &signals->chld_before, NULL);
    sigaction(SIGPIPE, &signals->pipe_before, NULL);
    sigprocmask(SIG_SETMASK, &signals->mask_before, NULL);
}

bool signals_is_stop(int signo)
{
    return signo == SIGINT || signo == SIGTERM || signo == SIGQUIT;
}

bool signals_is_for_job(int signo)
{
    return signals_is_stop(signo) || signo == SIGHUP || signo == SIGTSTP || signo == SIGWINCH;
}

const char *signals_short_name(int signo)
{
    static const char *const names[NSIG] = {
        [SIGHUP] = "HUP",       [SIGINT] = "INT",   [SIGQUIT] = "QUIT",   [SIGILL] = "ILL",
        [SIGTRAP] = "TRAP",     [SIGABRT] = "ABRT", [SIGBUS] = "BUS",     [SIGFPE] = "FPE",
        [SIGKILL] = "KILL",     [SIGUSR1] = "USR1", [SIGSEGV] = "SEGV",   [SIGUSR2] = "USR2",
        [SIGPIPE] = "PIPE",     [SIGALRM] = "ALRM", [SIGTERM] = "TERM",   [SIGCHLD] = "CHLD",
        [SIGCONT] = "CONT",     [SIGSTOP] = "STOP", [SIGTSTP] = "TSTP",   [SIGTTIN] = "TTIN",
        [SIGTTOU] = "TTOU",     [SIGURG] = "URG",   [SIGXCPU] = "XCPU",   [SIGXFSZ] = "XFSZ",
        [SIGVTALRM] = "VTALRM", [SIGPROF] = "PROF", [SIGWINCH] = "WINCH", [SIGPOLL] = "POLL",
        [SIGPWR] = "PWR",       [SIGSYS] = "SYS",
#ifdef SIGSTKFLT
        [SIGSTKFLT] = "STKFLT",
#endif
    };
    return signo > 0 && signo < NSIG ? names[signo] : NULL;
}

const char *signals_name(int signo, char ret[SIGNALS_NAME_CAP])
{
    const char *name = signals_short_name(signo);
    if (name != NULL) {
        snprintf(ret, SIGNALS_NAME_CAP, "SIG%s", name);
    } else {
        snprintf(ret, SIGNALS_NAME_CAP, "SIGRTMIN%+d", signo - SIGRTMIN);
    }
    return ret;
}
