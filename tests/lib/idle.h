/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds an instant at which all processes of a test are idle: its descendants, its other threads,
 * and the orphans that use one of its clocks. A stopped process is idle.
 *
 * A signal, and a write to a socket or a pipe, make their receiver runnable before they return. So
 * if all threads sleep at the same instant, they have done all that they can do, and no message is
 * in flight. The exceptions are sleeps in real time, and bytes that the kernel delivers later:
 * those in a terminal, and rarely those in a TCP connection.
 */

#include "tests/lib/fake/clock_page.h"

#include <stdbool.h>

/* Waits for such an instant. Fails the test if a process remains busy. */
void idle_await(void);
/* Returns whether there is such an instant now, without waiting. */
bool idle_is_reached(void);
/* Waits for such an instant, and sends the signal. Use kill(2) for a process that is busy. */
void idle_kill(pid_t pid, int signo);

/* Includes the processes that use this clock. shifted_clock_begin() calls it. */
void idle_watch(struct clock_page *clock);
