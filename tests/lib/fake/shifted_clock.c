/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Changes the page of a clock, and wakes the threads whose waits end because of that.
 */

#include "tests/lib/fake/shifted_clock.h"

#include "tests/lib/await.h"
#include "tests/lib/fake/preload.h"

#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* A test can also wait for something that has no timer, such as the expiry of a key. */
enum { SHIFTED_CLOCK_STEP_MS_MAX = 100 };

static struct clock_page *shifted_clock_following;

static int64_t shifted_clock_machine_ns(clockid_t id)
{
    struct timespec now;
    (void)syscall(SYS_clock_gettime, id, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

/* --- readings --------------------------------------------------------------------------------- */

static int64_t shifted_clock_monotonic_ns(const struct clock_page *clock)
{
    int64_t stopped_ns = clock->stopped_ns;
    int64_t machine_ns = stopped_ns != 0 ? stopped_ns : shifted_clock_machine_ns(CLOCK_BOOTTIME);
    return machine_ns + clock->passed_ms * NS_PER_MS;
}

int64_t shifted_clock_now_ms(const struct clock_page *clock)
{
    return shifted_clock_monotonic_ns(clock) / NS_PER_MS + clock->slept_ms;
}

int64_t shifted_clock_wall_ms(const struct clock_page *clock)
{
    return (shifted_clock_monotonic_ns(clock) + clock->epoch_ns) / NS_PER_MS + clock->realtime_ms;
}

int64_t shifted_clock_signalled_at_ms(const struct clock_page *clock, int signo)
{
    for (int i = 0; i < clock->n_signals; i++) {
        if (clock->signals[i].signo == signo) {
            return clock->signals[i].at_ms;
        }
    }
    return -1;
}

/* --- new clocks ------------------------------------------------------------------------------- */

struct clock_page *shifted_clock_begin(void)
{
    struct clock_page *clock = preload_begin("clock", CLOCK_PAGE_VARIABLE, sizeof(*clock));
    struct stat pids;
    ck_assert_int_eq(stat("/proc/self/ns/pid", &pids), 0);
    clock->pid_namespace = pids.st_ino;
    clock->epoch_ns =
        shifted_clock_machine_ns(CLOCK_REALTIME) - shifted_clock_machine_ns(CLOCK_BOOTTIME);
    idle_watch(clock);
    return clock;
}

void shifted_clock_end(void)
{
    preload_end(CLOCK_PAGE_VARIABLE);
}

struct clock_page *shifted_clock_begin_at(int64_t now_ms)
{
    struct clock_page *clock = shifted_clock_begin();
    clock->stopped_ns = shifted_clock_machine_ns(CLOCK_BOOTTIME) / NS_PER_MS * NS_PER_MS;
    clock->passed_ms = now_ms - clock->stopped_ns / NS_PER_MS;
    clock->epoch_ns -= clock->passed_ms * NS_PER_MS;
    return clock;
}

void shifted_clock_freeze(void)
{
    (void)shifted_clock_begin_at(await_now_ms());
}

/* --- passing time ----------------------------------------------------------------------------- */

/* Wakes the threads whose waits end before `limit_ns`. */
static void shifted_clock_wake(struct clock_page *clock, int64_t limit_ns)
{
    for (int i = 0; i < clock->n_waiters; i++) {
        struct clock_waiter *waiter = &clock->waiters[i];
        int64_t due_ns = waiter->due_ns;
        /* The thread might have ended, so its wait counts only once. */
        if (due_ns < limit_ns && waiter->tid != 0 &&
            atomic_compare_exchange_strong(&waiter->due_ns, &due_ns, CLOCK_PAGE_NEVER)) {
            (void)syscall(SYS_tkill, waiter->tid, CLOCK_PAGE_SIGNAL);
        }
    }
}

/* While the clock runs, each wait has a timeout in real time, which the waiter must now shorten. */
void shifted_clock_jump_ms(struct clock_page *clock, int64_t ms)
{
    clock->passed_ms += ms;
    bool is_running = clock->stopped_ns == 0;
    shifted_clock_wake(clock,
                       is_running ? CLOCK_PAGE_NEVER : shifted_clock_monotonic_ns(clock) + 1);
}

void shifted_clock_pass_ms(struct clock_page *clock, int64_t ms)
{
    idle_await();
    shifted_clock_jump_ms(clock, ms);
    idle_await();
}

void shifted_clock_pass_until(struct clock_page *clock, int64_t at_ms)
{
    shifted_clock_pass_ms(clock, at_ms - shifted_clock_now_ms(clock));
}

void shifted_clock_sleep_ms(struct clock_page *clock, int64_t ms)
{
    idle_await();
    clock->slept_ms += ms;
    shifted_clock_wake(clock, CLOCK_PAGE_NEVER);
    idle_await();
}

/* Advances the clock to the first end of a wait, but at most by `ms_max`. Returns the step. */
static int64_t shifted_clock_step(struct clock_page *clock, int64_t ms_max)
{
    int64_t now_ns = shifted_clock_monotonic_ns(clock);
    int64_t step_ns = ms_max * NS_PER_MS;
    for (int i = 0; i < clock->n_waiters; i++) {
        int64_t left_ns = clock->waiters[i].due_ns - now_ns;
        if (left_ns > 0 && left_ns < step_ns) {
            step_ns = left_ns;
        }
    }
    int64_t step_ms = (step_ns + NS_PER_MS - 1) / NS_PER_MS;
    shifted_clock_jump_ms(clock, step_ms);
    return step_ms;
}

static int64_t shifted_clock_step_following(void)
{
    return shifted_clock_step(shifted_clock_following, SHIFTED_CLOCK_STEP_MS_MAX);
}

void shifted_clock_wait_ms(struct clock_page *clock, int64_t ms)
{
    int64_t end_ms = shifted_clock_now_ms(clock) + ms;
    idle_await();
    for (int64_t left_ms; (left_ms = end_ms - shifted_clock_now_ms(clock)) > 0;) {
        (void)shifted_clock_step(clock, left_ms);
        idle_await();
    }
}

/* --- how the clock moves ---------------------------------------------------------------------- */

void shifted_clock_stop(struct clock_page *clock)
{
    if (shifted_clock_following == clock) {
        shifted_clock_following = NULL;
        await_step = NULL;
    }
    if (clock->stopped_ns == 0) {
        clock->sequence++;
        clock->stopped_ns = shifted_clock_machine_ns(CLOCK_BOOTTIME);
        clock->sequence++;
        shifted_clock_wake(clock, CLOCK_PAGE_NEVER);
    }
}

void shifted_clock_follow_waits(struct clock_page *clock)
{
    shifted_clock_stop(clock);
    shifted_clock_following = clock;
    await_step = shifted_clock_step_following;
}

void shifted_clock_start(struct clock_page *clock)
{
    shifted_clock_stop(clock);
    clock->sequence++;
    clock->passed_ms -= (shifted_clock_machine_ns(CLOCK_BOOTTIME) - clock->stopped_ns) / NS_PER_MS;
    clock->stopped_ns = 0;
    clock->sequence++;
    shifted_clock_wake(clock, CLOCK_PAGE_NEVER);
}
