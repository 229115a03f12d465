/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The clock and the random bytes of the simulated hosts: clock_now_ms() of daemon/base/clock.h and
 * getrandom(2), both for the host that runs at this moment.
 */

#include <stdint.h>

/* Begins a new world, with new random bytes. */
void kernel_reset(uint64_t seed);
/* The time that clock_now_ms() returns until the next call. */
void kernel_show_ms(int64_t now_ms);
