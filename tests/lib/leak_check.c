/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps LeakSanitizer from hanging in a process that receives SIGCONT while it exits. That is
 * common, because rlock, timeout(1) and a terminal's hangup all send SIGCONT right after the signal
 * that ends a process. The runner always contains this file; rlock and rlockd do if SAN is set.
 *
 * The leak check attaches to the process with ptrace(2), which sends SIGSTOP, and waits for the
 * stop. SIGCONT discards a pending SIGSTOP, so the check would wait for ever. The handler below
 * sends that SIGSTOP again.
 *
 * The check can still hang on a thread that blocks SIGCONT and outlives main(), such as the
 * daemon's thread in cmdline.c. The handler also takes gdb or strace for the leak check.
 */

#include "tests/lib/instrumented.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static bool leak_check_is_attached(void)
{
    char status[1024] = "";
    int fd = open("/proc/thread-self/status", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t len = read(fd, status, sizeof(status) - 1);
    close(fd);
    return len > 0 && strstr(status, "\nTracerPid:\t0\n") == NULL;
}

static bool leak_check_has_lost_sigstop(void)
{
    static const struct timespec moment = {.tv_nsec = 10000000};
    if (!leak_check_is_attached()) {
        return false;
    }
    /* Wait for a SIGSTOP in flight, because the check might have attached after SIGCONT. This
     * thread then resumes after the check, and a second SIGSTOP would stop the process for ever. */
    (void)nanosleep(&moment, NULL);
    return leak_check_is_attached();
}

static void leak_check_handle_sigcont(int signo)
{
    int saved_errno = errno;
    (void)signo;
    if (leak_check_has_lost_sigstop()) {
        (void)raise(SIGSTOP);
    }
    errno = saved_errno;
}

static void leak_check_prepare(void)
{
    struct sigaction action = {.sa_handler = leak_check_handle_sigcont, .sa_flags = SA_RESTART};
    sigset_t sigcont;
    sigemptyset(&sigcont);
    sigaddset(&sigcont, SIGCONT);
    sigaction(SIGCONT, &action, NULL);
    sigprocmask(SIG_UNBLOCK, &sigcont, NULL);
    /* The check first tries ptrace(2) in a child, and warns if it cannot wait for that child. */
    (void)signal(SIGCHLD, SIG_DFL);
}

/* atexit() handlers run in reverse order, and the sanitizer has registered its leak check first. */
__attribute__((constructor)) static void leak_check_register(void)
{
    if (IS_INSTRUMENTED) {
        (void)atexit(leak_check_prepare);
    }
}
