/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The relay blocks all signals, so that a `kill 0` of the command does not end it. It writes one
 * byte for each signal of the terminal, and ignores the signals that processes send with kill(2).
 */

#include "proto/cli/process/terminal_relay.h"

#include "proto/cli/base/packet.h"

#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* TSTP is left out, because rlock stops its own group when the command has stopped. */
static int terminal_relay_open_signals(void)
{
    sigset_t set;
    sigfillset(&set);
    sigprocmask(SIG_BLOCK, &set, NULL);
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGQUIT);
    sigaddset(&set, SIGHUP);
    sigaddset(&set, SIGWINCH);
    return signalfd(-1, &set, SFD_NONBLOCK);
}

/* Reads all pending signals. `fd`: where to report them; -1: nowhere. */
static void terminal_relay_report(int signals_fd, int fd)
{
    struct signalfd_siginfo info;
    while (read(signals_fd, &info, sizeof(info)) == sizeof(info)) {
        char signo = (char)info.ssi_signo;
        if (fd >= 0 && (info.ssi_code == SI_KERNEL || info.ssi_code == SI_QUEUE)) {
            (void)send(fd, &signo, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
        }
    }
}

void terminal_relay_run(int fd, int terminal_fd, pid_t group)
{
    const pid_t home = getpgrp();
    struct pollfd fds[] = {{.fd = fd, .events = POLLIN},
                           {.fd = terminal_relay_open_signals(), .events = POLLIN}};
    if (fds[1].fd < 0 || setpgid(0, group) != 0) {
        _exit(0);
    }
    terminal_relay_report(fds[1].fd, -1); /* these were for rlock's group */
    (void)send(fd, "", 1, MSG_NOSIGNAL);
    while (fds[0].revents == 0) {
        (void)poll(fds, 2, -1);
        terminal_relay_report(fds[1].fd, fd);
    }
    /* A calling script that has read the terminal since rlock's death has been stopped for that. */
    if (tcgetpgrp(terminal_fd) == group && tcsetpgrp(terminal_fd, home) == 0 &&
        setpgid(0, home) == 0) {
        (void)kill(0, SIGCONT);
    }
    _exit(0);
}

bool terminal_relay_await(int fd)
{
    char byte;
    return packet_receive(fd, &byte, 1, 0) == 1;
}

int terminal_relay_next(int fd)
{
    unsigned char signo;
    return packet_receive(fd, &signo, 1, MSG_DONTWAIT) == 1 ? signo : 0;
}

void terminal_relay_stop(int fd, pid_t pid)
{
    int status;
    (void)shutdown(fd, SHUT_WR);
    if (waitpid(pid, &status, WNOHANG) != 0) {
        return; /* it has ended, and might have been reaped before */
    }
    do {
        (void)kill(pid, SIGCONT); /* SIGSTOP for the command's group stops it, too */
    } while (waitpid(pid, &status, WUNTRACED) == pid && WIFSTOPPED(status));
}

void terminal_relay_notify(pid_t pid, int signo)
{
    (void)sigqueue(pid, signo, (union sigval){0});
}
