/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A clock for rlock that stands still until the test sets it: CLOCK_BOOTTIME, timers and the
 * timeouts of poll(2) follow it, and the signals that rlock sends are recorded with their time. So
 * a test knows to the millisecond when rlock does something, however busy the machine is.
 *
 * tests/lib/preload/preload_still.c is that clock. Other programs started with it, such as the
 * command that rlock runs, have the usual clock.
 */

#include <stdatomic.h>
#include <stdint.h>

#define STILL_PAGE_VARIABLE "RLOCK_TEST_STILL" /* names the file that both map */

enum { STILL_SIGNALS_MAX = 32 };

struct still {
    _Atomic int64_t now_ms;
    _Atomic int64_t n_idles; /* how often poll(2) has had nothing to do */
    _Atomic int n_signals;
    struct {
        int signo;
        int64_t at_ms;
    } signals[STILL_SIGNALS_MAX];
};

/* Processes that are started between these two use the clock, which begins at `now_ms`. */
struct still *still_begin(int64_t now_ms);
void still_end(void);
/* Stops the clock at the present time for the rest of the test, so that none of rlock's own time
 * limits can expire. Also a fixture. */
void still_freeze(void);

/* Waits until rlock has done everything that is due. */
void still_settle(struct still *still);
/* Settles before it advances the clock, so that no timeout begins late. */
void still_pass_ms(struct still *still, int64_t ms);
/* The time of the first such signal; -1: there was none. */
int64_t still_signalled_at_ms(const struct still *still, int signo);
