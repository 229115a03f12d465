/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes the timeouts and timers of a process follow the tests' clock (preload_clock.c): those of
 * poll(2), epoll and timerfd, and those that are given as an instant. nanosleep(2) keeps real time,
 * so `sleep 600` is a command that outlasts the test.
 *
 * A thread does not wake up to read the clock, because it would never be idle. It writes the end of
 * its wait into the page, and the test sends CLOCK_PAGE_SIGNAL when that time has come:
 *
 *     thread:  write due_ns --> read the clock --> sleep until a signal, or the real end --> ...
 *     test:    advance the clock --> read due_ns --> signal
 */

#include "tests/lib/preload/clock.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define PER_THREAD _Thread_local __attribute__((tls_model("initial-exec")))
#define NEVER CLOCK_PAGE_NEVER

enum {
    NAP_MAX_S = 3600,
    NAP_SLICE_MS = 5, /* for a thread that the test cannot signal */
    TIMERS_MAX = 64,
    TIMER_SPINS_MAX = 1000000,
    KERNEL_SIGSET_LEN = 8,
};

static int64_t min_ns(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t now_ns(void)
{
    return clock_now_ns(CLOCK_MONOTONIC);
}

/* --- naps: single sleeps in the kernel -------------------------------------------------------- */

static PER_THREAD struct {
    pid_t tid;                   /* differs from the thread's own after a fork */
    struct clock_waiter *waiter; /* NULL: the test cannot signal this thread */
    struct timespec timeout;     /* what the kernel gets */
    volatile sig_atomic_t is_woken;
    sigset_t mask_before;
} nap;

/* The signal can arrive before the thread sleeps, and the C library repeats an interrupted wait for
 * a condition. In both cases, the kernel then reads a timeout that has expired. */
static void nap_on_signal(int signo)
{
    (void)signo;
    nap.timeout = (struct timespec){0};
    nap.is_woken = true;
}

/* Enters the thread into the page, so that the test finds it even as an orphan. Takes the entry of
 * a thread that has ended if possible. Returns NULL if the test cannot signal the thread. */
static struct clock_waiter *nap_claim_waiter(pid_t new_tid)
{
    struct stat pids;
    if (stat("/proc/self/ns/pid", &pids) != 0 || pids.st_ino != page->pid_namespace) {
        return NULL;
    }
    for (int i = 0; i < CLOCK_PAGE_WAITERS_MAX; i++) {
        struct clock_waiter *waiter = &page->waiters[i];
        pid_t tid = waiter->tid;
        bool is_free =
            tid == 0 || tid == new_tid || (syscall(SYS_tkill, tid, 0) != 0 && errno == ESRCH);
        (void)atomic_compare_exchange_strong(&page->n_waiters, &(int){i}, i + 1);
        if (is_free && atomic_compare_exchange_strong(&waiter->tid, &tid, new_tid)) {
            return waiter;
        }
    }
    return NULL;
}

/* The parent enters its child, because it can exit before the child has run. */
pid_t fork(void)
{
    pid_t pid = NEXT(fork)();
    if (pid > 0 && page != NULL) {
        (void)nap_claim_waiter(pid);
    }
    return pid;
}

/* Prepares a sleep until `due_ns`, and sets nap.timeout to its longest duration. */
static void nap_begin(int64_t due_ns)
{
    pid_t tid = (pid_t)syscall(SYS_gettid);
    if (nap.tid != tid) {
        /* This replaces the handler with which Go preempts goroutines. */
        const struct sigaction action = {.sa_handler = nap_on_signal,
                                         .sa_flags = SA_RESTART | SA_ONSTACK};
        (void)sigaction(CLOCK_PAGE_SIGNAL, &action, NULL);
        nap.tid = tid;
        nap.waiter = nap_claim_waiter(tid);
    }
    nap.is_woken = false;
    sigset_t wake;
    sigemptyset(&wake);
    if (nap.waiter != NULL) {
        nap.waiter->due_ns = due_ns;
        sigaddset(&wake, CLOCK_PAGE_SIGNAL);
    }
    (void)pthread_sigmask(SIG_UNBLOCK, &wake, &nap.mask_before);

    bool is_stopped = page->stopped_ns != 0;
    int64_t left_ns = due_ns - now_ns();
    int64_t max_ns = nap.waiter != NULL ? (int64_t)NAP_MAX_S * NS_PER_S : NAP_SLICE_MS * NS_PER_MS;
    if (left_ns <= 0) {
        nap.timeout = from_ns(0);
    } else {
        nap.timeout = from_ns(is_stopped ? max_ns : min_ns(left_ns, max_ns));
    }
}

/* Returns nap.timeout for the kernel: a duration, or an instant of its CLOCK_MONOTONIC. An expired
 * timeout stays 0: until the present instant, the thread would sleep for its timer slack, and seem
 * idle. */
static struct timespec *nap_timeout(bool is_instant)
{
    if (is_instant && to_ns(&nap.timeout) != 0) {
        struct timespec machine;
        (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &machine);
        nap.timeout = from_ns(to_ns(&machine) + to_ns(&nap.timeout));
    }
    atomic_signal_fence(memory_order_seq_cst);
    if (nap.is_woken) {
        nap.timeout = from_ns(0);
    }
    return &nap.timeout;
}

/* Returns whether the test has woken the thread. */
static bool nap_end(void)
{
    if (nap.waiter != NULL) {
        nap.waiter->due_ns = NEVER;
    }
    if (sigismember(&nap.mask_before, CLOCK_PAGE_SIGNAL)) {
        (void)pthread_sigmask(SIG_SETMASK, &nap.mask_before, NULL);
    }
    return nap.is_woken;
}

/* --- timers ----------------------------------------------------------------------------------- */

/* The descriptors of timers on CLOCK_BOOTTIME. The kernel's timer is set only when it is due, by a
 * thread that polls. rlock and each of its connections have one timer. */
static struct timer {
    bool is_used;
    int fd;
    int64_t set_to_ns;
    _Atomic int64_t fires_at_ns; /* or NEVER */
} timers[TIMERS_MAX];

/* The child of `rlock run` goes on with the timers, so the parent must not fire them. */
static void timers_forget(void)
{
    memset(timers, 0, sizeof(timers));
}

__attribute__((constructor)) static void timers_init(void)
{
    if (strcmp(program_invocation_short_name, "rlock") == 0) {
        (void)pthread_atfork(NULL, timers_forget, NULL);
    }
}

static struct timer *timer_find(int fd)
{
    for (struct timer *timer = timers; timer < timers + TIMERS_MAX; timer++) {
        if (!timer->is_used || timer->fd == fd) {
            timer->fd = fd;
            timer->fires_at_ns = NEVER;
            timer->is_used = true;
            return timer;
        }
    }
    abort();
}

/* A new timer can have the descriptor of one that was closed while it was set. */
int timerfd_create(int clock, int flags)
{
    int fd = (int)syscall(SYS_timerfd_create, clock, flags);
    if (fd >= 0 && page != NULL) {
        timer_find(fd)->set_to_ns = 0;
    }
    return fd;
}

int timerfd_settime(int fd, int flags, const struct itimerspec *new, struct itimerspec *old)
{
    struct timer *timer = page != NULL ? timer_find(fd) : NULL;
    int64_t at_ns = to_ns(&new->it_value);
    if (timer == NULL || at_ns == 0 || (flags & TFD_TIMER_ABSTIME) == 0) {
        return (int)syscall(SYS_timerfd_settime, fd, flags, new, old);
    }
    page->n_timers++;
    /* If it is set to the same instant again, it fires in time. */
    timer->fires_at_ns = at_ns - (at_ns == timer->set_to_ns ? 0 : page->early_ms * NS_PER_MS);
    timer->set_to_ns = at_ns;
    return (int)syscall(SYS_timerfd_settime, fd, 0, &(struct itimerspec){0}, old);
}

/* The kernel fires a timer asynchronously, so this function spins until it has done so. The number
 * of spins is limited, because another thread can read the timer first. */
static void timer_fire(int fd)
{
    struct itimerspec at_once = {.it_value.tv_nsec = 1};
    struct pollfd fired = {.fd = fd, .events = POLLIN};
    if (syscall(SYS_timerfd_settime, fd, 0, &at_once, NULL) != 0) {
        return; /* it was closed */
    }
    for (int i = 0; i < TIMER_SPINS_MAX; i++) {
        if (syscall(SYS_ppoll, &fired, 1, &(struct timespec){0}, NULL, 0) != 0) {
            return;
        }
    }
}

/* Fires the timers that are due. Returns when the next one is due, on CLOCK_MONOTONIC. */
static int64_t timers_run(void)
{
    int64_t next_ns = NEVER;
    for (struct timer *timer = timers; timer < timers + TIMERS_MAX && timer->is_used; timer++) {
        int64_t at_ns = timer->fires_at_ns;
        if (at_ns == NEVER) {
            continue;
        }
        if (at_ns > clock_now_ns(CLOCK_BOOTTIME)) {
            next_ns = min_ns(next_ns, at_ns - page->slept_ms * NS_PER_MS);
        } else if (atomic_compare_exchange_strong(&timer->fires_at_ns, &at_ns, NEVER)) {
            timer_fire(timer->fd);
        }
    }
    return next_ns;
}

/* --- waits for a duration --------------------------------------------------------------------- */

static int64_t wait_end_ns(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : now_ns() + (int64_t)timeout_ms * NS_PER_MS;
}

static int wait_for_fds(struct pollfd *fds, nfds_t n_fds, int64_t end_ns)
{
    for (;;) {
        nap_begin(min_ns(end_ns, timers_run()));
        int n_ready = (int)syscall(SYS_ppoll, fds, n_fds, nap_timeout(false), NULL, 0);
        bool is_woken = nap_end();
        if (n_ready > 0 || (n_ready < 0 && !(errno == EINTR && is_woken))) {
            return n_ready;
        }
        if (now_ns() >= end_ns) {
            (void)timers_run();
            return (int)syscall(SYS_ppoll, fds, n_fds, &(struct timespec){0}, NULL, 0);
        }
    }
}

/* A pause between two attempts also ends in real time. Otherwise, whether a test needs time to pass
 * would depend on whether the first attempt succeeds. */
static int wait_pause(int64_t ns)
{
    nap_begin(now_ns() + ns);
    nap.timeout = from_ns(min_ns(to_ns(&nap.timeout), ns));
    int r = (int)syscall(SYS_ppoll, NULL, 0, nap_timeout(false), NULL, 0);
    return nap_end() ? 0 : r;
}

int usleep(useconds_t us)
{
    return page == NULL ? NEXT(usleep)(us) : wait_pause((int64_t)us * 1000);
}

int poll(struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
    if (page == NULL) {
        return NEXT(poll)(fds, n_fds, timeout_ms);
    }
    if (n_fds == 0 && timeout_ms > 0) {
        return wait_pause((int64_t)timeout_ms * NS_PER_MS);
    }
    return wait_for_fds(fds, n_fds, wait_end_ns(timeout_ms));
}

/* The C library calls this function instead where it checks lengths at run time. */
int __poll_chk(struct pollfd *fds, nfds_t n_fds, int timeout_ms, size_t fds_len);
int __poll_chk(struct pollfd *fds, nfds_t n_fds, int timeout_ms, size_t fds_len)
{
    return n_fds <= fds_len / sizeof(*fds) ? poll(fds, n_fds, timeout_ms) : (abort(), -1);
}

/* --- epoll ------------------------------------------------------------------------------------ */

/*
 * A test in Python knows its servers, and asks each whether it is idle, which is faster than
 * reading /proc. RLOCK_TEST_PROBE is the descriptor of a socket for that. The server answers each
 * byte as soon as it has no event and no timer to handle: with 'w' if it has worked since its
 * previous answer, and with 'i' otherwise.
 */
static int probe_fd = -1;
static bool probe_has_worked = true;

__attribute__((constructor)) static void probe_init(void)
{
    const char *number = getenv("RLOCK_TEST_PROBE");
    probe_fd = number != NULL ? (int)strtol(number, NULL, 10) : -1;
}

/* The probe is read only now, so that it survives an exec(). The server ends if the test has. */
static void probe_answer(void)
{
    char probe, answer = probe_has_worked ? 'w' : 'i';
    if (read(probe_fd, &probe, 1) != 1 || write(probe_fd, &answer, 1) != 1) {
        _exit(EXIT_FAILURE);
    }
    probe_has_worked = false;
}

/* A probe is answered after a search for events that began later than the probe arrived. */
int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask)
{
    if (page == NULL) {
        return NEXT(epoll_pwait)(fd, events, max, timeout_ms, mask);
    }
    int64_t end_ns = wait_end_ns(timeout_ms);
    struct pollfd fds[] = {{.fd = probe_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    for (;;) {
        (void)timers_run();
        int n_events = (int)syscall(SYS_epoll_pwait, fd, events, max, 0, mask, KERNEL_SIGSET_LEN);
        if (n_events != 0 || now_ns() >= end_ns) {
            probe_has_worked = true;
            return n_events;
        }
        if (fds[0].revents != 0) {
            probe_answer();
        }
        if (wait_for_fds(fds, 2, end_ns) < 0) {
            probe_has_worked = true;
            return -1;
        }
    }
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    return epoll_pwait(fd, events, max, timeout_ms, NULL);
}

/* --- waits until an instant ------------------------------------------------------------------- */

/* Converts an instant of any clock to CLOCK_MONOTONIC. */
static int64_t wait_due_ns(clockid_t clock, const struct timespec *at)
{
    int64_t lead_ns = 0;
    if (clock == CLOCK_REALTIME) {
        lead_ns = page->epoch_ns + page->realtime_ms * NS_PER_MS;
    } else if (clock == CLOCK_BOOTTIME) {
        lead_ns = page->slept_ms * NS_PER_MS;
    }
    return to_ns(at) == NEVER ? NEVER : to_ns(at) - lead_ns;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *left)
{
    if (page == NULL || (flags & TIMER_ABSTIME) == 0) {
        return NEXT(clock_nanosleep)(clock, flags, time, left);
    }
    return wait_for_fds(NULL, 0, wait_due_ns(clock, time)) < 0 ? errno : 0;
}

int sem_clockwait(sem_t *restrict sem, clockid_t clock, const struct timespec *restrict at)
{
    __typeof__(&sem_clockwait) next = NEXT(sem_clockwait);
    if (page == NULL) {
        return next(sem, clock, at);
    }
    for (int64_t due_ns = wait_due_ns(clock, at);;) {
        nap_begin(due_ns);
        int r = next(sem, CLOCK_MONOTONIC, nap_timeout(true));
        bool is_woken = nap_end();
        bool is_early = errno == ETIMEDOUT ? now_ns() < due_ns : errno == EINTR && is_woken;
        if (r == 0 || !is_early) {
            return r;
        }
    }
}

int sem_timedwait(sem_t *restrict sem, const struct timespec *restrict at)
{
    return sem_clockwait(sem, CLOCK_REALTIME, at);
}

/* The early end of a nap is reported as a spurious wakeup, because a notification could get lost
 * between two naps. */
int pthread_cond_clockwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
                           clockid_t clock, const struct timespec *restrict at)
{
    __typeof__(&pthread_cond_clockwait) next = NEXT(pthread_cond_clockwait);
    if (page == NULL) {
        return next(cond, mutex, clock, at);
    }
    int64_t due_ns = wait_due_ns(clock, at);
    nap_begin(due_ns);
    int error = next(cond, mutex, CLOCK_MONOTONIC, nap_timeout(true));
    (void)nap_end();
    return error == ETIMEDOUT && now_ns() < due_ns ? 0 : error;
}

/* A condition does not reveal its clock, but the two clocks are decades apart. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict at)
{
    if (page == NULL) {
        return NEXT(pthread_cond_timedwait)(cond, mutex, at);
    }
    bool is_wall = to_ns(at) > now_ns() + page->epoch_ns / 2;
    return pthread_cond_clockwait(cond, mutex, is_wall ? CLOCK_REALTIME : CLOCK_MONOTONIC, at);
}
