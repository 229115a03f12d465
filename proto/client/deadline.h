/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Deadlines in milliseconds of CLOCK_BOOTTIME, which goes on while the machine sleeps.
 */

#include <limits.h>
#include <stdckdint.h>
#include <stdint.h>
#include <time.h>

#define DEADLINE_NEVER INT64_MAX

static inline int64_t deadline_now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_BOOTTIME, &now); /* cannot fail for a clock that exists */
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static inline int64_t deadline_earlier(int64_t a_ms, int64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static inline int64_t deadline_later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* The instant `span_ms` after `at_ms`. A negative span has no end, and neither has one that is too
 * long for the clock. */
static inline int64_t deadline_add(int64_t at_ms, int64_t span_ms)
{
    int64_t sum_ms;
    if (span_ms < 0 || ckd_add(&sum_ms, at_ms, span_ms)) {
        return DEADLINE_NEVER;
    }
    return sum_ms;
}

/* The instant at which a timeout ends that begins now. */
static inline int64_t deadline_after(int timeout_ms)
{
    return deadline_add(deadline_now_ms(), timeout_ms);
}

/* The time left until then, as poll(2) takes it. */
static inline int deadline_left_ms(int64_t deadline_ms)
{
    if (deadline_ms == DEADLINE_NEVER) {
        return -1;
    }
    int64_t now_ms = deadline_now_ms();
    return (int)deadline_earlier(deadline_later(deadline_ms, now_ms) - now_ms, INT_MAX);
}
