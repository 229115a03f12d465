/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Replaces clock_gettime() in the test runner.
 */

#include "tests/lib/fake/own_clock.h"

#include "tests/lib/await.h"

#include <stdbool.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct {
    bool is_stopped;
    int64_t now_ms;
    int64_t step_ms;
} own_clock;

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    if (clock != CLOCK_BOOTTIME || !own_clock.is_stopped) {
        return (int)syscall(SYS_clock_gettime, clock, ret);
    }
    own_clock.now_ms += own_clock.step_ms;
    ret->tv_sec = own_clock.now_ms / 1000;
    ret->tv_nsec = own_clock.now_ms % 1000 * 1000000;
    return 0;
}

void own_clock_stop(int64_t ahead_ms)
{
    own_clock_reset();
    own_clock.now_ms = await_now_ms() + ahead_ms;
    own_clock.is_stopped = true;
}

void own_clock_step(int64_t step_ms)
{
    own_clock.step_ms = step_ms;
}

void own_clock_reset(void)
{
    own_clock.is_stopped = false;
    own_clock.step_ms = 0;
}
