/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Virtual time for a server with an epoll loop, loaded with LD_PRELOAD. All clocks stand still
 * until the test moves them, so no timeout depends on the speed of the machine.
 * tests/stress/longlife/clock.py is the other end.
 *
 * RLOCK_TEST_TIME names a file with the time: CLOCK_REALTIME and CLOCK_BOOTTIME in milliseconds.
 *
 * RLOCK_TEST_PROBE is the descriptor of a socket on which the test asks whether the server is idle.
 * The server answers each byte as soon as it has no event and no timer to handle: with 'w' if it
 * has worked since its previous answer, and with 'i' otherwise.
 */

#include "tests/lib/preload/no_processor_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define NEVER INT64_MAX

enum {
    KERNEL_SIGSET_LEN = 8,
    SPIN_US = 100, /* how long a poll without a timeout takes on CLOCK_MONOTONIC */
};

struct virtual_time {
    _Atomic int64_t realtime_ms;
    _Atomic int64_t boottime_ms;
};

static const struct virtual_time *now; /* NULL until the constructor has run */
static int probe_fd = -1;
static bool has_worked = true;

/* Added to CLOCK_MONOTONIC, so that a loop that spins for some microseconds comes to an end. */
static _Atomic int64_t spun_us;

static int timer_fd = -1; /* the daemon has one timerfd, on CLOCK_BOOTTIME */
static int64_t timer_at_ms = NEVER;

__attribute__((constructor)) static void virtual_time_open(void)
{
    const char *path = getenv("RLOCK_TEST_TIME");
    const char *probe = getenv("RLOCK_TEST_PROBE");
    if (path == NULL || probe == NULL) {
        abort();
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *map = mmap(NULL, sizeof(*now), PROT_READ, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED) {
        abort();
    }
    close(fd);
    now = map;
    probe_fd = (int)strtol(probe, NULL, 10);
}

/* --- clocks ----------------------------------------------------------------------------------- */

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    int64_t us;
    if (now == NULL) { /* the allocator of redis-server reads the clock before any constructor */
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        us = now->realtime_ms * 1000;
        break;
    case CLOCK_BOOTTIME:
        us = now->boottime_ms * 1000;
        break;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
        us = now->boottime_ms * 1000 + spun_us;
        break;
    default:
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
    *ret = (struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
    return 0;
}

int gettimeofday(struct timeval *restrict ret, void *restrict zone)
{
    struct timespec wall;
    (void)zone;
    (void)clock_gettime(CLOCK_REALTIME, &wall);
    *ret = (struct timeval){.tv_sec = wall.tv_sec, .tv_usec = wall.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *ret)
{
    struct timespec wall;
    (void)clock_gettime(CLOCK_REALTIME, &wall);
    if (ret != NULL) {
        *ret = wall.tv_sec;
    }
    return wall.tv_sec;
}

/* --- the timer -------------------------------------------------------------------------------- */

int timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    static const struct itimerspec off;
    int64_t ms = value->it_value.tv_sec * 1000 + value->it_value.tv_nsec / 1000000;
    timer_fd = fd;
    if (value->it_value.tv_sec == 0 && value->it_value.tv_nsec == 0) {
        timer_at_ms = NEVER;
    } else if ((flags & TFD_TIMER_ABSTIME) != 0) {
        timer_at_ms = ms;
    } else {
        timer_at_ms = now->boottime_ms + ms;
    }
    return (int)syscall(SYS_timerfd_settime, fd, 0, &off, old);
}

/* If the timer is due, makes its descriptor readable before it returns. */
static void timer_fire_if_due(void)
{
    static const struct itimerspec at_once = {.it_value.tv_nsec = 1};
    if (timer_at_ms > now->boottime_ms) {
        return;
    }
    timer_at_ms = NEVER;
    if (syscall(SYS_timerfd_settime, timer_fd, 0, &at_once, NULL) == 0) {
        struct pollfd timer = {.fd = timer_fd, .events = POLLIN};
        while (poll(&timer, 1, -1) < 0 && errno == EINTR) {
        }
    }
}

/* --- waiting ---------------------------------------------------------------------------------- */

/* The probe is read only now, so that it survives an exec(). The server ends if the test has. */
static void probe_answer(void)
{
    char probe, answer = has_worked ? 'w' : 'i';
    if (read(probe_fd, &probe, 1) != 1 || write(probe_fd, &answer, 1) != 1) {
        _exit(EXIT_FAILURE);
    }
    has_worked = false;
}

/* Sleeps until there is an event, a signal or a probe. Returns whether there is a probe. */
static bool probe_await(int epoll_fd)
{
    struct pollfd fds[] = {{.fd = probe_fd, .events = POLLIN}, {.fd = epoll_fd, .events = POLLIN}};
    return poll(fds, 2, -1) > 0 && fds[0].revents != 0;
}

/* A probe is answered after a search for events that began later than the probe arrived. */
int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask)
{
    int64_t until_ms = timeout_ms < 0 ? NEVER : now->boottime_ms + timeout_ms;
    bool is_probed = false;
    if (timeout_ms == 0) {
        spun_us += SPIN_US;
    }
    for (;;) {
        timer_fire_if_due();
        int n_events = (int)syscall(SYS_epoll_pwait, fd, events, max, 0, mask, KERNEL_SIGSET_LEN);
        if (n_events != 0 || now->boottime_ms >= until_ms) {
            has_worked = true;
            return n_events;
        }
        if (is_probed) {
            probe_answer();
        }
        is_probed = probe_await(fd);
    }
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    return epoll_pwait(fd, events, max, timeout_ms, NULL);
}
