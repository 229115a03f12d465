/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * What the two files of the preloaded clock share: preload_clock.c has the readings of the clock,
 * and clock_waits.c has the timeouts and timers.
 */

#include "tests/lib/fake/clock_page.h"

#include <dlfcn.h>
#include <time.h>

/* The function of this name in the C library. */
#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

enum { NS_PER_S = 1000 * NS_PER_MS };

#pragma GCC visibility push(hidden)

extern struct clock_page *page; /* NULL: the process has the machine's clock */

/* Reads CLOCK_MONOTONIC, CLOCK_BOOTTIME or CLOCK_REALTIME of the page. */
int64_t clock_now_ns(clockid_t clock);

#pragma GCC visibility pop

static inline int64_t to_ns(const struct timespec *time)
{
    if (time->tv_sec >= CLOCK_PAGE_NEVER / NS_PER_S) {
        return CLOCK_PAGE_NEVER;
    }
    return time->tv_sec * NS_PER_S + time->tv_nsec;
}

static inline struct timespec from_ns(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}
