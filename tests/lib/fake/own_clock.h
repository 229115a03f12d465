/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Controls CLOCK_BOOTTIME in the test's own process, which is the clock of librlock and of await.h.
 * The kernel's timers do not follow it, so the test must call the library after each change.
 */

#include <stdint.h>

/* Stops the clock `ahead_ms` ahead of the machine's clock, so that no time limit expires. */
void own_clock_stop(int64_t ahead_ms);
/* Lets a stopped clock advance by `step_ms` at each reading. */
void own_clock_step(int64_t step_ms);
/* Returns to the machine's clock. */
void own_clock_reset(void);
