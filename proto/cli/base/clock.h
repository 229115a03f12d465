/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The clock that rlock measures all times with, comparisons of two instants, and timers.
 */

#include <stdint.h>
#include <time.h>

/* An instant that never comes. Any duration can be added to it without an overflow. */
#define CLOCK_NEVER_MS (INT64_MAX / 2)

/* CLOCK_BOOTTIME, which goes on while the machine sleeps. */
static inline int64_t clock_now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_BOOTTIME, &now); /* cannot fail for a clock that exists */
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static inline int64_t clock_earlier(int64_t a_ms, int64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static inline int64_t clock_later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* Returns a timer's descriptor, or -1 after a message. Unlike the timeout of poll(2), the timer
 * also counts the time in which the machine sleeps. */
int clock_open_timer(void);
/* Makes the descriptor readable from that instant on. */
void clock_set_timer(int timer_fd, int64_t at_ms);
