/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The tests' clock in a process under test, loaded before the C library with LD_PRELOAD. The
 * process reads the times of a page that the test has mapped as well (tests/lib/fake/clock_page.h).
 * clock_waits.c makes its timeouts and timers follow that clock.
 *
 * Without a page it changes nothing. It allocates nothing and looks up no name before the first
 * call for the time, because redis-server's allocator makes that call before anything else has
 * begun.
 */

#include "tests/lib/preload/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

struct clock_page *page;

/* The programs change their names later. */
static bool is_rlock, is_rlockd;

__attribute__((constructor)) static void clock_map(void)
{
    is_rlock = strcmp(program_invocation_short_name, "rlock") == 0;
    is_rlockd = strcmp(program_invocation_short_name, "rlockd") == 0;
    const char *path = getenv(CLOCK_PAGE_VARIABLE);
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *map = mmap(NULL, sizeof(*page), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        page = map != MAP_FAILED ? map : NULL;
        close(fd);
    }
}

/* --- readings --------------------------------------------------------------------------------- */

/* A reading that overlaps a stop or a start is repeated, so that time never goes backwards. */
static int64_t clock_monotonic_ns(void)
{
    for (;;) {
        int64_t sequence = page->sequence;
        int64_t ns = page->stopped_ns;
        if (ns == 0) {
            struct timespec machine;
            (void)syscall(SYS_clock_gettime, CLOCK_BOOTTIME, &machine);
            ns = to_ns(&machine);
        }
        ns += page->passed_ms * NS_PER_MS;
        if (sequence % 2 == 0 && sequence == page->sequence) {
            return ns;
        }
        (void)sched_yield();
    }
}

int64_t clock_now_ns(clockid_t clock)
{
    switch (clock) {
    case CLOCK_BOOTTIME:
        return clock_monotonic_ns() + page->slept_ms * NS_PER_MS;
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return clock_monotonic_ns() + page->epoch_ns + page->realtime_ms * NS_PER_MS;
    default:
        return clock_monotonic_ns();
    }
}

static bool clock_is_replaced(clockid_t clock)
{
    switch (clock) {
    case CLOCK_MONOTONIC:
        /* The daemon limits its busy polling by this clock, so it would never become idle. Its
         * timers use the coarse clock; see clock_getres(). */
        return page != NULL && !is_rlockd;
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_BOOTTIME:
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return page != NULL;
    default:
        return false;
    }
}

/* libuv reads CLOCK_MONOTONIC_COARSE for its timers if that clock has a resolution of 1 ms. */
int clock_getres(clockid_t clock, struct timespec *ret)
{
    int r = (int)syscall(SYS_clock_getres, clock, ret);
    if (page != NULL && clock == CLOCK_MONOTONIC_COARSE && ret != NULL) {
        *ret = from_ns(NS_PER_MS);
    }
    return r;
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    if (!clock_is_replaced(clock)) {
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
    if (clock == CLOCK_BOOTTIME) {
        page->n_reads++;
        if (page->countdown > 0 && --page->countdown == 0) {
            page->slept_ms += page->jump_ms;
            page->passed_ms += page->stall_ms;
        }
    }
    *ret = from_ns(clock_now_ns(clock));
    return 0;
}

int gettimeofday(struct timeval *restrict ret, void *restrict zone)
{
    struct timespec now;
    (void)zone;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    *ret = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *ret)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (ret != NULL) {
        *ret = now.tv_sec;
    }
    return now.tv_sec;
}

/* --- other sources of time -------------------------------------------------------------------- */

/* Without /proc/uptime, the libraries for Java and Node.js read CLOCK_MONOTONIC. */
int open64(const char *path, int flags, ...)
{
    mode_t mode = 0;
    if (page != NULL && strcmp(path, "/proc/uptime") == 0) {
        errno = ENOENT;
        return -1;
    }
    if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE) {
        va_list args;
        va_start(args, flags);
        mode = va_arg(args, mode_t);
        va_end(args);
    }
    return openat(AT_FDCWD, path, flags, mode);
}

/* Valkey 9.1 reads the processor's counter if /proc/cpuinfo says that its rate is constant. So a
 * server finds that file empty. */
FILE *fopen64(const char *restrict path, const char *restrict mode)
{
    bool is_server = strstr(program_invocation_short_name, "-server") != NULL;
    bool is_hidden = is_server && strcmp(path, "/proc/cpuinfo") == 0;
    return NEXT(fopen64)(is_hidden ? "/dev/null" : path, mode);
}

/* --- the times of rlock's signals ------------------------------------------------------------- */

int kill(pid_t pid, int signo)
{
    if (page != NULL && is_rlock && signo != 0 && page->n_signals < CLOCK_PAGE_SIGNALS_MAX) {
        int i = page->n_signals;
        page->signals[i].signo = signo;
        page->signals[i].at_ms = clock_now_ns(CLOCK_BOOTTIME) / NS_PER_MS;
        page->n_signals = i + 1;
    }
    return (int)syscall(SYS_kill, pid, signo);
}
