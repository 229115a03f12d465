/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gives processes a clock that the test sets, or any other library that is loaded before the C
 * library. It applies to processes that are started between preload_begin() and preload_end().
 */

#include "tests/lib/fake/clock_page.h"

#include <stddef.h>

/* The page of a clock that starts as the machine's clock. It is never unmapped: each test is a
 * process of its own. */
struct clock_page *shifted_clock_begin(void);
/* Processes that are started from here on get the clock. */
void shifted_clock_end(void);

/* A stopped clock moves only when the test changes its shifts. When it is started again, it
 * continues from the time that it shows. Both do nothing if the clock is in that state already. */
void shifted_clock_stop(struct clock_page *clock);
void shifted_clock_start(struct clock_page *clock);
/* Stops the timers of libuv for the rest of the test, such as the time limit of a shutdown. */
void shifted_clock_stop_monotonic(struct clock_page *clock);
int64_t shifted_clock_now_ms(const struct clock_page *clock); /* its CLOCK_BOOTTIME */

/* The same for any library of the tests: "clock" is build/preload/clock.so. A file of zeroes, `len`
 * bytes long, is mapped and named in the environment by `variable`. */
void *preload_begin(const char *name, const char *variable, size_t len);
void preload_end(const char *variable);
