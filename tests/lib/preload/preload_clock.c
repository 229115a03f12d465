/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A clock for a process under test, loaded before the C library with LD_PRELOAD. CLOCK_BOOTTIME and
 * CLOCK_REALTIME return the times in a page that the test has mapped as well
 * (tests/lib/fake/clock_page.h). CLOCK_MONOTONIC is not shifted, since it stands still while a
 * machine sleeps.
 *
 * The kernel wakes a process with a timer on CLOCK_BOOTTIME when the machine has slept past it.
 * Here the machine has not slept, so the poll is cut into slices, and the timer is set anew when
 * the clock has moved. While the test has stopped the clock, the timer is either due or off.
 *
 * Without a page it changes nothing. It allocates nothing and looks up no name before the first
 * call for the time, because redis-server's allocator makes that call before anything else has
 * begun.
 */

#include "tests/lib/fake/clock_page.h"
#include "tests/lib/preload/no_processor_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { SLICE_MS = 5, TIMERS_MAX = 8, MASK_LEN = 8 /* of the kernel's signals */ };

static struct clock_page *page;

/* The timers that are set to an instant of CLOCK_BOOTTIME. rlock and each of its connections have
 * one. If a process has more, they share the last entry. */
static struct timer {
    bool is_set;
    int fd;
    struct itimerspec at; /* what it was set to, in the shifted clock */
    int64_t boottime_ms;  /* the shift at that time */
    int64_t sequence;     /* the page's sequence number at that time */
    int64_t early_ms;     /* by how much it fires early */
} timers[TIMERS_MAX];

/* The child of `rlock run` goes on with the timers, so the parent must not set them anew. */
static void clock_forget_timers(void)
{
    memset(timers, 0, sizeof(timers));
}

__attribute__((constructor)) static void clock_map(void)
{
    if (strcmp(program_invocation_short_name, "rlock") == 0) {
        (void)pthread_atfork(NULL, clock_forget_timers, NULL);
    }
    const char *path = getenv(CLOCK_PAGE_VARIABLE);
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *map = mmap(NULL, sizeof(*page), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        page = map != MAP_FAILED ? map : NULL;
        close(fd);
    }
}

static void clock_add(struct timespec *time, int64_t ms)
{
    int64_t nsec = time->tv_nsec + ms % 1000 * 1000000;
    time->tv_sec += ms / 1000 + (nsec >= 1000000000) - (nsec < 0);
    time->tv_nsec =
        nsec + (nsec < 0) * INT64_C(1000000000) - (nsec >= 1000000000) * INT64_C(1000000000);
}

/* The countdown is over: this reading finds that time has passed. */
static void clock_happen(void)
{
    page->realtime_ms += page->stall_ms;
    page->boottime_ms += page->jump_ms + page->stall_ms;
}

/* Reads one of the machine's clocks, unless it was stopped at `stopped_ns`, and shifts it. */
static int clock_read_shifted(clockid_t clock, int64_t stopped_ns, int64_t shift_ms,
                              struct timespec *ret)
{
    if (stopped_ns != 0) {
        *ret = (struct timespec){.tv_sec = stopped_ns / 1000000000,
                                 .tv_nsec = stopped_ns % 1000000000};
    } else if (syscall(SYS_clock_gettime, clock, ret) != 0) {
        return -1;
    }
    clock_add(ret, shift_ms);
    return 0;
}

static int clock_read(clockid_t clock, struct timespec *ret)
{
    switch (clock) {
    case CLOCK_BOOTTIME:
        return clock_read_shifted(clock, page->stopped_boottime_ns, page->boottime_ms, ret);
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return clock_read_shifted(clock, page->stopped_realtime_ns, page->realtime_ms, ret);
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
        return clock_read_shifted(clock, page->stopped_monotonic_ns, 0, ret);
    default:
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    if (page == NULL) {
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
    if (clock == CLOCK_BOOTTIME) {
        page->n_reads++;
        if (page->countdown > 0 && --page->countdown == 0) {
            clock_happen();
        }
    }
    /* A reading that overlaps a stop or a start is repeated, so that time never goes backwards. */
    for (;;) {
        int64_t sequence = page->sequence;
        int r = clock_read(clock, ret);
        if (sequence % 2 == 0 && sequence == page->sequence) {
            return r;
        }
        (void)sched_yield();
    }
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

static int timer_set(struct timer *timer)
{
    struct itimerspec real = timer->at;
    timer->sequence = page->sequence;
    timer->boottime_ms = page->boottime_ms;
    clock_add(&real.it_value, -(timer->boottime_ms + timer->early_ms));
    if (real.it_value.tv_sec < 0) {
        /* it has expired; 0 would mean that it is not set */
        real.it_value = (struct timespec){.tv_nsec = 1};
    } else if (page->stopped_boottime_ns != 0) {
        int64_t at_ns = real.it_value.tv_sec * INT64_C(1000000000) + real.it_value.tv_nsec;
        real.it_value = (struct timespec){.tv_nsec = at_ns <= page->stopped_boottime_ns ? 1 : 0};
    }
    return (int)syscall(SYS_timerfd_settime, timer->fd, TFD_TIMER_ABSTIME, &real, NULL);
}

static void timer_forget(int fd)
{
    for (struct timer *timer = timers; timer < timers + TIMERS_MAX; timer++) {
        if (timer->fd == fd) {
            timer->is_set = false;
        }
    }
}

static struct timer *timer_find_unused(void)
{
    struct timer *timer = timers;
    while (timer->is_set && timer < timers + TIMERS_MAX - 1) {
        timer++;
    }
    return timer;
}

/* A new timer can have the descriptor of one that was closed while it was set. */
int timerfd_create(int clock, int flags)
{
    int fd = (int)syscall(SYS_timerfd_create, clock, flags);
    timer_forget(fd);
    return fd;
}

int timerfd_settime(int fd, int flags, const struct itimerspec *new, struct itimerspec *old)
{
    bool is_off = new->it_value.tv_sec == 0 && new->it_value.tv_nsec == 0;
    timer_forget(fd);
    if (page == NULL || is_off || (flags & TFD_TIMER_ABSTIME) == 0) {
        return (int)syscall(SYS_timerfd_settime, fd, flags, new, old);
    }
    page->n_timers++;
    struct timer *timer = timer_find_unused();
    /* If it is set to the same instant again, it fires in time. */
    bool is_restore = new->it_value.tv_sec == timer->at.it_value.tv_sec &&new->it_value.tv_nsec ==
                      timer->at.it_value.tv_nsec;
    timer->early_ms = is_restore ? 0 : (int64_t)page->early_ms;
    timer->fd = fd;
    timer->at = *new;
    timer->is_set = true;
    return timer_set(timer);
}

/* How long to sleep at a time, after a look at whether the clock has moved. */
static int wait_slice(int timeout_ms)
{
    for (struct timer *timer = timers; page != NULL && timer < timers + TIMERS_MAX; timer++) {
        if (timer->is_set &&
            (timer->boottime_ms != page->boottime_ms || timer->sequence != page->sequence)) {
            timer->is_set = timer_set(timer) == 0; /* it fails after close(2) */
        }
    }
    return page == NULL || (timeout_ms >= 0 && timeout_ms <= SLICE_MS) ? timeout_ms : SLICE_MS;
}

/* Returns the result of a wait. */
static int wait_count_events(int n_events)
{
    if (page != NULL && n_events > 0) {
        page->n_events++;
    }
    return n_events;
}

int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask)
{
    for (;;) {
        int slice_ms = wait_slice(timeout_ms);
        int n = (int)syscall(SYS_epoll_pwait, fd, events, max, slice_ms, mask, MASK_LEN);
        if (n != 0 || slice_ms == timeout_ms) {
            return wait_count_events(n);
        }
        timeout_ms -= timeout_ms > 0 ? slice_ms : 0;
    }
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    return epoll_pwait(fd, events, max, timeout_ms, NULL);
}

int poll(struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
    for (;;) {
        int slice_ms = wait_slice(timeout_ms);
        struct timespec slice = {.tv_sec = slice_ms / 1000, .tv_nsec = slice_ms % 1000 * 1000000};
        int n = (int)syscall(SYS_ppoll, fds, n_fds, slice_ms < 0 ? NULL : &slice, NULL, MASK_LEN);
        if (n != 0 || slice_ms == timeout_ms) {
            return wait_count_events(n);
        }
        timeout_ms -= timeout_ms > 0 ? slice_ms : 0;
    }
}
