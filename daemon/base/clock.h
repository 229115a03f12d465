/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The clock of the daemon: CLOCK_BOOTTIME, which goes on while the machine sleeps. So a host that
 * was suspended finds its leases over when it wakes. No lease depends on wall-clock time.
 */

#include <stdint.h>

int64_t clock_now_ms(void);
/* Stands still while the machine sleeps. Only to limit how long the loop polls (busy_poll.h). */
int64_t clock_awake_us(void);
/* The wall clock, by which schedulers start jobs. */
int64_t clock_wall_ms(void);
