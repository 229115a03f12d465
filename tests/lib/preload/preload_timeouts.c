/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes a program in any language follow the clock of preload_clock.c, which must come after this
 * library in LD_PRELOAD. CLOCK_MONOTONIC becomes the same as CLOCK_BOOTTIME, and /proc/uptime is
 * missing. Each wait with a timeout lasts until that clock has advanced by the timeout.
 */

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))
#define NEVER INT64_MAX

enum { SLICE_MS = 5, NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

/* --- the clocks ------------------------------------------------------------------------------- */

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    static __typeof__(&clock_gettime) _Atomic next;
    if (next == NULL) {
        next = NEXT(clock_gettime);
    }
    if (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE) {
        clock = CLOCK_BOOTTIME;
    }
    return next(clock, ret);
}

int open64(const char *path, int flags, ...)
{
    mode_t mode = 0;
    if (strcmp(path, "/proc/uptime") == 0) {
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

static int64_t to_ns(const struct timespec *time)
{
    return time->tv_sec >= NEVER / NS_PER_S ? NEVER : time->tv_sec * NS_PER_S + time->tv_nsec;
}

static int64_t now_ns(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return to_ns(&now);
}

/* --- waits for a duration --------------------------------------------------------------------- */

static int64_t deadline_ns(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : now_ns(CLOCK_BOOTTIME) + (int64_t)timeout_ms * NS_PER_MS;
}

int poll(struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
    int64_t end_ns = deadline_ns(timeout_ms);
    int n_ready;
    do {
        n_ready = NEXT(poll)(fds, n_fds, timeout_ms > 0 ? SLICE_MS : timeout_ms);
    } while (n_ready == 0 && now_ns(CLOCK_BOOTTIME) < end_ns);
    return n_ready;
}

/* The C library calls this function instead where it checks lengths at run time. */
int __poll_chk(struct pollfd *fds, nfds_t n_fds, int timeout_ms, size_t fds_len);
int __poll_chk(struct pollfd *fds, nfds_t n_fds, int timeout_ms, size_t fds_len)
{
    (void)fds_len;
    return poll(fds, n_fds, timeout_ms);
}

int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask)
{
    int64_t end_ns = deadline_ns(timeout_ms);
    int n_events;
    do {
        n_events = NEXT(epoll_pwait)(fd, events, max, timeout_ms > 0 ? SLICE_MS : timeout_ms, mask);
    } while (n_events == 0 && now_ns(CLOCK_BOOTTIME) < end_ns);
    return n_events;
}

/* --- waits until an instant ------------------------------------------------------------------- */

/* The end of a slice that begins now, on the machine's CLOCK_MONOTONIC. */
static struct timespec slice_end(void)
{
    struct timespec now;
    (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    int64_t ns = to_ns(&now) + (int64_t)SLICE_MS * NS_PER_MS;
    return (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *left)
{
    if ((flags & TIMER_ABSTIME) == 0) {
        return NEXT(clock_nanosleep)(clock, flags, time, left);
    }
    int error = 0;
    while (error == 0 && now_ns(clock) < to_ns(time)) {
        struct timespec end = slice_end();
        error = NEXT(clock_nanosleep)(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
    }
    return error;
}

int sem_clockwait(sem_t *restrict sem, clockid_t clock, const struct timespec *restrict at)
{
    int r;
    do {
        struct timespec end = slice_end();
        r = NEXT(sem_clockwait)(sem, CLOCK_MONOTONIC, &end);
    } while (r != 0 && errno == ETIMEDOUT && now_ns(clock) < to_ns(at));
    return r;
}

int sem_timedwait(sem_t *restrict sem, const struct timespec *restrict at)
{
    return sem_clockwait(sem, CLOCK_REALTIME, at);
}

/* A condition does not reveal its clock, but the two clocks are decades apart. The end of a slice
 * is reported as a spurious wakeup, because a signal could get lost between two slices. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict at)
{
    clockid_t clock = to_ns(at) > now_ns(CLOCK_REALTIME) / 2 ? CLOCK_REALTIME : CLOCK_BOOTTIME;
    struct timespec end = slice_end();
    int error = pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &end);
    return error == ETIMEDOUT && now_ns(clock) < to_ns(at) ? 0 : error;
}
