/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The tests' clock. A process that has it reads all its times from it, and its timeouts and timers
 * follow it, including those of libuv, Redis and other languages. The exceptions are the test's own
 * process (see own_clock.h), static programs, and sleeps for a duration, such as sleep(1).
 *
 * The clock moves in one of three ways:
 *
 *     stopped     only by shifted_clock_pass_ms(). Nothing times out, however slow the machine is.
 *     following   also while the test waits and all processes are idle (idle.h), to the next
 *                 timeout. Work takes no time on the clock, and waiting takes little real time.
 *     running     also as the machine's clock does. A slow machine can cause timeouts.
 *
 * Most tests use the clock of their scene, through fixtures/scene.h.
 */

#include "tests/lib/fake/clock_page.h"
#include "tests/lib/idle.h"

/* Processes that are started between these two calls get a new clock, which runs and shows the
 * machine's time. It is never unmapped: each test is a process of its own. */
struct clock_page *shifted_clock_begin(void);
void shifted_clock_end(void);
/* Like shifted_clock_begin(), but the clock is stopped, and its CLOCK_BOOTTIME is `now_ms`. */
struct clock_page *shifted_clock_begin_at(int64_t now_ms);
/* The same at the present time, as a fixture: none of rlock's own time limits can expire. */
void shifted_clock_freeze(void);

/* Each of these sets how the clock moves from now on. It continues from the time that it shows. */
void shifted_clock_stop(struct clock_page *clock);
void shifted_clock_follow_waits(struct clock_page *clock);
void shifted_clock_start(struct clock_page *clock);

/* Waits until all processes are idle, advances the clock at once, and waits until they have done
 * what has become due. */
void shifted_clock_pass_ms(struct clock_page *clock, int64_t ms);
void shifted_clock_pass_until(struct clock_page *clock, int64_t at_ms);
/* The same from one timeout to the next, so that no process is late. */
void shifted_clock_wait_ms(struct clock_page *clock, int64_t ms);
/* Like shifted_clock_pass_ms(), for a machine that sleeps: only CLOCK_BOOTTIME advances. */
void shifted_clock_sleep_ms(struct clock_page *clock, int64_t ms);
/* Advances the clock without waiting, for a test in which a process is busy. */
void shifted_clock_jump_ms(struct clock_page *clock, int64_t ms);

int64_t shifted_clock_now_ms(const struct clock_page *clock);  /* its CLOCK_BOOTTIME */
int64_t shifted_clock_wall_ms(const struct clock_page *clock); /* its CLOCK_REALTIME */
/* When rlock first sent this signal; -1: it has not. */
int64_t shifted_clock_signalled_at_ms(const struct clock_page *clock, int signo);
