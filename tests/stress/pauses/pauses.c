/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Pauses rlock and rlockd at random, as a busy machine does, so that the races of tests show. With
 * PAUSES=1, the linker directs some of their system calls here (pauses.mk). Calls inside
 * shared libraries do not pause.
 *
 * A paused thread yields its processor instead of sleeping, because it must not count as idle
 * (tests/lib/idle.h). Pauses become rarer with each call, so that a test with a million requests
 * gets only a few more than a short one.
 */

#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum {
    PAUSES_FIRST_ODDS = 32,    /* initially, one call in N pauses */
    PAUSES_CALLS_PER_ODDS = 4, /* the odds grow by one every N calls */
    PAUSES_SHORTEST_US = 250,
    PAUSES_DOUBLINGS_MAX = 7, /* the longest pause is 32 ms */
};

/* The machine's time, also in a process that has the tests' clock. */
static int64_t pauses_now_us(void)
{
    struct timespec now;
    (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000) + now.tv_nsec / 1000;
}

static void pauses_roll_dice(void)
{
    static _Atomic uint32_t n_calls;
    int saved_errno = errno;
    uint32_t dice[2] = {1, 0};
    (void)syscall(SYS_getrandom, dice, sizeof(dice), 0);
    if (dice[0] % (PAUSES_FIRST_ODDS + n_calls++ / PAUSES_CALLS_PER_ODDS) == 0) {
        int64_t end_us =
            pauses_now_us() + (PAUSES_SHORTEST_US << dice[1] % (PAUSES_DOUBLINGS_MAX + 1));
        while (pauses_now_us() < end_us) {
            (void)sched_yield();
        }
    }
    errno = saved_errno;
}

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are types and lists */
#define WRAP(type, name, parameters, arguments) \
    type __real_##name parameters;              \
    type __wrap_##name parameters;              \
    type __wrap_##name parameters               \
    {                                           \
        pauses_roll_dice();                     \
        type result = __real_##name arguments;  \
        pauses_roll_dice();                     \
        return result;                          \
    }
/* NOLINTEND(bugprone-macro-parentheses) */

WRAP(ssize_t, read, (int fd, void *bytes, size_t len), (fd, bytes, len))
WRAP(ssize_t, write, (int fd, const void *bytes, size_t len), (fd, bytes, len))
WRAP(ssize_t, recv, (int fd, void *bytes, size_t len, int flags), (fd, bytes, len, flags))
WRAP(ssize_t, send, (int fd, const void *bytes, size_t len, int flags), (fd, bytes, len, flags))
WRAP(ssize_t, recvmsg, (int fd, struct msghdr *message, int flags), (fd, message, flags))
WRAP(ssize_t, sendmsg, (int fd, const struct msghdr *message, int flags), (fd, message, flags))
WRAP(int, connect, (int fd, const struct sockaddr *address, socklen_t len), (fd, address, len))
WRAP(int, poll, (struct pollfd * fds, nfds_t n_fds, int timeout_ms), (fds, n_fds, timeout_ms))
WRAP(int, kill, (pid_t pid, int signo), (pid, signo))
WRAP(pid_t, fork, (void), ())
