/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The memory that a test shares with the processes whose clock it sets: a file that all of them
 * map. shifted_clock.h is the test's end, and tests/lib/preload/preload_clock.c is the other end.
 * tests/stress/longlife/clock.py sets the first three members.
 *
 *     CLOCK_MONOTONIC = (stopped_ns, or else the machine's CLOCK_BOOTTIME) + passed_ms
 *     CLOCK_BOOTTIME  = CLOCK_MONOTONIC + slept_ms
 *     CLOCK_REALTIME  = CLOCK_MONOTONIC + epoch_ns + realtime_ms
 */

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#define CLOCK_PAGE_VARIABLE "RLOCK_TEST_CLOCK" /* names the file */
/* Makes a waiting thread read the clock again. Other programs ignore this signal by default. */
#define CLOCK_PAGE_SIGNAL SIGURG
#define CLOCK_PAGE_NEVER INT64_MAX

enum { CLOCK_PAGE_WAITERS_MAX = 1024, CLOCK_PAGE_SIGNALS_MAX = 32, NS_PER_MS = 1000000 };

/* A thread that has waited at least once, or that fork() has made. */
struct clock_waiter {
    _Atomic pid_t tid;      /* 0: the entry is free */
    _Atomic int64_t due_ns; /* the end of its wait on CLOCK_MONOTONIC, or CLOCK_PAGE_NEVER */
};

struct clock_page {
    _Atomic int64_t stopped_ns; /* the machine's time at which the clock stopped; 0: it runs */
    _Atomic int64_t epoch_ns;
    uint64_t pid_namespace; /* the inode of the test's, in which the waiters' ids are valid */

    _Atomic int64_t passed_ms;
    _Atomic int64_t slept_ms;
    _Atomic int64_t realtime_ms; /* a test changes it to set the wall clock */
    _Atomic int64_t sequence;    /* a sequence lock: odd while the test stops or starts the clock */

    /* Faults. Timers fire early by early_ms, once. Each reading of CLOCK_BOOTTIME decrements
     * `countdown`. At 0, the machine sleeps for jump_ms, and the reader stalls for stall_ms. */
    _Atomic int64_t early_ms;
    _Atomic int64_t countdown;
    _Atomic int64_t jump_ms;
    _Atomic int64_t stall_ms;

    _Atomic int64_t n_reads;  /* of CLOCK_BOOTTIME */
    _Atomic int64_t n_timers; /* how often a timer was set */

    /* The first signals that rlock has sent, with their CLOCK_BOOTTIME. */
    _Atomic int n_signals;
    struct {
        int signo;
        int64_t at_ms;
    } signals[CLOCK_PAGE_SIGNALS_MAX];

    _Atomic int n_waiters; /* all later entries are free */
    struct clock_waiter waiters[CLOCK_PAGE_WAITERS_MAX];
};
