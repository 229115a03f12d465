/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The memory that a test shares with a process whose clock it sets: a page of a file that both map.
 * tests/lib/preload/preload_clock.c is the clock; see also tests/lib/fake/preload.h.
 */

#include <stdatomic.h>
#include <stdint.h>

#define CLOCK_PAGE_VARIABLE "RLOCK_TEST_CLOCK" /* names the file */

struct clock_page {
    /* added to CLOCK_BOOTTIME, as if the machine had slept */
    _Atomic int64_t boottime_ms;
    _Atomic int64_t realtime_ms; /* added to CLOCK_REALTIME, as if somebody had set it */
    _Atomic int64_t early_ms;    /* timers fire early by this, once */

    /* The machine's time at which each clock was stopped; 0: it runs. The shifts still apply. */
    _Atomic int64_t stopped_boottime_ns;
    _Atomic int64_t stopped_realtime_ns;
    _Atomic int64_t stopped_monotonic_ns;
    /* A sequence lock: odd while the test stops or starts the clock. */
    _Atomic int64_t sequence;

    /* Counted down by each reading of CLOCK_BOOTTIME. At 0 that clock jumps ahead by jump_ms, and
     * both clocks by stall_ms, as if the reader had been stopped. */
    _Atomic int64_t countdown;
    _Atomic int64_t jump_ms;
    _Atomic int64_t stall_ms;

    _Atomic int64_t n_reads;  /* of CLOCK_BOOTTIME */
    _Atomic int64_t n_timers; /* how often a timer was set */
    _Atomic int64_t n_events; /* how often poll(2) or epoll has reported events */
};
